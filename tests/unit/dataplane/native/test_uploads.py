"""`anvil.v1.UploadService` over a real gRPC server."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import grpc
import pytest

from dataplane.native.v1 import objects_pb2
from dataplane.native.v1 import uploads_pb2 as messages
from tests.support.grpc_servers import ServeGrpc
from tests.support.native_api import NativeApi, native_api, refused

Code = grpc.StatusCode


@pytest.fixture
async def api(tmp_path: Path, serve_grpc: ServeGrpc) -> AsyncIterator[NativeApi]:
    async with native_api(tmp_path, serve_grpc) as api:
        yield api


async def begin(api: NativeApi) -> dict[str, str]:
    """What names the upload in later calls."""
    named = {"bucket": "photos", "key": "a"}
    upload = await api.client().CreateUpload(messages.CreateUploadRequest(**named, metadata={"by": "ann"}))
    return {**named, "upload_id": upload.upload_id}


def part(upload: dict[str, str], number: int, data: bytes, **header: Any) -> Any:
    head = messages.UploadPartHeader(**upload, number=number, **header)
    return iter([messages.UploadPartRequest(header=head, data=data, last=True)])


async def test_parts_become_an_object(api: NativeApi) -> None:
    client, upload = api.client(), await begin(api)
    parts = []
    for number, data in ((2, b"second"), (1, b"wrong"), (1, b"first ")):
        sent = await client.UploadPart(part(upload, number, data))
        parts.append(messages.UploadedPart(number=number, etag=sent.etag))
    request = messages.CompleteUploadRequest(**upload, parts=[parts[2], parts[0]], if_absent=True)
    written = await client.CompleteUpload(request)
    assert written.size == 12
    replies = client.GetObject(objects_pb2.GetObjectRequest(bucket="photos", key="a"))
    found = [reply async for reply in replies]
    assert b"".join(reply.data for reply in found) == b"first second"
    assert dict(found[0].object.metadata) == {"by": "ann"}


async def test_refusals(api: NativeApi) -> None:
    client, upload = api.client(), await begin(api)
    wrong = client.UploadPart(part(upload, 1, b"data", sha256=b"\0" * 32))
    assert await refused(wrong) == (Code.INVALID_ARGUMENT, "BadDigest")
    denied = api.client("READER").UploadPart(part(upload, 1, b"data"))
    assert await refused(denied) == (Code.PERMISSION_DENIED, "AccessDenied")
    none = client.CompleteUpload(messages.CompleteUploadRequest(**upload))
    assert await refused(none) == (Code.INVALID_ARGUMENT, "InvalidArgument")
    await client.AbortUpload(messages.AbortUploadRequest(**upload))
    assert await refused(client.UploadPart(part(upload, 1, b"data"))) == (Code.NOT_FOUND, "NoSuchUpload")
