"""Objects arrive as they are stored, even from stores and proxies that unpack or compress them on the way."""

from __future__ import annotations

import gzip
import random
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from anvil.s3.part_plan import SMALL_BYTES
from tests.support.doubles.aws_s3 import AwsS3, Object, Request, Response, aws_s3
from tests.support.doubles.rented_stores import GZIP, cloudflare_transcoding, google_transcoding
from tests.support.programs.user_commands import Anvil, anvil, aws

__all__ = ["anvil", "aws"]

TEXT = b"a line of a script\n" * 500
Store = Callable[[AwsS3, Request], Response | None]


def chunking_proxy(s3: AwsS3, request: Request) -> Response | None:
    """Send no length for plain objects, and compress them if the request accepts gzip."""
    response = cloudflare_transcoding(s3, request)
    return response._replace(is_chunked=True) if request.key == "plain" and response.status == 200 else response


@pytest.mark.parametrize("store", [google_transcoding, cloudflare_transcoding, chunking_proxy])
def test_the_stored_bytes_arrive(anvil: Anvil, aws: AwsS3, store: Store) -> None:
    stored = {"packed": (gzip.compress(TEXT), "gzip"), "plain": (TEXT, None)}
    aws.buckets["b"] = {"packed": Object(stored["packed"][0], GZIP), "plain": Object(TEXT)}
    aws.before = partial(store, aws)
    with aws_s3() as other:
        other.fill("b", {})
        anvil.alias("other", other.store)
        for target in ("here", "other:b"):
            anvil.succeeds("sync", "s3://b", target)
            assert anvil.succeeds("sync", "--checksum", "s3://b", target) == ""
    assert {key: (one.body, one.headers.get("content-encoding")) for key, one in other.buckets["b"].items()} == stored
    for key, (body, _) in stored.items():
        anvil.succeeds("mv", f"s3://b/{key}", "moved")
        assert Path("moved").read_bytes() == Path("here", key).read_bytes() == body


def test_a_large_object_arrives_in_ranges(anvil: Anvil, aws: AwsS3) -> None:
    packed = gzip.compress(random.Random(1).randbytes(SMALL_BYTES), compresslevel=0)
    aws.buckets["b"]["large"], aws.before = Object(packed, GZIP), partial(google_transcoding, aws)
    anvil.succeeds("cp", "s3://b/large", "large")
    assert Path("large").read_bytes() == packed


@pytest.mark.parametrize("size", [10, SMALL_BYTES + 1])
@pytest.mark.parametrize("command", ["cp s3://b/a copy", "mv s3://b/a copy", "cat s3://b/a", "sync s3://b ."])
def test_a_download_of_another_size_fails(anvil: Anvil, aws: AwsS3, command: str, size: int) -> None:
    def send_more(request: Request) -> Response | None:
        if request.method != "GET" or not request.key:
            return None
        return aws.serve(replace(request, key="longer"))

    etag = f'"{"1" * 32}-2"'
    aws.buckets["b"] = {"a": Object(bytes(size), etag=etag), "longer": Object(bytes(size + 1), etag=etag)}
    aws.before = send_more
    result = anvil(*command.split(), *(("--include", "a") if command.startswith("sync") else ()))
    assert (result.status, result.output, "the store sent" in result.errors) == (1, "", True)
    assert (Path("a").exists(), Path("copy").exists(), "a" in aws.buckets["b"]) == (False, False, True)
