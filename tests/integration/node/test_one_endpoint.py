"""Clients that call only europe, for buckets in america. Nothing is set for that, and the regions share little.

Each has its own cluster secret, domains and certificate authority.
"""

from __future__ import annotations

import http.client
import json
import os
import signal
import socket
import ssl
import time
import urllib.request
from collections.abc import Iterator, Mapping
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest
import urllib3
from botocore.exceptions import ClientError

from anvil.client import Client, NotFound, PermissionDenied, Unavailable
from tests.integration.node.test_regions import Region, two_regions
from tests.support.identities import allow, document
from tests.support.postgres import Cluster
from tests.support.process_tree import descendants_of
from tests.support.requests.replication import replicate, rule, wait_for
from tests.support.requests.signing import signed
from tests.support.tls import Authority
from tests.support.waiting import wait_until

CLIENT = "127.0.0.9"
"""The address of `Pair.request`. The nodes have 127.0.0.1."""


@dataclass(frozen=True)
class Pair:
    america: Region
    europe: Region
    authorities: Path

    def request(
        self,
        method: str,
        target: str,
        headers: Mapping[str, str | bytes] | None = None,
        body: bytes | None = None,
        *,
        tls: bool = True,
    ) -> tuple[int, bytes]:
        """Send a request to europe as it is."""
        address, source = urlsplit(self.europe.url).netloc, (CLIENT, 0)
        context = ssl.create_default_context(cafile=self.authorities)
        connection = (
            http.client.HTTPSConnection(address, source_address=source, context=context, timeout=60)
            if tls
            else http.client.HTTPConnection(address, source_address=source, timeout=60)
        )
        with closing(connection):
            connection.request(method, target, body, dict(headers or {}))
            reply = connection.getresponse()
            return reply.status, reply.read()

    def native(self, *scopes: str, scheme: str = "https", timeout: float = 30) -> Client:
        key = self.europe.key
        return Client(
            self.europe.url.replace("https", scheme),
            key["AccessKeyId"],
            key["SecretAccessKey"],
            scopes=scopes,
            ca_file=self.authorities if scheme == "https" else None,
            timeout=timeout,
        )

    def signed(self, method: str, path: str, body: bytes, host: str, headers: Mapping[str, str] | None = None) -> int:
        key = self.europe.key
        request = signed(
            method, path, body, headers, access_key=key["AccessKeyId"], secret_key=key["SecretAccessKey"], host=host
        )
        return self.request(method, path, {name.decode(): value for name, value in request.headers.items()}, body)[0]


@pytest.fixture(scope="module")
def pair(postgres_cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pair]:
    folder, own = tmp_path_factory.mktemp("one-endpoint"), {}
    bundle = folder / "authorities.pem"
    for name in ("america", "europe"):
        authority = Authority(folder / f"{name}-authority")
        authority.issue(folder / f"{name}-tls")
        with bundle.open("ab") as file:
            file.write(authority.file.read_bytes())
        own[name] = {
            "TLS_DIRECTORY": str(folder / f"{name}-tls"),
            "TLS_REQUIRED": "false",
            "CLUSTER_SECRET": os.urandom(24).hex(),
            "S3_DOMAINS": f"s3.{name}.test",
            "S3_WEBSITE_DOMAINS": f"web.{name}.test",
        }
    handler = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=bundle))
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("AWS_CA_BUNDLE", str(bundle))  # The nodes do not inherit this variable.
        patch.setattr(urllib.request, "_opener", urllib.request.build_opener(handler))
        with two_regions(postgres_cluster, folder, "one_endpoint", own) as (america, europe):
            yield Pair(america, europe, bundle)


@pytest.fixture
def bucket(pair: Pair) -> str:
    """A new bucket in america, with the object `k`."""
    name = f"far-{os.urandom(6).hex()}"
    pair.europe.s3.create_bucket(Bucket=name, CreateBucketConfiguration={"LocationConstraint": "america"})
    pair.europe.s3.put_object(Bucket=name, Key="k", Body=b"content")
    return name


