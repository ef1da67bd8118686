"""Archives that are unpacked into objects, through the whole gateway, over an engine in memory."""

from __future__ import annotations

import base64
import gzip
import hashlib
import tarfile

import pytest

from dataplane.contracts.principals import Grant
from s3gateway.operations.extensions import object_extract
from tests.support.doubles.memory_directory import MemoryDirectory
from tests.support.requests.archives import tar_of
from tests.support.requests.gateway_client import GatewayClient, Reply

FILES = {"./a.txt": b"1", "/etc/b": b"2", "c//d": b"x" * 100_000, "empty/": b""}


async def extract(client: GatewayClient, archive: bytes, **headers: str) -> Reply:
    lines = {f"x-amz-{name.replace('_', '-')}": value for name, value in headers.items()}
    return await client.put("/data/archive.tar", archive, headers={"X-Amz-Meta-Snowball-Auto-Extract": "true", **lines})


async def keys(client: GatewayClient) -> list[str]:
    return (await client.get("/data", {"list-type": "2"})).all("Contents/Key")


@pytest.mark.parametrize("pack", [bytes, gzip.compress], ids=["plain", "gzip"])
async def test_files_become_objects(client: GatewayClient, pack: object) -> None:
    archive = pack(tar_of(FILES))  # type: ignore[operator]
    reply = await extract(client, archive)
    assert (reply.status, reply.headers["etag"]) == (200, f'"{hashlib.md5(archive).hexdigest()}"')
    assert await keys(client) == ["a.txt", "c/d", "empty/", "etc/b"]
    assert (await client.get("/data/c/d")).body == b"x" * 100_000


async def test_many_files_and_the_last_of_a_name(client: GatewayClient) -> None:
    files = [(f"k{number:02}", b"%d" % number) for number in range(11)]
    assert (await extract(client, tar_of([("k03", b"old"), *files, ("k10", b"new")]))).status == 200
    assert await keys(client) == [name for name, _ in files]
    assert [(await client.get(f"/data/{name}")).body for name in ("k03", "k09", "k10")] == [b"3", b"9", b"new"]


async def test_minios_options(client: GatewayClient) -> None:
    said = {"meta_minio_snowball_prefix": "/in/", "meta_minio_snowball_ignore_dirs": "true"}
    assert (await extract(client, tar_of(FILES), **said)).status == 200
    assert await keys(client) == ["in/a.txt", "in/c/d", "in/etc/b"]


async def test_headers_are_meant_for_the_objects(client: GatewayClient) -> None:
    archive = tar_of({"a": b"1"}, records={"minio.metadata.X-Amz-Meta-Own": "ü", "minio.metadata.Content-Type": "a/b"})
    said = {"storage_class": "STANDARD_IA", "meta_shared": "1", "tagging": "t=1"}
    assert (await extract(client, archive, **said)).status == 200
    head = await client.head("/data/a")
    assert head.headers["x-amz-storage-class"] == "STANDARD_IA"
    assert (head.headers["x-amz-meta-shared"], head.headers["x-amz-tagging-count"]) == ("1", "1")
    assert (head.headers["content-type"], head.headers["x-amz-meta-own"]) == ("a/b", "=?UTF-8?B?w7w=?=")
    assert not [name for name in head.headers if "snowball" in name]


async def test_each_entry_has_its_own_headers(client: GatewayClient) -> None:
    own = [{"X-Amz-Meta-Own": "1"}, {"X-Amz-Meta-Own": "2", "X-Amz-Storage-Class": "STANDARD_IA"}, {}]
    records = [{f"minio.metadata.{name}": value for name, value in each.items()} for each in own]
    packed = [tar_of({f"{place}": b"1"}, records=each).rstrip(b"\0") for place, each in enumerate(records)]
    archive = b"".join(each + bytes(-len(each) % 512) for each in packed) + bytes(1024)
    assert (await extract(client, archive, meta_shared="all", tagging="t=1")).status == 200
    for place, each in enumerate(own):
        head = (await client.head(f"/data/{place}")).headers
        assert (head["x-amz-meta-shared"], head["x-amz-tagging-count"]) == ("all", "1")
        assert head.get("x-amz-meta-own") == each.get("X-Amz-Meta-Own")
        assert head.get("x-amz-storage-class") == each.get("X-Amz-Storage-Class")


