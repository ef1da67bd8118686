"""Relationships let callers into buckets that switch them on, through the whole gateway over an engine in memory."""

from __future__ import annotations

import base64
import hashlib
import json

import pytest

from dataplane.contracts.buckets import DocumentKind
from dataplane.contracts.principals import Grant
from tests.support.doubles.memory_directory import MemoryDirectory
from tests.support.doubles.memory_metadata import MemoryMetadata
from tests.support.doubles.memory_permissions import MemoryPermissions
from tests.support.engine import memory_engine
from tests.support.gateway import gateway_over
from tests.support.requests.gateway_client import GatewayClient

KEYS = ("2025/a", "2026/a", "2026/trips/a", "2026/trips/b.jpg", "2026/trips/sea/c", "notes", "y/2026/a")
IN_GROUP = "group:family#member@user:ann"


class Store:
    """A bucket `photos` of `acme` with relationships on, and clients: `owner` may do everything, `ann` has no grant."""

    def __init__(self) -> None:
        self.directory, self.permissions = MemoryDirectory(), MemoryPermissions()
        self.gateway = gateway_over(
            self.directory, memory_engine(MemoryMetadata(self.directory.buckets)), permissions=self.permissions
        )
        self.owner = self.client("owner", Grant("*", "*"))
        self.ann = self.client("ann")
        self.bucket = self.directory.add_bucket("photos")

    def client(self, name: str, *grants: Grant, tenant_id: int = 1, tenant_name: str = "acme") -> GatewayClient:
        self.directory.add_app(
            name, "secret", tenant_id=tenant_id, tenant_name=tenant_name, app_name=name, grants=grants
        )
        return GatewayClient(self.gateway, name, "secret")

    async def switch(self, text: str | None) -> None:
        await self.directory.put_document(self.bucket, DocumentKind.RELATIONS, text, actor="test")


@pytest.fixture
async def store() -> Store:
    store = Store()
    await store.switch("on")
    for key in KEYS:
        assert (await store.owner.put(f"/photos/{key}", key.encode())).status == 200
    return store


async def test_a_member_of_a_group_reads_its_folder_until_he_leaves(store: Store) -> None:
    store.permissions.add("folder:photos/2026#reader@group:family#member", IN_GROUP)
    assert (await store.ann.get("/photos/2026/trips/b.jpg")).body == b"2026/trips/b.jpg"
    assert (await store.ann.head("/photos/2026/a")).status == 200
    assert (await store.ann.get("/photos/2026/none")).code == "NoSuchKey"  # who may list learns it
    for refused in ("2025/a", "2025/none", "notes", "y/2026/a"):
        assert (await store.ann.get(f"/photos/{refused}")).code == "AccessDenied"
    assert (await store.ann.put("/photos/2026/a", b"x")).code == "AccessDenied"
    assert (await store.ann.get("/photos", "policy")).code == "AccessDenied"
    store.permissions.remove(IN_GROUP)
    assert (await store.ann.get("/photos/2026/a")).code == "AccessDenied"


async def test_the_switch_of_the_bucket_decides(store: Store) -> None:
    store.permissions.add("bucket:photos#reader@user:ann")
    assert (await store.ann.get("/photos/notes")).status == 200
    await store.switch(None)
    asked = store.permissions.questions
    assert (await store.ann.get("/photos/notes")).code == "AccessDenied"
    assert store.permissions.questions == asked


async def test_relationships_are_asked_only_where_the_answer_would_be_no(store: Store) -> None:
    reader = store.client("reader", Grant("object:read", "photos/*"), Grant("bucket:list", "photos"))
    for client in (store.owner, reader):
        assert (await client.get("/photos/notes")).status == 200
        assert (await client.get("/photos/none")).status == 404
        assert (await client.get("/photos", "list-type=2")).status == 200
    assert (await store.owner.get("/")).status == 200
    assert store.permissions.questions == 0
    assert (await reader.put("/photos/notes", b"x")).code == "AccessDenied"
    assert store.permissions.questions == 1


async def test_a_writer_writes_copies_and_deletes(store: Store) -> None:
    store.permissions.add("folder:photos/2026#writer@user:ann", "object:photos/notes#reader@user:ann")
    assert (await store.ann.put("/photos/2026/new", b"new")).status == 200
    copy = await store.ann.put("/photos/2026/notes", headers={"x-amz-copy-source": "photos/notes"})
    assert copy.status == 200
    copy = await store.ann.put("/photos/2026/x", headers={"x-amz-copy-source": "photos/2025/a"})
    assert copy.code == "AccessDenied"
    assert (await store.ann.delete("/photos/notes")).code == "AccessDenied"
    assert (await store.ann.delete("/photos/2026/new")).status == 204
    tagging = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
    assert (await store.ann.put("/photos/2026/a", tagging, query="tagging")).status == 200