def publish(pair: Pair, bucket: str, **statement: Any) -> None:
    policy = document(allow("s3:GetObject", Principal="*", resource=f"arn:aws:s3:::{bucket}/*", **statement))
    pair.europe.s3.put_bucket_policy(Bucket=bucket, Policy=policy)


def test_a_replication_rule_reaches_a_region_with_its_own_authority(pair: Pair, bucket: str) -> None:
    s3, target, body = pair.europe.s3, f"near-{bucket}", os.urandom(3 << 20)
    s3.create_bucket(Bucket=target)
    for each in (bucket, target):
        s3.put_bucket_versioning(Bucket=each, VersioningConfiguration={"Status": "Enabled"})
    replicate(s3, bucket, rule(target))
    s3.put_object(Bucket=bucket, Key="large", Body=body)
    wait_for(s3, bucket, "COMPLETED", "large")
    assert s3.get_object(Bucket=target, Key="large")["Body"].read() == body


def test_a_bucket_is_created_and_used_in_the_other_region(pair: Pair, bucket: str) -> None:
    s3, body = pair.europe.s3, os.urandom(3 << 20)
    assert s3.head_bucket(Bucket=bucket)["BucketRegion"] == "america"
    url = s3.generate_presigned_url("put_object", {"Bucket": bucket, "Key": "a/../b"})
    assert pair.request("PUT", url.removeprefix(pair.europe.url), body=body)[0] == 200
    assert s3.get_object(Bucket=bucket, Key="a/../b")["Body"].read() == body

    form = s3.generate_presigned_post(bucket, "posted")
    content, kind = urllib3.encode_multipart_formdata({**form["fields"], "file": ("name", body)})
    assert pair.request("POST", f"/{bucket}", {"Content-Type": kind}, content)[0] == 204
    assert pair.america.s3.get_object(Bucket=bucket, Key="posted")["Body"].read() == body
    with pytest.raises(ClientError, match="BucketAlreadyOwnedByYou"):
        s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)


def test_a_header_that_is_not_utf_8_arrives(pair: Pair, bucket: str) -> None:
    url = pair.europe.s3.generate_presigned_url("put_object", {"Bucket": bucket, "Key": "k"})
    target = url.removeprefix(pair.europe.url)
    assert pair.request("PUT", target, {"Content-Disposition": b"inline; filename=caf\xe9"}, b"x")[0] == 200
    assert "caf" in pair.america.s3.head_object(Bucket=bucket, Key="k")["ContentDisposition"]


def test_a_refused_upload_gets_its_error(pair: Pair, bucket: str) -> None:
    with pytest.raises(ClientError, match="NoSuchUpload"):
        pair.europe.s3.upload_part(Bucket=bucket, Key="k", UploadId="none", PartNumber=1, Body=bytes(8 << 20))


def test_an_anonymous_upload_is_refused_before_its_body_is_asked_for(pair: Pair, bucket: str) -> None:
    address = urlsplit(pair.europe.url)
    head = f"PUT /{bucket}/new HTTP/1.1\r\nHost: {address.netloc}\r\nContent-Length: 4\r\nExpect: 100-continue\r\n\r\n"

    def statuses() -> list[bytes]:
        with socket.create_connection((address.hostname, address.port), 60) as client, client.makefile("rb") as reply:
            client.sendall(head.encode())
            if (first := reply.readline().split()[1]) != b"100":
                return [first]
            reply.readline()
            client.sendall(b"body")
            return [first, reply.readline().split()[1]]

    assert statuses() == [b"403"]
    policy = document(allow("s3:PutObject", resource=f"arn:aws:s3:::{bucket}/*", Principal="*"))
    pair.europe.s3.put_bucket_policy(Bucket=bucket, Policy=policy)
    wait_until(lambda: statuses() == [b"100", b"200"], "the policy admits the upload")
    assert pair.europe.s3.get_object(Bucket=bucket, Key="new")["Body"].read() == b"body"


