"""Multipart uploads for the in-memory native API, with fault injection."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

import grpc

from dataplane.native.v1 import objects_pb2, uploads_pb2, uploads_pb2_grpc

if TYPE_CHECKING:
    from tests.support.doubles.fake_store import FakeStore


def etag_of(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()[:32]


class FakeUploads(uploads_pb2_grpc.UploadServiceServicer):
    """`parts`: of the uploads in progress, by id and number."""

    def __init__(self, store: FakeStore) -> None:
        self.store = store
        self.parts: dict[str, dict[int, bytes]] = {}
        self._begun: dict[str, uploads_pb2.CreateUploadRequest] = {}
        self._completed: dict[str, objects_pb2.PutObjectResponse] = {}

    def CreateUpload(self, request: uploads_pb2.CreateUploadRequest, context: Any) -> uploads_pb2.CreateUploadResponse:
        with self.store.called("CreateUpload", request, context):
            upload_id = f"upload-{len(self._begun)}"
            self._begun[upload_id], self.parts[upload_id] = request, {}
        return uploads_pb2.CreateUploadResponse(upload_id=upload_id)

    def UploadPart(
        self, requests: Iterator[uploads_pb2.UploadPartRequest], context: Any
    ) -> uploads_pb2.UploadPartResponse:
        first = next(requests)
        header = first.header
        with self.store.called("UploadPart", header, context):
            messages = [first, *requests]
            assert messages[-1].last
            data = b"".join(message.data for message in messages)
            assert (header.size, header.sha256) == (len(data), hashlib.sha256(data).digest())
            self._find(header.upload_id, context)[header.number] = data
        return uploads_pb2.UploadPartResponse(etag=etag_of(data), size=len(data))

    def CompleteUpload(self, request: uploads_pb2.CompleteUploadRequest, context: Any) -> objects_pb2.PutObjectResponse:
        with self.store.called("CompleteUpload", request, context):
            if request.upload_id not in self._completed:
                parts = self._find(request.upload_id, context)
                assert [etag_of(parts[part.number]) for part in request.parts] == [part.etag for part in request.parts]
                data = b"".join(parts[part.number] for part in request.parts)
                begun = self._begun[request.upload_id]
                header = objects_pb2.PutObjectHeader(bucket=request.bucket, key=request.key, headers=begun.headers)
                self.store.data[request.key], self.store.headers[request.key] = data, header
                self._completed[request.upload_id] = objects_pb2.PutObjectResponse(etag=etag_of(data), size=len(data))
                del self.parts[request.upload_id]
        return self._completed[request.upload_id]

    def AbortUpload(self, request: uploads_pb2.AbortUploadRequest, context: Any) -> uploads_pb2.AbortUploadResponse:
        with self.store.called("AbortUpload", request, context):
            self.parts.pop(request.upload_id, None)
        return uploads_pb2.AbortUploadResponse()

    def _find(self, upload_id: str, context: Any) -> dict[int, bytes]:
        if upload_id not in self.parts:
            context.set_trailing_metadata((("anvil-error", "NoSuchUpload"),))
            context.abort(grpc.StatusCode.NOT_FOUND, "there is no such upload")
        return self.parts[upload_id]
