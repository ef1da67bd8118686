"""`sync` and `diff` notice changed content whatever the times say, and do not compare unchanged entries twice."""

from __future__ import annotations

import base64
import hashlib
import os
import time
import uuid
import zlib
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from anvil_cli.commands import content_compare, folder_comparison
from tests.support.doubles.aws_s3 import AwsS3, Object, Request, Response, aws_s3, error
from tests.support.programs.user_commands import Anvil, anvil, aws, read_files, write_files

__all__ = ["anvil", "aws"]

LONG_AGO = 1_600_000_000
KMS = {"x-amz-server-side-encryption": "aws:kms"}


def crc32(body: bytes) -> dict[str, str]:
    return {"x-amz-checksum-crc32": base64.b64encode(zlib.crc32(body).to_bytes(4, "big")).decode()}


def multipart_etag(body: bytes, length: int) -> str:
    digests = [hashlib.md5(body[start : start + length]).digest() for start in range(0, len(body), length)]
    return f'"{hashlib.md5(b"".join(digests)).hexdigest()}-{len(digests)}"'


KINDS: dict[str, Callable[[bytes], Object]] = {
    "plain": Object,
    "multipart": lambda body: Object(body, {}, multipart_etag(body, 4)),
    "multipart with a CRC": lambda body: Object(body, crc32(body), multipart_etag(body, 4)),
    "encrypted": lambda body: Object(body, KMS, f'"{uuid.uuid4().hex}"'),
    "encrypted with a CRC": lambda body: Object(body, KMS | crc32(body), f'"{uuid.uuid4().hex}"'),
    "constant ETag": lambda body: Object(body, {}, f'"{"0" * 32}-1"'),
}


@pytest.fixture
def other(anvil: Anvil) -> Iterator[AwsS3]:
    with aws_s3() as s3:
        s3.fill("b", {})
        anvil.alias("other", s3.store)
        yield s3