@pytest.mark.parametrize(
    ("archive", "said"),
    [
        (tar_of({"a": b"1", "x/../../b": b"2"}), "x/../../b"),
        (tar_of({"a": b"1", "_anvil/b": b"2"}), "_anvil/b"),
        (tar_of({"a": b"1"}, specials={"link": tarfile.SYMTYPE}), "symbolic link"),
        (tar_of({"a": b"1"}, specials={"link": tarfile.LNKTYPE}), "hard link"),
        (tar_of({"a": b"1", "b": b"2"}).replace(b"b" + bytes(99), b"b\xff" + bytes(98)), "malformed"),
        (tar_of({"a": b"1", "b": b"2" * 5000})[:4000], "in the middle"),
    ],
    ids=["dots", "reserved", "symbolic link", "hard link", "damaged", "truncated"],
)
async def test_the_entry_that_ends_it_is_named(client: GatewayClient, archive: bytes, said: str) -> None:
    reply = await extract(client, archive)
    message = reply.xml.findtext("Message") or ""
    assert reply.status in (400, 403)
    assert said in message
    assert message.endswith("Objects stored before: 1.")
    assert await keys(client) == ["a"]


async def test_entries_that_fail_may_be_skipped(client: GatewayClient) -> None:
    archive = tar_of({"a": b"1", "../b": b"2" * 5000, "c": b"3"}, specials={"link": tarfile.SYMTYPE})
    assert (await extract(client, archive, meta_minio_snowball_ignore_errors="true")).status == 200
    assert await keys(client) == ["a", "c"]
    reply = await extract(client, tar_of({"d": b"1" * 5000})[:2000], meta_minio_snowball_ignore_errors="true")
    assert (reply.status, reply.code) == (400, "IncompleteBody")


async def test_every_entry_takes_the_right_to_write_it(client: GatewayClient, directory: MemoryDirectory) -> None:
    directory.add_app(
        "SOME", "secret", grants=(Grant("object:write", "data/archive.tar"), Grant("object:write", "data/in/*"))
    )
    some = GatewayClient(client.gateway, "SOME", "secret")
    reply = await extract(some, tar_of({"in/a": b"1", "out/a": b"2"}))
    assert (reply.status, reply.code) == (403, "AccessDenied")
    assert await keys(client) == ["in/a"]


async def test_bounds(client: GatewayClient, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(object_extract, "MAX_ENTRIES", 2)
    reply = await extract(client, tar_of({"a": b"", "b": b"", "c": b""}))
    assert (reply.status, reply.code) == (400, "InvalidRequest")
    assert await keys(client) == ["a", "b"]


async def test_the_archive_itself_is_verified(client: GatewayClient) -> None:
    wrong = base64.b64encode(hashlib.md5(b"other").digest()).decode()
    archive = tar_of({"a": b"1"})
    reply = await client.put(
        "/data/x.tar", archive, headers={"X-Amz-Meta-Snowball-Auto-Extract": "true", "Content-MD5": wrong}
    )
    assert reply.code == "BadDigest"


async def test_only_true_asks_for_it(client: GatewayClient) -> None:
    archive = tar_of({"a": b"1"})
    await client.put("/data/x.tar", archive, headers={"X-Amz-Meta-Snowball-Auto-Extract": "false"})
    assert await keys(client) == ["x.tar"]


@pytest.mark.parametrize(
    ("header", "value", "code"),
    [
        ("content-disposition", "a" * 60_000, "RequestHeaderSectionTooLarge"),
        ("x-amz-meta-a b", "1", "InvalidArgument"),
        ("x-amz-meta-a", "1\r\nx: y", "InvalidArgument"),
        ("x-amz-meta-a", "a" * 10_000, "MetadataTooLarge"),
        ("content-md5", base64.b64encode(bytes(16)).decode(), "BadDigest"),
        ("x-amz-checksum-crc32", "AAAAAA==", "BadDigest"),
        ("if-match", '"another"', "NoSuchKey"),
    ],
    ids=["size", "name", "control", "metadata", "md5", "checksum", "precondition"],
)
async def test_records_are_checked_like_headers(client: GatewayClient, header: str, value: str, code: str) -> None:
    reply = await extract(client, tar_of({"a": b"1"}, records={f"minio.metadata.{header}": value}))
    assert (reply.code, await keys(client)) == (code, [])


@pytest.mark.parametrize("value", ["true", "TRUE", "=?UTF-8?B?dHJ1ZQ==?="])
async def test_the_request_to_unpack_is_never_ignored(client: GatewayClient, value: str) -> None:
    header = "x-amz-meta-snowball-auto-extract"
    nested = await extract(client, tar_of({"entry": b"1"}, records={f"minio.metadata.{header}": value}))
    await client.put("/data/source", b"1")
    copy = {"x-amz-copy-source": "data/source", "x-amz-metadata-directive": "REPLACE", header: value}
    copied = await client.put("/data/copy", b"", headers=copy)
    assert (nested.code, copied.code, await keys(client)) == ("InvalidArgument", "InvalidArgument", ["source"])
