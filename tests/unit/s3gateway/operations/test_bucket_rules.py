"""What a bucket's policy and its public access block do to requests of every kind."""

from __future__ import annotations

import json
from collections.abc import Sequence
from ipaddress import ip_network
from typing import Any

import pytest

from dataplane.contracts.buckets import BucketRecord, DocumentKind
from dataplane.contracts.principals import Grant
from dataplane.objects.store import ObjectStore
from s3gateway.app import S3Gateway
from s3gateway.settings import GatewaySettings
from tests.support.doubles.memory_directory import MemoryDirectory
from tests.support.gateway import gateway_over
from tests.support.requests.gateway_client import GatewayClient
from tests.unit.s3gateway.operations.conftest import ACCESS_KEY, SECRET_KEY

BUCKET, OBJECTS = "arn:aws:s3:::data", "arn:aws:s3:::data/*"
TAGGED = b"<Tagging><TagSet><Tag><Key>team</Key><Value>%b</Value></Tag></TagSet></Tagging>"


def statement(action: str | Sequence[str], **changes: Any) -> dict[str, Any]:
    return {"Effect": "Allow", "Principal": "*", "Action": action, "Resource": OBJECTS, **changes}


async def put_policy(client: GatewayClient, *statements: dict[str, Any]) -> None:
    document = json.dumps({"Version": "2012-10-17", "Statement": statements}).encode()
    reply = await client.put("/data", document, query="policy")
    assert (reply.status, reply.body) == (204, b""), reply.body


async def put_block(client: GatewayClient, **switches: bool) -> None:
    inner = "".join(f"<{name}>{str(value).lower()}</{name}>" for name, value in switches.items())
    document = f"<PublicAccessBlockConfiguration>{inner}</PublicAccessBlockConfiguration>".encode()
    assert (await client.put("/data", document, query="publicAccessBlock")).status == 200


@pytest.fixture
async def stored(client: GatewayClient) -> None:
    for key in ("public/a", "private/a"):
        assert (await client.put(f"/data/{key}", key.encode())).status == 200


@pytest.mark.usefixtures("stored")
async def test_an_allow_lets_in_who_is_named(
    client: GatewayClient, stranger: GatewayClient, anonymous: GatewayClient
) -> None:
    await put_policy(client, statement("s3:GetObject", Resource=f"{BUCKET}/public/*"))
    for caller in (stranger, anonymous):
        assert (await caller.get("/data/public/a")).body == b"public/a"
        assert (await caller.head("/data/public/a")).status == 200
        assert (await caller.get("/data/private/a")).code == "AccessDenied"
        assert (await caller.get("/data/public/b")).code == "AccessDenied"  # nobody learns what there is
        assert (await caller.get("/data")).code == "AccessDenied"
        assert (await caller.put("/data/public/a", b"x")).code == "AccessDenied"
        assert (await caller.get("/data/public/a", "acl")).code == "AccessDenied"
    await put_policy(client, statement("s3:GetObject", Principal={"AWS": "arn:aws:iam::other:root"}))
    assert (await stranger.get("/data/private/a")).status == 200
    assert (await anonymous.get("/data/private/a")).code == "AccessDenied"
    await put_policy(client, statement("s3:GetObject", Principal={"AWS": "arn:aws:iam::other:user/someone"}))
    assert (await stranger.get("/data/private/a")).code == "AccessDenied"


@pytest.mark.usefixtures("stored")
async def test_a_deny_wins_over_grants_and_allows(client: GatewayClient, anonymous: GatewayClient) -> None:
    await put_policy(
        client,
        statement("s3:*", Resource=[BUCKET, OBJECTS]),
        statement("s3:DeleteObject", Effect="Deny"),
        statement("s3:GetObject", Effect="Deny", Resource=f"{BUCKET}/private/*"),
    )
    for caller in (client, anonymous):
        assert (await caller.delete("/data/public/a")).code == "AccessDenied"
        assert (await caller.get("/data/private/a")).code == "AccessDenied"
        assert (await caller.get("/data/public/a")).status == 200


@pytest.mark.usefixtures("stored")
async def test_the_owners_tenant_is_not_named_by_its_own_arn(
    directory: MemoryDirectory, gateway: S3Gateway, client: GatewayClient
) -> None:
    directory.add_app("AKIDWEAK", "weak", app_name="weak", grants=(Grant("bucket:list", "*"),))
    weak = GatewayClient(gateway, "AKIDWEAK", "weak")
    for principal, status in (
        ({"AWS": "arn:aws:iam::acme:root"}, 403),
        ({"AWS": "arn:aws:iam::acme:user/weak"}, 200),
        ("*", 200),
    ):
        await put_policy(client, statement("s3:GetObject", Principal=principal))
        assert (await weak.get("/data/public/a")).status == status