async def test_many_keys_are_deleted_with_one_question(store: Store) -> None:
    store.permissions.add("folder:photos/2026/trips#writer@user:ann")
    objects = "".join(f"<Object><Key>{key}</Key></Object>" for key in KEYS)
    document = f"<Delete>{objects}</Delete>".encode()
    digest = base64.b64encode(hashlib.md5(document, usedforsecurity=False).digest()).decode()
    reply = await store.ann.post("/photos", "delete", document, headers={"Content-MD5": digest})
    assert reply.all("Deleted/Key") == [key for key in KEYS if key.startswith("2026/trips/")]
    assert set(reply.all("Error/Code")) == {"AccessDenied"}
    assert store.permissions.questions == 1


async def test_a_policy_that_denies_comes_first(store: Store) -> None:
    store.permissions.add("bucket:photos#reader@user:ann")
    statement = {
        "Effect": "Deny",
        "Principal": {"AWS": "arn:aws:iam::acme:user/ann"},
        "Action": "s3:GetObject",
        "Resource": "arn:aws:s3:::photos/2026/*",
    }
    policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]}).encode()
    assert (await store.owner.put("/photos", policy, query="policy")).status == 204
    assert (await store.ann.get("/photos/2026/a")).code == "AccessDenied"
    assert (await store.ann.get("/photos/notes")).status == 200


async def test_tags_come_along_where_a_policy_opens_the_object_and_a_relationship_its_tags(store: Store) -> None:
    tagged = {"x-amz-tagging": "a=b"}
    assert (await store.owner.put("/photos/tagged", b"x", headers=tagged)).status == 200
    statement = {
        "Effect": "Allow",
        "Principal": {"AWS": "arn:aws:iam::acme:user/ann"},
        "Action": ["s3:GetObject", "s3:PutObject"],
        "Resource": "arn:aws:s3:::photos/*",
    }
    policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]}).encode()
    assert (await store.owner.put("/photos", policy, query="policy")).status == 204
    copied = {"x-amz-copy-source": "photos/tagged"}
    assert (await store.ann.put("/photos/copy", headers=copied)).code == "AccessDenied"
    store.permissions.add("bucket:photos#writer@user:ann")
    assert (await store.ann.put("/photos/copy", headers=copied)).status == 200


async def test_nobody_else_comes_in(store: Store) -> None:
    store.permissions.add("bucket:photos#reader@user:*")
    foreign = store.client("foreign", Grant("*", "*"), tenant_id=2, tenant_name="other")
    asked = store.permissions.questions
    for client in (foreign, GatewayClient(store.gateway, None)):
        assert (await client.get("/photos/notes")).code == "AccessDenied"
        assert (await client.get("/photos", "list-type=2")).code == "AccessDenied"
    assert store.permissions.questions == asked
    assert (await store.ann.get("/photos/notes")).status == 200


# ---------------------------------------------------------------- listings


async def listed(client: GatewayClient, size: int = 1000, **query: str) -> list[str]:
    """All pages together."""
    found: list[str] = []
    token: str | None = ""
    while token is not None:
        asked = {"list-type": "2", "max-keys": str(size), **query, **({"continuation-token": token} if token else {})}
        reply = await client.get("/photos", asked)
        assert reply.status == 200, reply.code
        page = reply.all("Contents/Key") + reply.all("CommonPrefixes/Prefix")
        assert len(page) <= size
        found += sorted(page)
        token = reply.xml.findtext("NextContinuationToken")
    return found


@pytest.mark.parametrize("size", [1, 2, 1000])
async def test_a_listing_shows_what_the_caller_may_see(store: Store, size: int) -> None:
    store.permissions.add(
        "folder:photos/2026/trips#reader@user:ann",
        "folder:photos/2026/trips/sea#reader@user:ann",
        "folder:photos/empty#reader@user:ann",
        "object:photos/notes#reader@user:ann",
        "object:photos/gone#reader@user:ann",
        "folder:others/x#reader@user:ann",
    )
    trips = ["2026/trips/a", "2026/trips/b.jpg", "2026/trips/sea/c"]
    assert await listed(store.ann, size) == [*trips, "notes"]
    assert await listed(store.ann, size, delimiter="/") == ["2026/", "notes"]
    assert await listed(store.ann, size, delimiter="/", prefix="2026/") == ["2026/trips/"]
    assert await listed(store.ann, size, prefix="2026/tr") == trips
    assert await listed(store.ann, size, delimiter="/", prefix="2026/trips/") == [*trips[:2], "2026/trips/sea/"]
    assert (await store.ann.get("/photos", "list-type=2&prefix=2025/")).code == "AccessDenied"
    assert (await store.ann.get("/photos", "versions")).code == "AccessDenied"
    assert (await store.ann.get("/photos", "versions&prefix=2026/trips/")).status == 200


async def test_buckets_are_shown_to_who_may_see_anything_in_them(store: Store) -> None:
    assert (await store.ann.get("/")).code == "AccessDenied"
    assert (await store.ann.head("/photos")).status == 403
    store.permissions.add("object:photos/2026/trips/b=2Ejpg#reader@user:ann", "bucket:other#reader@user:ann")
    store.directory.add_bucket("other")  # without the switch
    assert (await store.ann.get("/")).all("Buckets/Bucket/Name") == ["photos"]
    assert (await store.ann.head("/photos")).status == 200
    assert (await store.ann.head("/other")).status == 403
    assert (await store.ann.get("/photos/2026/trips/b.jpg")).status == 200
