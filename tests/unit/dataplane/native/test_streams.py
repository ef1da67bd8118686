"""`anvil.v1.StreamService`: records in order, whoever appends them, and the object that they become."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import grpc
import pytest

from dataplane.contracts.buckets import Versioning
from dataplane.contracts.principals import Grant
from dataplane.native import stream_records
from dataplane.native.v1 import objects_pb2
from dataplane.native.v1 import streams_pb2 as messages
from tests.support.grpc_servers import ServeGrpc
from tests.support.native_api import Client, NativeApi, native_api, refused

Code = grpc.StatusCode
SEALED = (Code.FAILED_PRECONDITION, "StreamSealed")


@pytest.fixture
async def api(tmp_path: Path, serve_grpc: ServeGrpc) -> AsyncIterator[NativeApi]:
    async with native_api(tmp_path, serve_grpc) as api:
        yield api


def record(data: bytes, **fields: Any) -> messages.AppendRecordRequest:
    return messages.AppendRecordRequest(**{"bucket": "photos", "stream": "log", "data": data, **fields})


def reading(**fields: Any) -> messages.ReadRecordsRequest:
    return messages.ReadRecordsRequest(**{"bucket": "photos", "stream": "log", **fields})


async def read(client: Client, **fields: Any) -> list[tuple[int, bytes]]:
    return [(each.offset, each.data) async for each in client.ReadRecords(reading(**fields))]


async def put(client: Client, key: str, data: bytes) -> None:
    header = objects_pb2.PutObjectHeader(bucket="photos", key=key)
    await client.PutObject(iter([objects_pb2.PutObjectRequest(header=header, data=data, last=True)]))


async def keys(client: Client) -> list[str]:
    page = await client.ListObjects(objects_pb2.ListObjectsRequest(bucket="photos"))
    return [found.key for found in page.objects]


async def test_records_follow_each_other(api: NativeApi) -> None:
    client = api.client()
    offsets = [(await client.AppendRecord(record(data))).offset for data in (b"one", b"three", b"five")]
    assert offsets == [0, 3, 8]
    assert await read(client) == [(0, b"one"), (3, b"three"), (8, b"five")]
    assert await read(client, offset=3, limit=1) == [(3, b"three")]
    assert await read(client, offset=12) == []
    none = client.ReadRecords(reading(stream="none"))
    assert await refused(none) == (Code.NOT_FOUND, "NoSuchKey")


async def test_writers_do_not_mix(api: NativeApi, monkeypatch: pytest.MonkeyPatch) -> None:
    """More records than are looked at together."""
    monkeypatch.setattr(stream_records, "_PAGE_SIZE", 7)
    client = api.client()
    sent = [b"%d" % number * (number + 1) for number in range(40)]
    appended = await asyncio.gather(*(client.AppendRecord(record(data)) for data in sent))
    found = await read(client)
    assert sorted(found) == found == sorted((each.offset, data) for each, data in zip(appended, sent, strict=True))
    assert [offset for offset, _ in found[1:]] == [offset + len(data) for offset, data in found[:-1]]


@pytest.mark.parametrize("versioning", [Versioning.UNVERSIONED, Versioning.ENABLED])
async def test_a_sealed_stream_is_an_object(api: NativeApi, versioning: Versioning) -> None:
    bucket = api.directory.buckets["photos"]
    await api.objects.set_versioning(bucket, versioning)
    client = api.client()
    for data in (b"one ", b"two ", b"three"):
        await client.AppendRecord(record(data))
    request = messages.SealStreamRequest(
        bucket="photos", stream="log", content_type="text/plain", metadata={"by": "ann"}
    )
    sealed = await client.SealStream(request)
    assert await client.SealStream(request) == sealed
    replies = [reply async for reply in client.GetObject(objects_pb2.GetObjectRequest(bucket="photos", key="log"))]
    assert b"".join(reply.data for reply in replies) == b"one two three"
    found = replies[0].object
    assert (found.headers.content_type, dict(found.metadata)) == ("text/plain", {"by": "ann"})
    assert (found.etag, found.size, found.version_id) == (sealed.etag, sealed.size, sealed.version_id)
    assert await keys(client) == ["log", "log.records/0000000013-000003"]
    assert len((await api.objects.list_versions(bucket)).versions) == 2
    assert await refused(client.AppendRecord(record(b"late"))) == SEALED
    assert await refused(client.ReadRecords(reading())) == SEALED
    [end] = [each async for each in client.ReadRecords(reading(offset=13))]
    assert (end.offset, end.end) == (13, True)


async def test_a_seal_that_broke_off_is_finished(api: NativeApi, monkeypatch: pytest.MonkeyPatch) -> None:
    """Whether it had written the object or not."""
    client = api.client()
    await client.AppendRecord(record(b"one"))
    await client.AppendRecord(record(b"two"))
    request = messages.SealStreamRequest(bucket="photos", stream="log")
    for name in ("put", "delete"):
        with monkeypatch.context() as broken:
            broken.setattr(api.objects, name, None)
            with pytest.raises(grpc.aio.AioRpcError):
                await client.SealStream(request)
        if name == "delete":
            assert "log" in await keys(client)
    assert (await client.SealStream(request)).size == 6
    assert len(await keys(client)) == 2


@pytest.mark.parametrize(
    ("fields", "code", "reason"),
    [
        ({"data": b""}, Code.INVALID_ARGUMENT, "InvalidArgument"),
        ({"data": bytes((1 << 20) + 1)}, Code.INVALID_ARGUMENT, "InvalidArgument"),
        ({"stream": ""}, Code.INVALID_ARGUMENT, "InvalidKey"),
        ({"stream": "x" * 1010}, Code.INVALID_ARGUMENT, "KeyTooLong"),
        ({"idempotency_key": "x" * 65}, Code.INVALID_ARGUMENT, "InvalidArgument"),
    ],
)
async def test_what_is_no_record(api: NativeApi, fields: dict[str, Any], code: grpc.StatusCode, reason: str) -> None:
    request = record(**{"data": b"x", **fields})
    assert await refused(api.client().AppendRecord(request)) == (code, reason)
    assert await keys(api.client()) == []


async def test_a_stream_has_bounds(api: NativeApi, monkeypatch: pytest.MonkeyPatch) -> None:
    client = api.client()
    monkeypatch.setattr(stream_records, "MAX_STREAM_BYTES", 10)
    await client.AppendRecord(record(b"12345678"))
    assert await refused(client.AppendRecord(record(b"123"))) == (Code.RESOURCE_EXHAUSTED, "QuotaExceeded")
    monkeypatch.setattr(stream_records, "MAX_RECORDS", 1)
    assert await refused(client.AppendRecord(record(b"1"))) == (Code.RESOURCE_EXHAUSTED, "QuotaExceeded")
    assert (await client.SealStream(messages.SealStreamRequest(bucket="photos", stream="log"))).size == 8


async def test_what_is_no_record_is_not_passed_over(api: NativeApi) -> None:
    client = api.client()
    header = objects_pb2.PutObjectHeader(bucket="photos", key="log.records/mine")
    await client.PutObject(iter([objects_pb2.PutObjectRequest(header=header, last=True)]))
    assert await refused(client.AppendRecord(record(b"x"))) == (Code.INVALID_ARGUMENT, "InvalidKey")


async def test_the_permissions_are_those_of_the_records(api: NativeApi) -> None:
    api.add_app("WRITER", grants=(Grant("object:write", "photos/log*"),))
    writer, reader = api.client("WRITER"), api.client("READER")
    await writer.AppendRecord(record(b"x"))
    await api.client().AppendRecord(record(b"y", stream="open/log"))
    assert await read(reader, stream="open/log") == [(0, b"y")]
    sealing = messages.SealStreamRequest(bucket="photos", stream="log")
    for call in (
        reader.AppendRecord(record(b"x", stream="open/log")),
        writer.AppendRecord(record(b"x", stream="other")),
        writer.ReadRecords(reading()),
        reader.ReadRecords(reading(offset=99)),
        writer.SealStream(sealing),
    ):
        assert await refused(call) == (Code.PERMISSION_DENIED, "AccessDenied")
    assert len(await read(api.client())) >= 1


async def test_a_forged_end_tells_nothing_of_an_object_that_the_caller_may_not_read(api: NativeApi) -> None:
    api.add_app("WRITER", grants=(Grant("object:*", "photos/log.records/*"),))
    await put(api.client(), "log", b"x")
    writer = api.client("WRITER")
    await put(writer, "log.records/0000000001-000001", b"")
    sealing = writer.SealStream(messages.SealStreamRequest(bucket="photos", stream="log"))
    assert await refused(sealing) == (Code.PERMISSION_DENIED, "AccessDenied")


@pytest.mark.parametrize("older", [None, b"an older object"])
async def test_a_seal_keeps_the_records_of_a_stream_that_lost_its_first_one(
    api: NativeApi, older: bytes | None
) -> None:
    client = api.client()
    if older is not None:
        await put(client, "log", older)
    for data in (b"one", b"two"):
        await client.AppendRecord(record(data))
    await client.DeleteObject(objects_pb2.DeleteObjectRequest(bucket="photos", key="log.records/0000000000-000000"))
    sealing = client.SealStream(messages.SealStreamRequest(bucket="photos", stream="log"))
    assert await refused(sealing) == (Code.INVALID_ARGUMENT, "InvalidArgument")
    assert (3, b"two") in await read(client)


async def test_an_append_that_a_seal_overtakes_is_refused(api: NativeApi, monkeypatch: pytest.MonkeyPatch) -> None:
    """The seal deletes the other writer's record, so the position that the stalled append chose is free again."""
    client = api.client()
    await client.AppendRecord(record(b"one"))
    real_put = api.objects.put

    async def stalled_put(*arguments: Any) -> Any:
        monkeypatch.setattr(api.objects, "put", real_put)
        await client.AppendRecord(record(b"two"))
        await client.SealStream(messages.SealStreamRequest(bucket="photos", stream="log"))
        return await real_put(*arguments)

    monkeypatch.setattr(api.objects, "put", stalled_put)
    assert await refused(client.AppendRecord(record(b"late"))) == SEALED
    assert await keys(client) == ["log", "log.records/0000000006-000002"]


async def test_a_seal_keeps_the_versions_that_its_caller_may_not_destroy(api: NativeApi) -> None:
    bucket = api.directory.buckets["photos"]
    await api.objects.set_versioning(bucket, Versioning.ENABLED)
    api.add_app("WRITER", grants=tuple(Grant(f"object:{verb}", "photos/*") for verb in ("read", "write", "delete")))
    writer = api.client("WRITER")
    for data in (b"one ", b"two"):
        await writer.AppendRecord(record(data))
    for _ in range(2):
        await writer.SealStream(messages.SealStreamRequest(bucket="photos", stream="log"))
        assert await keys(api.client()) == ["log", "log.records/0000000007-000002"]
        assert len((await api.objects.list_versions(bucket)).versions) == 6
