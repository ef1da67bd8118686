"""`anvil.v1.ObjectService` over a real gRPC server."""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import AsyncIterator, Iterable
from pathlib import Path
from typing import Any

import grpc
import pytest

from dataplane.contracts.buckets import Versioning
from dataplane.contracts.objects import CompletedPart, ObjectAttributes, ObjectVersion
from dataplane.contracts.principals import Grant
from dataplane.native.v1 import auth_pb2, links_pb2
from dataplane.native.v1 import objects_pb2 as messages
from dataplane.objects.bytes_body import BytesBody
from tests.support.grpc_servers import ServeGrpc
from tests.support.native_api import Client, NativeApi, native_api, refused

Code = grpc.StatusCode
MIB = 1 << 20
LARGE = bytes(range(256)) * (3 * MIB // 256) + b"end"


@pytest.fixture
async def api(tmp_path: Path, serve_grpc: ServeGrpc) -> AsyncIterator[NativeApi]:
    async with native_api(tmp_path, serve_grpc) as api:
        yield api


def put(key: str, data: bytes = b"data", **header: Any) -> Iterable[messages.PutObjectRequest]:
    """One message for what is small."""
    head = messages.PutObjectHeader(bucket=header.pop("bucket", "photos"), key=key, **header)
    pieces = [data[place : place + MIB] for place in range(0, len(data), MIB)] or [b""]
    for place, piece in enumerate(pieces):
        message = messages.PutObjectRequest(data=piece, last=place == len(pieces) - 1)
        if place == 0:
            message.header.CopyFrom(head)
        yield message


async def get(client: Client, key: str, **request: Any) -> tuple[messages.Object, bytes]:
    replies = [
        reply async for reply in client.GetObject(messages.GetObjectRequest(bucket="photos", key=key, **request))
    ]
    assert [reply.HasField("object") for reply in replies] == [True] + [False] * (len(replies) - 1)
    return replies[0].object, b"".join(reply.data for reply in replies)


@pytest.mark.parametrize("data", [b"", b"small", LARGE], ids=len)
async def test_what_was_put_comes_back(api: NativeApi, data: bytes) -> None:
    client = api.client()
    headers = messages.Headers(content_type="text/plain", cache_control="no-cache")
    written = await client.PutObject(
        put("a/ä", data, headers=headers, metadata={"by": "Änn"}, tags={"k": "v"}, sha256=hashlib.sha256(data).digest())
    )
    assert (written.size, written.etag) == (len(data), hashlib.md5(data).hexdigest())
    found, read = await get(client, "a/ä")
    assert read == data
    assert (found.headers, dict(found.metadata), found.etag) == (headers, {"by": "Änn"}, written.etag)
    assert found.last_modified == written.last_modified
    head = await client.HeadObject(messages.HeadObjectRequest(bucket="photos", key="a/ä"))
    assert head == found


@pytest.mark.parametrize(
    ("offset", "length", "expected"),
    [
        (0, 0, LARGE),
        (5, 10, LARGE[5:15]),
        (-3, 0, b"end"),
        (-9999999, 2, LARGE[:2]),
        (MIB, 2 * MIB, LARGE[MIB : 3 * MIB]),
    ],
)
async def test_ranges(api: NativeApi, offset: int, length: int, expected: bytes) -> None:
    await api.client().PutObject(put("a", LARGE))
    assert (await get(api.client(), "a", offset=offset, length=length))[1] == expected


@pytest.mark.parametrize("key", ["parts", "link"])
@pytest.mark.parametrize(
    ("offset", "length", "expected", "parts"),
    [
        (0, 0, b"aaaabbbbcccc", 3),
        (0, 4, b"aaaa", 1),
        (7, 2, b"bc", 2),
        (8, 0, b"cccc", 1),
        (5, 2**63 - 1, b"bbbcccc", 2),
        (-3, 0, b"ccc", 1),
        (-5, 2, b"bc", 2),
    ],
)
async def test_a_range_looks_up_only_its_parts(  # noqa: PLR0917
    api: NativeApi, key: str, offset: int, length: int, expected: bytes, parts: int
) -> None:
    bucket, client = api.directory.buckets["photos"], api.client()
    upload = (await api.objects.create_upload(bucket, "parts", ObjectAttributes(owner="acme"), None, None)).upload_id
    named = []
    for number, data in enumerate((b"aaaa", b"bbbb", b"cccc"), 1):
        part = await api.objects.upload_part(bucket, "parts", upload, number, BytesBody(data))
        named.append(CompletedPart(number, part.etag))
    await api.objects.complete_upload(bucket, "parts", upload, named)
    await client.CreateLink(links_pb2.CreateLinkRequest(bucket="photos", key="link", target_key="parts"))
    assert (await client.HeadObject(messages.HeadObjectRequest(bucket="photos", key=key))).size == 12
    assert (await get(client, key, offset=offset, length=length))[1] == expected
    assert api.metadata.parts_looked_up == parts


@pytest.mark.parametrize(
    ("fields", "code", "reason"),
    [
        ({"offset": 4}, Code.OUT_OF_RANGE, "InvalidRange"),
        ({"length": -1}, Code.INVALID_ARGUMENT, "InvalidArgument"),
        ({"if_etag": "0" * 32}, Code.FAILED_PRECONDITION, "PreconditionFailed"),
        ({"key": "none"}, Code.NOT_FOUND, "NoSuchKey"),
        ({"key": ""}, Code.INVALID_ARGUMENT, "InvalidKey"),
        ({"bucket": "none"}, Code.NOT_FOUND, "NoSuchBucket"),
        ({"bucket": "abroad"}, Code.FAILED_PRECONDITION, "WrongRegion"),
    ],
)
async def test_reads_that_are_refused(
    api: NativeApi, fields: dict[str, Any], code: grpc.StatusCode, reason: str
) -> None:
    await api.client().PutObject(put("a"))
    request = messages.GetObjectRequest(**{"bucket": "photos", "key": "a", **fields})
    assert await refused(api.client().GetObject(request)) == (code, reason)


@pytest.mark.parametrize(
    ("header", "reason"),
    [
        ({"size": 3}, "IncompleteBody"),
        ({"size": 5}, "IncompleteBody"),
        ({"size": -1}, "InvalidArgument"),
        ({"size": 6 << 30}, "EntityTooLarge"),
        ({"sha256": b"\0" * 32}, "BadDigest"),
        ({"sha256": b"short"}, "InvalidArgument"),
        ({"metadata": {"Upper": "x"}}, "InvalidArgument"),
        ({"metadata": {"a": "x\ny"}}, "InvalidArgument"),
        ({"metadata": {"a": "x" * 3000}}, "MetadataTooLarge"),
        ({"tags": {"aws:x": "1"}}, "InvalidArgument"),
        ({"storage_class": "SNOW"}, "InvalidArgument"),
        ({"key": "x" * 1025}, "KeyTooLong"),
    ],
)
async def test_puts_that_are_refused(api: NativeApi, header: dict[str, Any], reason: str) -> None:
    header = dict(header)
    key = header.pop("key", "a")
    assert await refused(api.client().PutObject(put(key, b"data", **header))) == (Code.INVALID_ARGUMENT, reason)
    assert await refused(api.client().HeadObject(messages.HeadObjectRequest(bucket="photos", key="a"))) == (
        Code.NOT_FOUND,
        "NoSuchKey",
    )


async def test_a_stream_without_its_end_stores_nothing(api: NativeApi) -> None:
    first, *_ = put("a", LARGE)
    assert await refused(api.client().PutObject(iter([first]))) == (Code.INVALID_ARGUMENT, "IncompleteBody")
    assert await refused(api.client().PutObject(iter([messages.PutObjectRequest(data=b"x")]))) == (
        Code.INVALID_ARGUMENT,
        "InvalidArgument",
    )
    assert not (await api.client().ListObjects(messages.ListObjectsRequest(bucket="photos"))).objects


async def test_a_cancelled_put_leaves_nothing(api: NativeApi) -> None:
    first, *_ = put("a", LARGE)
    call = api.client().PutObject(None)
    await call.write(first)
    call.cancel()
    with pytest.raises(asyncio.CancelledError):
        await call
    assert not (await api.client().ListObjects(messages.ListObjectsRequest(bucket="photos"))).objects


async def test_a_reader_that_leaves_ends_the_read(api: NativeApi, monkeypatch: pytest.MonkeyPatch) -> None:
    closed = asyncio.Event()

    async def endless(version: ObjectVersion, *_arguments: object) -> AsyncIterator[bytes]:
        try:
            while True:
                yield bytes(MIB)
        finally:
            closed.set()

    await api.client().PutObject(put("a", LARGE))
    monkeypatch.setattr(api.objects, "read", endless)
    call = api.client().GetObject(messages.GetObjectRequest(bucket="photos", key="a"))
    await call.read()
    call.cancel()
    await closed.wait()


async def test_conditions(api: NativeApi) -> None:
    client = api.client()
    absent = messages.Conditions(absent=True)
    first = await client.PutObject(put("a", b"1", conditions=absent))
    unmet = (Code.FAILED_PRECONDITION, "PreconditionFailed")
    assert await refused(client.PutObject(put("a", b"2", conditions=absent))) == unmet
    is_first = messages.Conditions(etag=first.etag)
    await client.PutObject(put("a", b"2", conditions=is_first))
    assert await refused(client.PutObject(put("a", b"3", conditions=is_first))) == unmet
    assert await refused(client.PutObject(put("none", b"3", conditions=is_first))) == unmet
    request = messages.DeleteObjectRequest(bucket="photos", key="a", conditions=is_first)
    assert await refused(client.DeleteObject(request)) == unmet
    request.key = "none"
    assert await refused(client.DeleteObject(request)) == unmet
    assert (await get(client, "a"))[1] == b"2"


async def test_conditions_on_version_and_metadata(api: NativeApi) -> None:
    client, unmet = api.client(), (Code.FAILED_PRECONDITION, "PreconditionFailed")
    await api.objects.set_versioning(api.directory.buckets["photos"], Versioning.ENABLED)
    first = await client.PutObject(put("a", metadata={"lease": "1", "by": "ann"}))
    holds = messages.Conditions(version_id=first.version_id, metadata={"lease": "1"})
    other = messages.Conditions(metadata={"lease": "2"})
    assert await refused(client.PutObject(put("a", conditions=other))) == unmet
    await client.PutObject(put("a", conditions=holds, metadata={"lease": "2"}))
    assert await refused(client.PutObject(put("a", conditions=holds))) == unmet
    await client.DeleteObject(messages.DeleteObjectRequest(bucket="photos", key="a", conditions=other))
    both = messages.Conditions(absent=True, etag=first.etag)
    assert await refused(client.PutObject(put("a", conditions=both))) == (Code.INVALID_ARGUMENT, "InvalidArgument")


async def test_a_put_with_a_key_of_its_own_happens_once(api: NativeApi) -> None:
    client, absent = api.client(), messages.Conditions(absent=True)
    first = await client.PutObject(put("a", b"1", idempotency_key="job-7", conditions=absent))
    await client.PutObject(put("a", b"2"))
    assert await client.PutObject(put("a", b"1", idempotency_key="job-7", conditions=absent)) == first
    assert (await get(client, "a"))[1] == b"2"
    reused = client.PutObject(put("b", b"1", idempotency_key="job-7"))
    assert await refused(reused) == (Code.INVALID_ARGUMENT, "TokenReused")
    bad = client.PutObject(put("b", b"1", idempotency_key="ä"))
    assert await refused(bad) == (Code.INVALID_ARGUMENT, "InvalidArgument")


async def test_listings_have_pages_and_folders(api: NativeApi) -> None:
    for key in ("a", "b/1", "b/2", "c", "d"):
        await api.client().PutObject(put(key))
    request, found = messages.ListObjectsRequest(bucket="photos", delimiter="/", page_size=2), []
    while True:
        page = await api.client().ListObjects(request)
        found.append(([each.key for each in page.objects], list(page.prefixes)))
        if not page.next_page_token:
            break
        request.page_token = page.next_page_token
    assert found == [(["a"], ["b/"]), (["c", "d"], [])]
    behind = messages.ListObjectsRequest(bucket="photos", prefix="b/", start_after="b/1")
    assert [each.key for each in (await api.client().ListObjects(behind)).objects] == ["b/2"]


async def test_versions(api: NativeApi) -> None:
    client = api.client()
    await client.PutObject(put("a", b"0"))
    await api.objects.set_versioning(api.directory.buckets["photos"], Versioning.ENABLED)
    first = await client.PutObject(put("a", b"1"))
    gone = await client.DeleteObject(messages.DeleteObjectRequest(bucket="photos", key="a"))
    assert gone.delete_marker
    assert await refused(client.GetObject(messages.GetObjectRequest(bucket="photos", key="a"))) == (
        Code.NOT_FOUND,
        "NoSuchKey",
    )
    assert (await get(client, "a", version_id=first.version_id))[1] == b"1"
    assert (await get(client, "a", version_id="null"))[1] == b"0"
    await client.DeleteObject(messages.DeleteObjectRequest(bucket="photos", key="a", version_id=gone.version_id))
    assert (await get(client, "a"))[0].version_id == first.version_id


async def test_copies(api: NativeApi) -> None:
    client = api.client()
    written = await client.PutObject(put("a +ä", LARGE, metadata={"by": "ann"}))
    request = messages.CopyObjectRequest(
        source_bucket="photos", source_key="a +ä", if_source_etag=written.etag, bucket="photos", key="b"
    )
    await client.CopyObject(request)
    found, data = await get(client, "b")
    assert (data, dict(found.metadata)) == (LARGE, {"by": "ann"})
    request.replacement.metadata["by"] = "bob"
    request.replacement.headers.content_type = "text/plain"
    await client.CopyObject(request)
    found, _ = await get(client, "b")
    assert (dict(found.metadata), found.headers.content_type) == ({"by": "bob"}, "text/plain")
    request.if_source_etag = "0" * 32
    assert await refused(client.CopyObject(request)) == (Code.FAILED_PRECONDITION, "PreconditionFailed")


async def test_batches_answer_each_key(api: NativeApi) -> None:
    client = api.client()
    keys = [f"open/{number:02}" for number in range(20)]
    for key in keys:
        await client.PutObject(put(key, key.encode()))
    await client.PutObject(put("open/large", LARGE))
    await client.PutObject(put("closed"))
    request = messages.GetObjectsRequest(bucket="photos", keys=[*keys, "open/none", "open/large", "closed"])
    replies = [reply async for reply in api.client("READER").GetObjects(request)]
    assert [reply.key for reply in replies] == list(request.keys)
    assert [reply.data for reply in replies[:20]] == [key.encode() for key in keys]
    assert [reply.failure.reason for reply in replies[20:]] == ["AccessDenied", "EntityTooLarge", "AccessDenied"]
    names = [messages.ObjectName(key=key) for key in ("open/00", "none")]
    deletion = messages.DeleteObjectsRequest(bucket="photos", objects=names)
    results = (await client.DeleteObjects(deletion)).results
    assert [(result.key, result.HasField("failure")) for result in results] == [("open/00", False), ("none", False)]
    assert await refused(api.client("READER").DeleteObjects(deletion)) == (Code.PERMISSION_DENIED, "AccessDenied")
    deletion.objects.extend([names[0]] * 1000)
    assert await refused(client.DeleteObjects(deletion)) == (Code.INVALID_ARGUMENT, "InvalidArgument")


async def test_each_key_of_a_deletion_is_decided_by_itself(api: NativeApi) -> None:
    api.add_app("CLEANER", grants=(Grant("object:delete", "photos/open/*"),))
    for key in ("open/a", "closed"):
        await api.client().PutObject(put(key))
    names = [messages.ObjectName(key=key) for key in ("closed", "open/a", "_anvil/x")]
    deletion = messages.DeleteObjectsRequest(bucket="photos", objects=names)
    results = (await api.client("CLEANER").DeleteObjects(deletion)).results
    assert [result.failure.reason for result in results] == ["AccessDenied", "", "InvalidKey"]
    left = await api.client().ListObjects(messages.ListObjectsRequest(bucket="photos"))
    assert [each.key for each in left.objects] == ["closed"]


async def test_the_permissions_are_those_of_s3(api: NativeApi) -> None:
    await api.client().PutObject(put("open/a"))
    denied = (Code.PERMISSION_DENIED, "AccessDenied")
    assert (await get(api.client("READER"), "open/a"))[1] == b"data"
    assert await refused(api.client("READER").PutObject(put("open/a"))) == denied
    for request in (messages.GetObjectRequest(bucket="photos", key="open/a"),):
        assert await refused(api.client("STRANGER").GetObject(request)) == denied
    await api.set_policy("Deny", "s3:GetObject")
    for app in ("OWNER", "READER"):
        assert await refused(api.client(app).GetObject(request)) == denied


async def test_a_token_has_its_scopes_only(api: NativeApi) -> None:
    for key in ("open/a", "closed"):
        await api.client().PutObject(put(key))
    await api.set_policy("Allow", "s3:GetObject")
    asked = auth_pb2.GetAccessTokenRequest(
        client_id="OWNER", client_secret="secret", scopes=["object:read|photos/open/*"]
    )
    token = (await api.client().auth.GetAccessToken(asked)).access_token
    client = Client(api.channel, token)
    assert (await get(client, "open/a"))[1] == b"data"
    denied = (Code.PERMISSION_DENIED, "AccessDenied")
    assert await refused(client.GetObject(messages.GetObjectRequest(bucket="photos", key="closed"))) == denied
    assert await refused(client.PutObject(put("open/a"))) == denied