async def test_nobody_locks_himself_out(
    directory: MemoryDirectory, gateway: S3Gateway, client: GatewayClient, stranger: GatewayClient
) -> None:
    directory.add_app("AKIDHALF", "half", app_name="half", grants=(Grant("bucket:*", "*"),))
    half = GatewayClient(gateway, "AKIDHALF", "half")
    everything = statement("s3:*", Effect="Deny", Resource=[BUCKET, OBJECTS])
    await put_policy(client, everything)
    assert (await client.get("/data")).code == "AccessDenied"
    assert (await half.get("/data", "policy")).code == "AccessDenied"
    assert (await half.delete("/data", "policy")).code == "AccessDenied"
    assert json.loads((await client.get("/data", "policy")).body)["Statement"] == [everything]
    await put_policy(client, everything)
    assert (await client.delete("/data", "policy")).status == 204
    assert (await half.get("/data", "policy")).code == "NoSuchBucketPolicy"


async def test_a_policy_is_the_owners_alone(client: GatewayClient, stranger: GatewayClient) -> None:
    await put_policy(client, statement("s3:*", Resource=[BUCKET, OBJECTS]))
    assert (await stranger.get("/data")).status == 200
    for method in ("GET", "PUT", "DELETE"):
        assert (await stranger.request(method, "/data", "policy", body=b"{}" if method == "PUT" else b"")).status == 405


async def test_what_others_write_is_the_owners(client: GatewayClient, anonymous: GatewayClient) -> None:
    await put_policy(client, statement("s3:PutObject"))
    assert (await anonymous.put("/data/a", b"x")).status == 200
    listing = await client.get("/data", {"list-type": "2", "fetch-owner": "true"})
    assert listing.all("Contents/Owner/ID") == ["acme"]


async def test_each_right_that_a_put_needs(client: GatewayClient, stranger: GatewayClient) -> None:
    await put_policy(client, statement("s3:PutObject"))
    tagged, listed = {"x-amz-tagging": "team=a"}, {"x-amz-acl": "private"}
    assert (await stranger.put("/data/a", b"x", headers=tagged)).code == "AccessDenied"
    assert (await stranger.put("/data/a", b"x", headers=listed)).status == 200  # it will be his own
    await put_policy(client, statement(["s3:PutObject", "s3:PutObjectTagging"]))
    assert (await stranger.put("/data/a", b"x", headers=tagged)).status == 200
    await put_policy(client, statement("s3:PutObject"), statement("s3:PutObjectAcl", Effect="Deny"))
    assert (await stranger.put("/data/a", b"x", headers=listed)).code == "AccessDenied"


async def test_tags_of_requests(client: GatewayClient, stranger: GatewayClient) -> None:
    await put_policy(
        client,
        statement(
            ["s3:PutObject", "s3:PutObjectTagging"], Condition={"StringEquals": {"s3:RequestObjectTag/team": "red"}}
        ),
    )
    assert (await stranger.put("/data/a", b"x")).code == "AccessDenied"
    assert (await stranger.put("/data/a", b"x", headers={"x-amz-tagging": "team=blue"})).code == "AccessDenied"
    assert (await stranger.put("/data/a", b"x", headers={"x-amz-tagging": "team=red"})).status == 200
    made_up = {"x-amz-tagging": "team=red"}
    assert (await stranger.put("/data/a", TAGGED % b"blue", query="tagging", headers=made_up)).code == "AccessDenied"
    assert (await stranger.put("/data/a", TAGGED % b"red", query="tagging")).status == 200
    assert (await client.put("/data/a", TAGGED % b"blue", query="tagging")).status == 200


async def test_tags_of_objects(client: GatewayClient, stranger: GatewayClient) -> None:
    condition = {"StringEquals": {"s3:ExistingObjectTag/team": "red"}}
    await put_policy(client, statement(["s3:GetObject", "s3:GetObjectTagging"], Condition=condition))
    await client.put("/data/a", b"x", headers={"x-amz-tagging": "team=red"})
    await client.put("/data/b", b"x", headers={"x-amz-tagging": "team=blue"})
    for query in ("", "tagging"):
        assert (await stranger.get("/data/a", query)).status == 200
        assert (await stranger.get("/data/b", query)).code == "AccessDenied"
        assert (await stranger.get("/data/c", query)).code == "AccessDenied"
    assert (await stranger.put("/other/a", headers={"x-amz-copy-source": "/data/b"})).code == "NoSuchBucket"