def test_host_names_mean_what_they_mean_at_the_endpoint(pair: Pair, bucket: str) -> None:
    for key in ("in-america/k", "ready", "index.html"):
        assert pair.signed("PUT", f"/{key}", key.encode(), f"{bucket}.s3.europe.test") == 200
        assert pair.america.s3.get_object(Bucket=bucket, Key=key)["Body"].read() == key.encode()
    publish(pair, bucket, Condition={"IpAddress": {"aws:SourceIp": CLIENT}})
    assert pair.request("GET", "/ready", {"Host": f"{bucket}.s3.europe.test"}) == (200, b"ready")
    assert pair.request("GET", f"/{bucket}/k", {"Host": "in-america.s3.america.test"}) == (200, b"content")
    pair.europe.s3.put_bucket_website(Bucket=bucket, WebsiteConfiguration={"IndexDocument": {"Suffix": "index.html"}})
    assert pair.request("GET", "/?any", {"Host": f"{bucket}.web.europe.test"}) == (200, b"index.html")


def test_policies_see_the_client_and_not_the_region(pair: Pair, bucket: str) -> None:
    path = f"/{bucket}/k"
    publish(pair, bucket, Condition={"IpAddress": {"aws:SourceIp": "127.0.0.1"}})
    assert pair.request("GET", path)[0] == 403
    assert pair.request("GET", path, {"X-Forwarded-For": "127.0.0.1"})[0] == 403
    publish(pair, bucket, Condition={"IpAddress": {"aws:SourceIp": CLIENT}, "Bool": {"aws:SecureTransport": "true"}})
    assert pair.request("GET", path) == (200, b"content")
    assert pair.request("GET", path, tls=False)[0] == 403
    assert pair.request("GET", path, {"X-Forwarded-Proto": "https"}, tls=False)[0] == 403


def test_a_copy_brings_the_attributes_and_versions_of_its_source(pair: Pair, bucket: str) -> None:
    s3, body, copy = pair.europe.s3, os.urandom(3 << 20), {"Bucket": "in-europe", "Key": bucket}
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    source = {"Bucket": bucket, "Key": "ü +&"}
    described = {"Metadata": {"who": "me"}, "ContentType": "a/b", "CacheControl": "no-store"}
    first = s3.put_object(**source, Body=body, Tagging="a=b", ChecksumAlgorithm="SHA256", **described)
    s3.put_object(**source, Body=b"")

    result = s3.copy_object(**copy, CopySource={**source, "VersionId": first["VersionId"]})
    assert result["CopySourceVersionId"] == first["VersionId"]
    found = s3.get_object(**copy, ChecksumMode="ENABLED")
    assert found["Body"].read() == body
    assert found.items() >= {**described, "ETag": first["ETag"], "ChecksumSHA256": first["ChecksumSHA256"]}.items()
    assert s3.get_object_tagging(**copy)["TagSet"] == [{"Key": "a", "Value": "b"}]

    s3.copy_object(Bucket=bucket, Key="back", CopySource=copy, MetadataDirective="REPLACE", Metadata={"new": "1"})
    found = pair.america.s3.get_object(Bucket=bucket, Key="back")
    assert (found["Body"].read(), found["Metadata"]) == (body, {"new": "1"})

    s3.copy_object(**copy, CopySource=source)
    assert s3.head_object(**copy)["ContentLength"] == 0
    with pytest.raises(ClientError, match="PreconditionFailed"):
        s3.copy_object(**copy, CopySource=source, CopySourceIfMatch=first["ETag"])
    with pytest.raises(ClientError, match="PreconditionFailed"):
        s3.copy_object(**copy, CopySource=source, IfNoneMatch="*")
    s3.delete_object(**source)
    with pytest.raises(ClientError, match="NoSuchKey"):
        s3.copy_object(**copy, CopySource=source)