@pytest.fixture
def settled(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let files count as at rest as soon as they are written, instead of two seconds later."""
    monkeypatch.setattr(folder_comparison, "TIMESTAMP_GRANULARITY_SECONDS", 0)


def write_old_file(text: str) -> None:
    write_files("here", {"config": text})
    os.utime("here/config", (LONG_AGO, LONG_AGO))


def object_requests(*stores: AwsS3) -> list[str]:
    """Return the methods of the requests for objects since the last call."""
    found = [request.method for store in stores for request in store.requests if request.key]
    for store in stores:
        store.requests.clear()
    return found


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("line", ["here s3://b", "s3://b here", "s3://b s3://c", "s3://b other:b"])
@pytest.mark.parametrize("changed", [0, 1], ids=["source", "target"])
@pytest.mark.usefixtures("settled")
def test_other_content_of_the_same_size_and_time(  # noqa: PLR0917
    anvil: Anvil, aws: AwsS3, other: AwsS3, kind: str, line: str, changed: int
) -> None:
    aws.fill("c", {})
    buckets, sides = (
        {"s3://b": aws.buckets["b"], "s3://c": aws.buckets["c"], "other:b": other.buckets["b"]},
        line.split(),
    )

    def write(side: str, text: str) -> None:
        if side == "here":
            write_old_file(text)
        else:
            buckets[side]["config"] = KINDS[kind](text.encode())
            buckets[side]["config"].modified = LONG_AGO

    for side in sides:
        write(side, "price=100")
    assert anvil.succeeds("diff", *sides) == anvil.succeeds("sync", *sides) == ""

    write(sides[changed], "price=250")
    assert anvil("diff", *sides)[:2] == (1, "content      config\n")
    anvil.succeeds("sync", *sides)
    copied = read_files("here")["config"] if sides[1] == "here" else buckets[sides[1]]["config"].body.decode()
    assert copied == ("price=250", "price=100")[changed]
    assert anvil.succeeds("sync", *sides) == anvil.succeeds("diff", *sides) == ""


@pytest.mark.usefixtures("settled")
def test_a_folder_that_takes_the_place_of_another(anvil: Anvil, aws: AwsS3) -> None:
    write_files("next", {"config": "new"})
    write_files("here", {"config": "old"})
    anvil.succeeds("sync", "here", "s3://b")
    Path("here").rename("previous")
    Path("next").rename("here")
    anvil.succeeds("sync", "here", "s3://b")
    assert aws.contents("b") == {"config": "new"}


@pytest.mark.parametrize("line", ["here s3://b", "s3://b there", "s3://b other:b"])
@pytest.mark.usefixtures("settled")
def test_a_second_run_only_lists(
    anvil: Anvil, aws: AwsS3, other: AwsS3, line: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    write_old_file("price=100")
    aws.buckets["b"]["encrypted"] = KINDS["encrypted"](b"text")
    aws.buckets["b"]["encrypted"].modified = LONG_AGO
    assert anvil.succeeds("sync", *line.split())
    object_requests(aws, other)
    monkeypatch.setattr(content_compare, "read_blocks", lambda *_: pytest.fail("a file was read"))
    assert anvil.succeeds("sync", *line.split()) == ""
    assert "content" not in anvil("diff", *reversed(line.split())).output
    assert object_requests(aws, other) == []


@pytest.mark.usefixtures("settled")
def test_checksum_and_a_damaged_cache_compare_again(anvil: Anvil, aws: AwsS3) -> None:
    write_old_file("text")
    aws.buckets["b"]["config"] = KINDS["encrypted"](b"text")

    def reads(*flags: str) -> bool:
        assert anvil.succeeds("sync", "here", "s3://b", *flags) == ""
        return "GET" in object_requests(aws)

    assert [reads(), reads(), reads("--checksum")] == [True, False, True]
    [cache] = (anvil.home / ".cache/anvil/comparisons").iterdir()
    cache.write_bytes(b"damaged" * 1000)
    assert [reads(), reads(), reads()] == [True, True, False]
    anvil.set(XDG_CACHE_HOME=str(cache / "below a file"))
    assert reads()


def test_an_upload_in_other_parts_is_not_downloaded(anvil: Anvil, aws: AwsS3) -> None:
    write_old_file("price=100")
    aws.buckets["b"]["config"] = KINDS["multipart"](b"price=100")
    aws.before = lambda request: Response(206, b"pric") if request.query.get("partNumber") == "1" else None
    assert anvil.succeeds("diff", "here", "s3://b") == ""
    assert "GET" not in object_requests(aws)


@pytest.mark.parametrize("kind", ["multipart with a CRC", "encrypted with a CRC"])
def test_files_that_end_with_their_own_crc_differ(anvil: Anvil, aws: AwsS3, kind: str) -> None:
    old, new = (text + zlib.crc32(text).to_bytes(4, "little") for text in (b"firmware 1", b"firmware 2"))
    assert crc32(old) == crc32(new)
    aws.buckets["b"]["image"] = KINDS[kind](old)
    aws.fill("c", {})
    aws.buckets["c"]["image"] = Object(new, crc32(new))
    assert anvil("diff", "s3://b", "s3://c")[:2] == (1, "content      image\n")
    Path("image").write_bytes(new)
    anvil.succeeds("sync", ".", "s3://b")
    assert aws.buckets["b"]["image"].body == new


def test_new_metadata_is_copied_once_although_the_clock_is_ahead(anvil: Anvil, aws: AwsS3, other: AwsS3) -> None:
    other.fill("b", {"page": "text"})
    aws.buckets["b"]["page"] = Object(b"text", {"content-type": "text/html"}, modified=int(time.time()) + 600)
    anvil.succeeds("sync", "s3://b", "other:b")
    assert other.buckets["b"]["page"].headers["content-type"] == "text/html"
    assert anvil.succeeds("sync", "s3://b", "other:b") == ""


def test_an_object_that_may_not_be_read_is_not_called_equal(anvil: Anvil, aws: AwsS3) -> None:
    def deny_reads(request: Request) -> Response | None:
        return error(403, "AccessDenied") if request.key and request.method != "PUT" else None

    write_old_file("new")
    aws.buckets["b"]["config"], aws.before = KINDS["encrypted"](b"old"), deny_reads
    result = anvil("diff", "here", "s3://b")
    assert (result.status, "config: its content cannot be compared" in result.errors) == (1, True)
    assert anvil.succeeds("diff", "--size-only", "here", "s3://b") == ""
    assert anvil.succeeds("sync", "--size-only", "here", "s3://b") == ""
    anvil.succeeds("sync", "here", "s3://b")
    assert aws.contents("b") == {"config": "new"}


def test_diff_of_two_local_folders(anvil: Anvil) -> None:
    write_files("first", {"a": "same", "b": "one", "c": "long", "d": ""})
    write_files("second", {"a": "same", "b": "two", "c": "longer"})
    assert anvil("diff", "first", "second")[:2] == (1, "content      b\nsize         c\nonly first   d\n")