async def test_an_object_replaced_after_its_tags_were_read(
    objects: ObjectStore, client: GatewayClient, stranger: GatewayClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    condition = {"StringEquals": {"s3:ExistingObjectTag/team": "red"}}
    await put_policy(client, statement("s3:GetObject", Condition=condition))
    await client.put("/data/a", b"public", headers={"x-amz-tagging": "team=red"})
    head = objects.head

    async def replaced_after(*arguments: Any) -> Any:
        found = await head(*arguments)
        monkeypatch.undo()
        await client.put("/data/a", b"secret", headers={"x-amz-tagging": "team=blue"})
        return found

    monkeypatch.setattr(objects, "head", replaced_after)
    assert (await stranger.get("/data/a")).code == "AccessDenied"


async def test_keys_in_a_body_are_judged_one_by_one(client: GatewayClient, stranger: GatewayClient) -> None:
    for key in ("tmp/a", "a"):
        await client.put(f"/data/{key}", b"x")
    body = b"<Delete><Object><Key>tmp/a</Key></Object><Object><Key>a</Key></Object></Delete>"
    assert (await stranger.post("/data", "delete", body)).code == "AccessDenied"
    await put_policy(client, statement("s3:DeleteObject", Resource=f"{BUCKET}/tmp/*"))
    reply = await stranger.post("/data", "delete", body)
    assert (reply.all("Deleted/Key"), reply.all("Error/Key")) == (["tmp/a"], ["a"])
    versions = b"<Delete><Object><Key>tmp/a</Key><VersionId>null</VersionId></Object></Delete>"
    assert (await stranger.post("/data", "delete", versions)).all("Error/Code") == ["AccessDenied"]
    await put_policy(client, statement("s3:DeleteObjectVersion", Condition={"StringEquals": {"s3:VersionId": "null"}}))
    assert (await stranger.post("/data", "delete", versions)).all("Deleted/Key") == ["tmp/a"]
    assert (await stranger.post("/data", "delete", body)).all("Error/Key") == ["tmp/a", "a"]


async def test_prefixes_of_listings(client: GatewayClient, stranger: GatewayClient) -> None:
    condition = {"StringLike": {"s3:prefix": "public/*"}, "NumericLessThanEquals": {"s3:max-keys": "10"}}
    await put_policy(client, statement("s3:ListBucket", Resource=BUCKET, Condition=condition))
    assert (await stranger.get("/data", {"prefix": "public/", "max-keys": "10"})).status == 200
    for query in ({"prefix": "public/"}, {"prefix": "private/", "max-keys": "1"}, {"max-keys": "1"}):
        assert (await stranger.get("/data", query)).code == "AccessDenied"
    assert (await stranger.get("/data", {"versions": "", "prefix": "public/", "max-keys": "1"})).code == "AccessDenied"


async def test_absence_is_told_to_who_may_list_the_key(client: GatewayClient, stranger: GatewayClient) -> None:
    condition = {"StringLike": {"s3:prefix": "public/*"}}
    await put_policy(
        client, statement("s3:GetObject"), statement("s3:ListBucket", Resource=BUCKET, Condition=condition)
    )
    assert (await stranger.get("/data/public/a")).code == "NoSuchKey"
    assert (await stranger.get("/data/private/a")).code == "AccessDenied"


@pytest.mark.usefixtures("stored")
async def test_copies_are_judged_at_both_ends(
    directory: MemoryDirectory, client: GatewayClient, stranger: GatewayClient
) -> None:
    directory.add_bucket("theirs", tenant_id=2, tenant_name="other")
    await put_policy(client, statement("s3:GetObject", Resource=f"{BUCKET}/public/*"))
    for key, status in (("public/a", 200), ("private/a", 403)):
        copy = {"x-amz-copy-source": f"/data/{key}"}
        assert (await stranger.put("/theirs/a", headers=copy)).status == status
    await client.put("/data/public/a", TAGGED % b"red", query="tagging")
    copy = {"x-amz-copy-source": "/data/public/a"}
    assert (await stranger.put("/theirs/a", headers=copy)).code == "AccessDenied"  # the tags are not theirs to read
    assert (await stranger.put("/theirs/a", headers={**copy, "x-amz-tagging-directive": "REPLACE"})).status == 200
    condition = {"StringLike": {"s3:x-amz-copy-source": "theirs/*"}}
    await put_policy(client, statement("s3:PutObject", Condition=condition))
    assert (await stranger.put("/data/b", headers={"x-amz-copy-source": "/theirs/a"})).status == 200
    assert (await stranger.put("/data/b", b"x")).code == "AccessDenied"


async def test_an_upload_is_judged_when_it_begins(client: GatewayClient) -> None:
    """Parts come without the headers that say what the object will be."""
    unencrypted = {"Null": {"s3:x-amz-server-side-encryption": "true"}}
    await put_policy(client, statement("s3:PutObject", Effect="Deny", Condition=unencrypted))
    assert (await client.put("/data/a", b"x")).code == "AccessDenied"
    assert (await client.post("/data/a", "uploads")).code == "AccessDenied"
    started = await client.post("/data/a", "uploads", headers={"x-amz-server-side-encryption": "AES256"})
    upload = started.xml.findtext("UploadId") or ""
    part = await client.put("/data/a", b"x" * 20, query={"partNumber": "1", "uploadId": upload})
    assert part.status == 200
    etag = part.headers["etag"]
    complete = (
        f"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part></CompleteMultipartUpload>"
    )
    assert (await client.post("/data/a", {"uploadId": upload}, complete.encode())).status == 200


async def test_public_access_blocks(
    directory: MemoryDirectory, client: GatewayClient, stranger: GatewayClient, anonymous: GatewayClient
) -> None:
    await client.put("/data/a", b"x")
    public = statement("s3:GetObject")
    named = statement("s3:GetObject", Principal={"AWS": "arn:aws:iam::other:root"})
    await put_policy(client, public, named)
    await put_block(client, RestrictPublicBuckets=True)
    for caller in (stranger, anonymous):
        assert (await caller.get("/data/a")).code == "AccessDenied"
    assert (await client.get("/data/a")).status == 200
    await put_policy(client, named)
    assert (await stranger.get("/data/a")).status == 200
    await put_block(client, BlockPublicPolicy=True)
    document = json.dumps({"Statement": [public]}).encode()
    assert (await client.put("/data", document, query="policy")).code == "AccessDenied"
    await put_policy(client, named)
    assert (await client.delete("/data", "publicAccessBlock")).status == 204
    assert (await client.put("/data", document, query="policy")).status == 204


@pytest.mark.parametrize("switch", ["IgnorePublicAcls", "RestrictPublicBuckets"])
async def test_a_block_closes_public_reading(
    directory: MemoryDirectory, bucket: BucketRecord, client: GatewayClient, anonymous: GatewayClient, switch: str
) -> None:
    await client.put("/data/a", b"x")
    await directory.set_public_read(bucket, allowed=True, actor="test")
    assert (await anonymous.get("/data/a")).status == 200
    await put_block(client, **{switch: True})
    assert (await anonymous.get("/data/a")).code == "AccessDenied"


@pytest.mark.usefixtures("bucket")
async def test_what_a_known_proxy_says_counts(directory: MemoryDirectory, objects: ObjectStore) -> None:
    insecure = statement("s3:*", Effect="Deny", Condition={"Bool": {"aws:SecureTransport": "false"}})
    for proxies, status in (((ip_network("127.0.0.1"),), 200), ((), 403)):
        settings = GatewaySettings(trusted_proxies=proxies)
        gateway = gateway_over(directory, objects, settings)
        client = GatewayClient(gateway, ACCESS_KEY, SECRET_KEY)
        await put_policy(client, insecure)
        assert (await client.put("/data/a", b"x")).code == "AccessDenied"
        assert (await client.put("/data/a", b"x", headers={"X-Forwarded-Proto": "https"})).status == status


async def test_a_policy_of_a_newer_version_lets_nobody_in(
    directory: MemoryDirectory, bucket: BucketRecord, client: GatewayClient
) -> None:
    await directory.put_document(bucket, DocumentKind.POLICY, '{"Version": "2050-01-01"}', actor="test")
    assert (await client.get("/data")).code == "AccessDenied"
    assert (await client.delete("/data", "policy")).status == 204
    assert (await client.get("/data")).status == 200
