"""Clients that call only europe, for buckets in america. Nothing is set for that, and the regions share little.

Each has its own cluster secret, domains and certificate authority.
"""

from __future__ import annotations

import http.client
import os
import signal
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

from tests.integration.node.test_regions import Region, two_regions
from tests.support.identities import allow, document
from tests.support.postgres import Cluster
from tests.support.process_tree import descendants_of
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

    def signed(self, method: str, path: str, body: bytes, host: str) -> int:
        key = self.europe.key
        request = signed(
            method, path, body, access_key=key["AccessKeyId"], secret_key=key["SecretAccessKey"], host=host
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
    policy = document(allow("s3:GetObject", Principal="*", Resource=f"arn:aws:s3:::{bucket}/*", **statement))
    pair.europe.s3.put_bucket_policy(Bucket=bucket, Policy=policy)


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
        assert time.monotonic() - began < 30
    finally:
        for pid in processes:
            os.kill(pid, signal.SIGCONT)
    wait_until(lambda: pair.request("GET", f"/{bucket}/k")[0] == 403, "america answers again")
