"""Implements `anvil.v1.UploadService`, the native interface to S3 multipart uploads."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Any, Final

from dataplane.contracts.checksums import ChecksumAlgorithm, ChecksumType
from dataplane.contracts.guards import WriteGuards
from dataplane.contracts.objects import CompletedPart
from dataplane.errors import InvalidArgument, NoSuchKey, NoSuchUpload, PreconditionFailed
from dataplane.native import object_messages as values
from dataplane.native.authentication import CallAuthenticator
from dataplane.native.authorizer import AccessRequest, Authorizer
from dataplane.native.changes import change_number
from dataplane.native.message_body import MessageBody, flow_control_of, read_first_message
from dataplane.native.v1 import objects_pb2, uploads_pb2_grpc
from dataplane.native.v1 import uploads_pb2 as messages
from dataplane.objects.store import ObjectStore

MAX_PARTS: Final = 10_000


class UploadServicer(uploads_pb2_grpc.UploadServiceServicer):
    def __init__(self, callers: CallAuthenticator, authorizer: Authorizer, objects: ObjectStore) -> None:
        self._callers = callers
        self._authorizer = authorizer
        self._objects = objects

    async def CreateUpload(self, request: messages.CreateUploadRequest, context: Any) -> messages.CreateUploadResponse:
        headers = values.headers_of_put(request)
        async with self._authorizer.admit(
            await self._access_request(context, "CreateMultipartUpload", request, headers)
        ) as admitted:
            attributes = await admitted.new_attributes()
            upload = await self._objects.create_upload(
                admitted.bucket, request.key, attributes, ChecksumAlgorithm.CRC64NVME, ChecksumType.FULL_OBJECT
            )
        return messages.CreateUploadResponse(upload_id=upload.upload_id)

    async def UploadPart(
        self, requests: AsyncIterator[messages.UploadPartRequest], context: Any
    ) -> messages.UploadPartResponse:
        caller = await self._callers.caller(context)
        first = await read_first_message(requests)
        header = first.header
        values.require_key(header.key)
        async with self._authorizer.admit(AccessRequest(caller, "UploadPart", header.bucket, header.key)) as admitted:
            upload, seal = await admitted.open_upload(header.upload_id)
            if upload is None:
                raise NoSuchUpload(header.upload_id)
            algorithm = upload.checksum_algorithm or ChecksumAlgorithm.CRC64NVME
            body = MessageBody(first, requests, admitted, kept=algorithm)
            del first  # Its data must not stay in memory for the whole upload.
            body.memory = await admitted.reserve_for_write(body.length, flow_control_of(context))
            part = await self._objects.upload_part(
                admitted.bucket, header.key, header.upload_id, header.number, body, seal
            )
        return messages.UploadPartResponse(etag=part.etag, size=part.size)

    async def CompleteUpload(
        self, request: messages.CompleteUploadRequest, context: Any
    ) -> objects_pb2.PutObjectResponse:
        if not 1 <= len(request.parts) <= MAX_PARTS:
            raise InvalidArgument("parts", len(request.parts), f"an upload has 1 to {MAX_PARTS} of them")
        if request.if_absent and request.if_etag:
            raise InvalidArgument("if_etag", request.if_etag[:100], "what is absent has no ETag")
        etag = values.validate_etag(request.if_etag, "if_etag") if request.if_etag else None
        fence = values.fence_of(request.fence) if request.HasField("fence") else None
        conditions = WriteGuards(if_match=etag, if_none_match=request.if_absent, fence=fence)
        parts = [CompletedPart(part.number, values.validate_etag(part.etag, "parts.etag")) for part in request.parts]
        access = await self._access_request(
            context, "CompleteMultipartUpload", request, values.headers_of_conditions(conditions)
        )
        async with self._authorizer.admit(access) as admitted:
            _, seal = await admitted.open_upload(request.upload_id)
            try:
                result = await self._objects.complete_upload(
                    admitted.bucket, request.key, request.upload_id, parts, conditions, seal=seal
                )
            except NoSuchKey as error:
                raise PreconditionFailed("if_etag") from error
            return values.put_message(result, await change_number(admitted))

    async def AbortUpload(self, request: messages.AbortUploadRequest, context: Any) -> messages.AbortUploadResponse:
        async with self._authorizer.admit(
            await self._access_request(context, "AbortMultipartUpload", request)
        ) as admitted:
            await self._objects.abort_upload(admitted.bucket, request.key, request.upload_id)
        return messages.AbortUploadResponse()

    async def _access_request(
        self, context: Any, operation: str, request: Any, headers: dict[str, str] | None = None
    ) -> AccessRequest:
        values.require_key(request.key)
        caller = await self._callers.caller(context)
        return AccessRequest(caller, operation, request.bucket, request.key, headers=headers or {})
