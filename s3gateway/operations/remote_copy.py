"""Sends the source of a copy to the region that holds its destination.

That region passes the client's request on. This node authenticates it again, and opens the source as for a local copy.
"""

from __future__ import annotations

from s3gateway.authorization.bucket_lookup import look_up_bucket
from s3gateway.http.errors import S3Error
from s3gateway.http.response import Response
from s3gateway.operations.call import Call
from s3gateway.operations.copy_source import open_local_source, require_readable_tags
from s3gateway.operations.multipart_copy import copied_range, requested_slice
from s3gateway.operations.object_copy import copies_tags
from s3gateway.operations.object_restore import require_restored_source
from s3gateway.regions.source_transfer import source_response


async def send_copy_source(call: Call) -> Response:
    """Authorize the source of the CopyObject or UploadPartCopy in `call`, and return it. This writes nothing."""
    context = call.context
    operation = "" if context.operation is None else context.operation.name
    if operation not in ("CopyObject", "UploadPartCopy"):
        raise S3Error("InvalidRequest", f"Another region has asked for the source of {operation!r}, which is no copy.")
    context.bucket = await look_up_bucket(call.directory, context.bucket_name)
    source = await open_local_source(call, requested_slice(call))
    version = source.version
    require_restored_source(call.settings, version)
    start, stop = copied_range(call, version)
    if operation == "CopyObject" and copies_tags(call, source):
        await require_readable_tags(call, source)
    if version.inline is not None:
        return source_response(version, call.objects.inline_bytes(version)[start:stop], stop - start)
    return source_response(version, await call.download(version, start, stop) if start < stop else b"", stop - start)