def test_parts_are_copied_from_ranges(pair: Pair, bucket: str) -> None:
    s3, body, copy = pair.europe.s3, os.urandom(6 << 20), {"Bucket": "in-europe", "Key": bucket}
    s3.put_object(Bucket=bucket, Key="large", Body=body)
    upload = {**copy, "UploadId": s3.create_multipart_upload(**copy, ChecksumAlgorithm="CRC32")["UploadId"]}
    parts = []
    for number, (key, wanted) in enumerate((("large", f"bytes=7-{len(body) - 2}"), ("k", "bytes=1-3")), 1):
        part = s3.upload_part_copy(**upload, PartNumber=number, CopySource=f"{bucket}/{key}", CopySourceRange=wanted)
        parts.append(
            {"PartNumber": number, **{name: part["CopyPartResult"][name] for name in ("ETag", "ChecksumCRC32")}}
        )
    with pytest.raises(ClientError, match="Invalid"):
        s3.upload_part_copy(**upload, PartNumber=3, CopySource=f"{bucket}/k", CopySourceRange="bytes=0-7")
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    assert s3.get_object(**copy)["Body"].read() == body[7:-1] + b"ont"


def test_an_encrypted_source_needs_its_key(pair: Pair, bucket: str) -> None:
    s3, body, copy = pair.europe.s3, os.urandom(1 << 20), {"Bucket": "in-europe", "Key": bucket}
    old, new = ({"SSECustomerAlgorithm": "AES256", "SSECustomerKey": letter * 32} for letter in "ab")
    s3.put_object(Bucket=bucket, Key="customer", Body=body, **old)
    with pytest.raises(ClientError, match="InvalidRequest"):
        s3.copy_object(**copy, CopySource=f"{bucket}/customer")
    with pytest.raises(ClientError, match="correct secret key"):
        s3.copy_object(**copy, CopySource=f"{bucket}/customer", **{f"CopySource{name}": new[name] for name in new})
    s3.copy_object(**copy, CopySource=f"{bucket}/customer", **{f"CopySource{name}": old[name] for name in old}, **new)
    assert s3.get_object(**copy, **new)["Body"].read() == body

    s3.put_object(Bucket=bucket, Key="named", Body=body, ServerSideEncryption="aws:kms")
    s3.copy_object(**copy, CopySource=f"{bucket}/named", ServerSideEncryption="aws:kms")
    found = s3.get_object(**copy)
    assert (found["Body"].read(), found["ServerSideEncryption"]) == (body, "aws:kms")


def test_a_copy_needs_the_callers_rights_to_its_source(pair: Pair, bucket: str) -> None:
    node, resource = pair.europe.node, f"arn:aws:s3:::{bucket}/*"
    app = ("--tenant-name", "other", "--app-name", "all")
    node.command("tenants_create", "--name", "other")
    keys = json.loads(node.command("apps_create", *app, "--format", "json").stdout)
    node.command("policies_grant", *app, "--action", "*", "--resource", "*")
    other, s3 = Region(node, "europe", keys).s3, pair.europe.s3
    other.create_bucket(Bucket="of-other")
    copy = {"Bucket": "of-other", "Key": "copy", "CopySource": f"{bucket}/k"}
    with pytest.raises(ClientError, match="AccessDenied"):
        other.copy_object(**copy)
    shared = allow("s3:GetObject", resource=resource, Principal={"AWS": "arn:aws:iam::other:root"})
    s3.put_bucket_policy(Bucket=bucket, Policy=document(shared))
    other.copy_object(**copy)
    with pytest.raises(ClientError, match="AccessDenied"):
        other.copy_object(**copy, ExpectedSourceBucketOwner="other")
    s3.put_object_tagging(Bucket=bucket, Key="k", Tagging={"TagSet": [{"Key": "secret", "Value": "yes"}]})
    with pytest.raises(ClientError, match="AccessDenied"):
        other.copy_object(**copy)
    other.copy_object(**copy, TaggingDirective="REPLACE")

    condition = {"StringEquals": {"s3:ExistingObjectTag/secret": "yes"}, "NotIpAddress": {"aws:SourceIp": CLIENT}}
    denied = allow("s3:GetObject", resource=resource, Principal="*", Effect="Deny", Condition=condition)
    s3.put_bucket_policy(Bucket=bucket, Policy=document(denied))
    with pytest.raises(ClientError, match="AccessDenied"):
        s3.copy_object(Bucket="in-europe", Key=bucket, CopySource=f"{bucket}/k")
    assert (
        pair.signed("PUT", f"/{bucket}", b"", "in-europe.s3.europe.test", {"x-amz-copy-source": f"{bucket}/k"}) == 200
    )


