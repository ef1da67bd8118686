"""Another tenant gets nothing of a bucket by any call of the native API, and changes nothing.

The requests are made from the protocol: a call that is new in it is asked here from its first day.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any, Final

import grpc
import pytest
from google.protobuf.message_factory import GetMessageClass

import dataplane.native.v1
from dataplane.native.v1 import leases_pb2, objects_pb2, search_pb2, streams_pb2, uploads_pb2
from tests.support.grpc_servers import ServeGrpc
from tests.support.native_api import NativeApi, native_api
from tests.support.native_requests import FILES, METHODS, request_of

ELSEWHERE: Final = {"auth"}
"""Protocols that name no bucket."""
REFUSED: Final = ("PERMISSION_DENIED", "AccessDenied")
BY_DESIGN: Final = {
    "BucketService.CreateBucket": ("ALREADY_EXISTS", "BucketAlreadyExists"),  # names are the same for all tenants
    "BucketService.ListBuckets": ("OK", ""),  # his own
    "SearchService.ListIndexes": ("OK", ""),  # likewise
}


def test_every_protocol_is_asked() -> None:
    folder = Path(str(dataplane.native.v1.__file__)).parent
    asked = {Path(file.DESCRIPTOR.name).stem for file in FILES}
    assert {path.stem for path in folder.glob("*.proto")} - ELSEWHERE == asked


async def outcome(api: NativeApi, app: str, name: str, upload_id: str) -> tuple[str, str]:
    """Status and reason of the call."""
    method: Any = METHODS[name]
    kind = "_".join("stream" if many else "unary" for many in (method.client_streaming, method.server_streaming))
    path = f"/{method.containing_service.full_name}/{method.name}"
    decode = GetMessageClass(method.output_type).FromString
    begin = getattr(api.channel, kind)(path, lambda message: message.SerializeToString(), decode)
    request: Any = request_of(method, upload_id)
    if method.client_streaming:
        request = iter([request])
    call = begin(request, metadata=(("authorization", f"Bearer {app}:secret"),), timeout=30)
    try:
        if method.server_streaming:
            first = await call.read()
            call.cancel()
            if "failure" in first.DESCRIPTOR.fields_by_name and first.failure.reason:  # of one key among many
                assert not first.data
                return REFUSED[0], first.failure.reason
        else:
            await call
    except grpc.aio.AioRpcError as error:
        trailers: Any = dict(error.trailing_metadata() or ())
        return error.code().name, trailers.get("anvil-error", "")
    return "OK", ""


@pytest.fixture
async def api(tmp_path: Path, serve_grpc: ServeGrpc) -> AsyncIterator[NativeApi]:
    async with native_api(tmp_path, serve_grpc) as api:
        yield api


async def furnish(api: NativeApi) -> str:
    """An object, a lease, a stream, a text index, and an upload in progress, whose id this returns."""
    client = api.client()
    header = objects_pb2.PutObjectHeader(bucket="photos", key="here")
    await client.PutObject(iter([objects_pb2.PutObjectRequest(header=header, data=b"secret", last=True)]))
    await client.AcquireLease(leases_pb2.AcquireLeaseRequest(bucket="photos", name="here", ttl_seconds=30))
    if (api.directory.buckets["photos"].id, "stream") not in api.metadata.versions:
        await client.AppendRecord(streams_pb2.AppendRecordRequest(bucket="photos", stream="stream", data=b"secret"))
    await client.CreateIndex(search_pb2.CreateIndexRequest(bucket="photos"))
    upload = await client.CreateUpload(uploads_pb2.CreateUploadRequest(bucket="photos", key="here"))
    return str(upload.upload_id)


def state(api: NativeApi) -> Iterator[Any]:
    bucket = api.directory.buckets["photos"]
    yield bucket
    yield {name: list(versions) for name, versions in api.metadata.versions.items()}
    yield {upload_id: dict(parts) for upload_id, parts in api.metadata.parts.items()}
    yield dict(api.leases.leases)
    yield dict(api.searches.indexes.there)


async def test_strangers_get_nothing_and_change_nothing(api: NativeApi) -> None:
    upload_id = await furnish(api)
    before = list(state(api))
    answers = {name: await outcome(api, "STRANGER", name, upload_id) for name in METHODS}
    assert answers == {name: BY_DESIGN.get(name, REFUSED) for name in METHODS}
    assert list(state(api)) == before


async def test_the_owner_is_refused_nothing(api: NativeApi) -> None:
    """So that strangers are refused for who they are, and not for what they ask."""
    answers = {}
    for name in METHODS:
        if name != "BucketService.DeleteBucket":
            answers[name] = (await outcome(api, "OWNER", name, await furnish_again(api)))[0]
    wrong = {name for name, status in answers.items() if status in ("PERMISSION_DENIED", "INVALID_ARGUMENT")}
    assert wrong == {
        "LinkService.CreateLink",  # to itself
        "ObjectService.CopyObject",  # onto itself, and without a change
        "UploadService.CompleteUpload",  # its part was never sent
    }


async def furnish_again(api: NativeApi) -> str:
    api.leases.leases.clear()
    return await furnish(api)


async def test_a_listing_has_only_indexes_of_the_caller(api: NativeApi) -> None:
    await furnish(api)
    request = search_pb2.ListIndexesRequest()
    assert [index.bucket for index in (await api.client().ListIndexes(request)).indexes] == ["photos"]
    assert not (await api.client("STRANGER").ListIndexes(request)).indexes
    assert not (await api.client("READER").ListIndexes(request)).indexes  # objects, but not the bucket
