"""Handles UploadPartCopy."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Final

from dataplane.contracts.objects import ObjectVersion
from dataplane.ports import Portion
from s3gateway.admission.memory import copy_memory
from s3gateway.http.ranges import as_slice, parse_copy_range
from s3gateway.http.response import Headers, Response, xml_response
from s3gateway.operations.call import Call
from s3gateway.operations.copy_source import MAX_COPY_BYTES, open_copy_source, source_too_large
from s3gateway.operations.keepalive import respond_to_copy
from s3gateway.operations.multipart import parse_part_number
from s3gateway.operations.object_headers import encryption_headers
from s3gateway.operations.object_restore import require_restored_source
from s3gateway.operations.sse import unseal_upload
from s3gateway.shapes.copy_result import copy_document

_RANGE: Final = b"x-amz-copy-source-range"


async def upload_part_copy(call: Call) -> Response:
    """Copy an object or a range of it into a part of an upload, and return a CopyPartResult."""
    query = call.request.query
    number = parse_part_number(query.get("partNumber"))
    upload = await call.objects.upload(call.bucket, call.key, query.get("uploadId"))
    seal = await unseal_upload(call, upload)
    source = await open_copy_source(call, requested_slice(call))
    require_restored_source(call.settings, source.version)
    start, stop = copied_range(call, source.version)
    await call.hold(copy_memory(stop - start, call.settings))

    async def reply_headers() -> Headers:
        return source.headers() + encryption_headers(seal, encrypts=call.settings.encrypts_at_rest)

    async def work() -> Response:
        if (body := source.remote_body(upload.checksum_algorithm)) is not None:
            part = await call.objects.upload_part(call.bucket, call.key, upload, number, body, seal)
        else:
            share = source.bucket.tenant_id == call.bucket.tenant_id
            part = await call.objects.upload_part_copy(
                call.bucket, call.key, upload, number, source.version, start, stop, seal, share=share
            )
        moment = part.last_modified or datetime.now(UTC)
        document = copy_document("CopyPartResult", part.etag, moment, part.checksum, typed=False)
        return xml_response(document, headers=await reply_headers())

    return await respond_to_copy(call, work, reply_headers)


def requested_slice(call: Call) -> Portion | None:
    header = call.request.header(_RANGE)
    return None if header is None else as_slice(header)


def copied_range(call: Call, source: ObjectVersion) -> tuple[int, int]:
    """Return the start and the end of the bytes to copy. Raises `S3Error` if the range is invalid or too large."""
    header = call.request.header(_RANGE)
    start, stop = (0, source.size) if header is None else parse_copy_range(header, source.size)
    if stop - start > MAX_COPY_BYTES:
        raise source_too_large()
    return start, stop