def test_the_native_api_copies_between_regions(pair: Pair, bucket: str) -> None:
    with pair.native() as client, pair.native("object:write|in-europe/*") as writer:
        near = client.bucket("in-europe")
        near.copy("k", bucket, source_bucket=bucket)
        assert near.get(bucket).read() == b"content"
        with pytest.raises(NotFound):
            near.copy("none", bucket, source_bucket=bucket)
        with pytest.raises(PermissionDenied):
            writer.bucket("in-europe").copy("k", bucket, source_bucket=bucket)


def test_the_native_api_serves_the_other_region(pair: Pair) -> None:
    body = os.urandom(20 << 20)
    with pair.native() as client:
        far = client.create_bucket("native-far", region="america")
        assert far.info().region == "america"
        far.put("large", body)
        with far.watch(initial=True) as changes:
            assert next(changes).key == "large"
        far.copy("large", "copy")
        assert pair.america.s3.get_object(Bucket=far.name, Key="copy")["Body"].read() == body
        assert far.get("large").read() == body
        assert [each.key for each in far.list()] == ["copy", "large"]
        with pytest.raises(NotFound):
            far.head("none")
        pair.europe.s3.put_object(Bucket="in-europe", Key="near", Body=b"near")
        far.copy("near", "copy", source_bucket="in-europe")
        assert far.get("copy").read() == b"near"


def test_policies_see_the_client_of_a_native_call(pair: Pair, bucket: str) -> None:
    deny = allow("s3:GetObject", resource=f"arn:aws:s3:::{bucket}/*", Principal="*", Effect="Deny")
    policy = document(
        {**deny, "Condition": {"Bool": {"aws:SecureTransport": "false"}}},
        {**deny, "Condition": {"NotIpAddress": {"aws:SourceIp": "127.0.0.1"}}},
    )
    pair.europe.s3.put_bucket_policy(Bucket=bucket, Policy=policy)
    with pair.native() as secure, pair.native(scheme="http") as plain:
        assert secure.bucket(bucket).get("k").read() == b"content"
        with pytest.raises(PermissionDenied):
            plain.bucket(bucket).get("k")


@pytest.mark.long
def test_a_frozen_region_is_named_and_does_not_hold_up_the_other(pair: Pair, bucket: str) -> None:
    s3, processes = pair.europe.s3, descendants_of(pair.america.node.process.pid)
    for pid in processes:
        os.kill(pid, signal.SIGSTOP)
    try:
        began = time.monotonic()
        for _ in range(3):
            with pytest.raises(ClientError, match=r"ServiceUnavailable.*'america' is unreachable"):
                s3.get_object(Bucket=bucket, Key="k")
            s3.put_object(Bucket="in-europe", Key="k", Body=b"x")
        with pair.native(timeout=3) as client, pytest.raises(Unavailable, match="'america' is unreachable"):
            client.bucket(bucket).head("k")
        assert time.monotonic() - began < 30
    finally:
        for pid in processes:
            os.kill(pid, signal.SIGCONT)
    wait_until(lambda: pair.request("GET", f"/{bucket}/k")[0] == 403, "america answers again")
