"""Handles GetObject and HeadObject for a whole version, a range or a part.

This is a hot path. A plain GET of a small object looks up the version, builds eight headers and returns the data, which
the engine has already decrypted and verified.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Final

from dataplane.contracts.buckets import DocumentKind
from dataplane.contracts.checksums import Checksum
from dataplane.contracts.objects import ObjectVersion
from dataplane.errors import NotModified
from dataplane.ports import Portion
from s3gateway.admission.memory import response_memory
from s3gateway.http.errors import S3Error, invalid_argument
from s3gateway.http.headers import Header, etag_header, http_date, parse_http_date, safe_header_value
from s3gateway.http.preconditions import check_read, parse_etags, read_conditions
from s3gateway.http.ranges import as_slice, content_range, parse_range
from s3gateway.http.request import QueryParams, S3Request, header_text
from s3gateway.http.response import Response
from s3gateway.operations.bucket_lifecycle import expiration_headers
from s3gateway.operations.bucket_replication import replication_headers
from s3gateway.operations.call import Call
from s3gateway.operations.copy_source import read_link_target
from s3gateway.operations.links import is_link, linked_version
from s3gateway.operations.object_headers import checksum_headers, object_headers, read_version_headers, restore_headers
from s3gateway.operations.object_restore import require_restored
from s3gateway.operations.sse import unseal_version
from s3gateway.shapes.encryption import CUSTOMER_ALGORITHM, SSE
from s3gateway.shapes.multipart import MAX_PART_NUMBER

_OVERRIDES: Final = {
    "response-content-type": b"content-type",
    "response-content-language": b"content-language",
    "response-expires": b"expires",
    "response-cache-control": b"cache-control",
    "response-content-disposition": b"content-disposition",
    "response-content-encoding": b"content-encoding",
}
UNSTREAMED_BYTES = 64 << 10
"""The size up to which a packed object is sent in one write, like an inline one."""


async def get_object(call: Call) -> Response:
    """Return an object (200) or a range or part of it (206). Other statuses include 304, 404, 405, 412 and 416."""
    return await _respond(call, with_body=True)


async def head_object(call: Call) -> Response:
    """Return the same status and headers as GetObject, without the body."""
    return await _respond(call, with_body=False)


async def _respond(call: Call, *, with_body: bool) -> Response:
    request = call.request
    if SSE in request.headers:
        raise _sse_header_error(request)
    query = request.query if request.raw_query else None
    named = query is not None and "versionId" in query
    part_number = None if query is None else query.find("partNumber")
    version = await _find(call, with_body=with_body, part_number=part_number)
    conditions = read_conditions(request.headers)
    if conditions is not None:
        try:
            check_read(conditions, etag=version.etag, last_modified=version.last_modified, now=datetime.now(UTC))
        except NotModified:
            return _not_modified(version, named=named)
    headers = object_headers(version, encrypts=call.settings.encrypts_at_rest, named=named)
    if version.restored_until is not None:
        headers += restore_headers(version, datetime.now(UTC), is_remote=await call.objects.is_remote(version))
    if not named and DocumentKind.LIFECYCLE in call.bucket.documents:
        headers += await expiration_headers(call, version.key, version.size, version.tags, version.last_modified)
    if version.replication or DocumentKind.REPLICATION in call.bucket.documents:
        headers += await replication_headers(call, version)
    start, stop, status = 0, version.size, 200
    checksum = version.checksum
    range_header = request.headers.get(b"range")
    if range_header is not None or part_number is not None:
        interval: tuple[int, int] | None
        if part_number is not None:
            if range_header is not None:
                raise S3Error("InvalidRequest", "Cannot specify both Range header and partNumber query parameter")
            interval, checksum = _part(version, _parse_part_number(part_number), headers)
        else:
            interval = _range(version, header_text(range_header or b""), request.headers.get(b"if-range"))
            if interval is not None:
                checksum = None
        if interval is not None and version.size:
            start, stop = interval
            status = 206
            headers.append((b"content-range", content_range(start, stop, version.size)))
    if checksum is not None and _checksum_requested(request):
        headers += checksum_headers(checksum)
    if query is not None:
        headers = _override(call, query, headers)
    if not with_body:
        return Response(status, headers, b"", stop - start)
    if version.inline is not None:
        data = call.objects.inline_bytes(version)
        return Response(status, headers, data if status == 200 else data[start:stop])
    if start == stop:
        return Response(status, headers)
    if version.packed is not None and version.size <= UNSTREAMED_BYTES:
        await call.flight.reserve_transfer(response_memory(version, stop - start, call.settings), is_upload=False)
        return Response(status, headers, b"".join([piece async for piece in call.objects.read(version, start, stop)]))
    return Response(status, headers, await call.download(version, start, stop), stop - start)


async def _find(call: Call, *, with_body: bool, part_number: str | None) -> ObjectVersion:
    """Look up and authorize the version to read, following a link. Its content is loaded only if needed."""
    headers = call.request.headers
    reads = with_body or _checksum_requested(call.request)
    # An encrypted checksum may have to be computed from the part checksums.
    needs_content = with_body or part_number is not None or (reads and CUSTOMER_ALGORITHM in headers)
    wanted = _requested_portion(headers, part_number) if with_body or part_number is not None else None
    version = await call.find_object(with_content=needs_content, wanted=wanted)
    link = version if version.user_metadata and is_link(version) else None
    if link is not None:
        version = await read_link_target(call, call.bucket, link, with_content=needs_content, wanted=wanted)
    if version.seal is not None or CUSTOMER_ALGORITHM in headers:
        version = await unseal_version(call, call.bucket, version, reads=reads)
    if with_body:
        require_restored(call.settings, version)
    return version if link is None else linked_version(link, version)


def _requested_portion(headers: Mapping[bytes, bytes], part_number: str | None) -> Portion | None:
    """Return the part or range to load, or None if the whole object may be needed.

    Malformed values are rejected later, after authorization.
    """
    if part_number is not None:
        return _as_number(part_number)
    range_header = headers.get(b"range")
    return None if range_header is None or b"if-range" in headers else as_slice(header_text(range_header))


def _checksum_requested(request: S3Request) -> bool:
    return request.headers.get(b"x-amz-checksum-mode", b"").strip().upper() == b"ENABLED"


def _sse_header_error(request: S3Request) -> S3Error:
    """Build the error for an x-amz-server-side-encryption header on a read. It is valid only on writes."""
    name = SSE.decode()
    return invalid_argument(name, request.header(SSE) or "", f"{name} header is not supported for this operation.")


def _not_modified(version: ObjectVersion, *, named: bool) -> Response:
    headers: list[Header] = [
        (b"etag", etag_header(version.etag)),
        (b"last-modified", http_date(version.last_modified)),
    ]
    if version.headers.cache_control:
        headers.append((b"cache-control", safe_header_value(version.headers.cache_control)))
    if version.headers.expires:
        headers.append((b"expires", safe_header_value(version.headers.expires)))
    return Response(304, headers + read_version_headers(version, named=named))


def _as_number(value: str) -> int:
    return int(value) if value.isascii() and value.isdecimal() and len(value) <= 6 else 0


def _parse_part_number(value: str) -> int:
    number = _as_number(value)
    if not 1 <= number <= MAX_PART_NUMBER:
        raise invalid_argument(
            "partNumber", value, f"Part number must be an integer between 1 and {MAX_PART_NUMBER}, inclusive"
        )
    return number


def _part(version: ObjectVersion, number: int, headers: list[Header]) -> tuple[tuple[int, int], Checksum | None]:
    """Return the byte interval and checksum of part `number`, for which `version` must have been loaded.

    An object that was not uploaded in parts counts as part 1.
    """
    count = version.part_count or 1
    if number > count:
        raise S3Error("InvalidPartNumber", fields={"ActualPartCount": str(count), "PartNumberRequested": str(number)})
    if not version.part_count:
        return (0, version.size), version.checksum
    headers.append((b"x-amz-mp-parts-count", b"%d" % count))
    if not version.parts:
        return (0, version.size), version.checksum
    [part] = version.parts
    checksum = part.checksum
    if checksum is not None and version.checksum is not None:
        checksum = Checksum(checksum.algorithm, checksum.value, version.checksum.type)
    return (version.parts_start, version.parts_start + part.size), checksum


def _range(version: ObjectVersion, header: str, if_range: bytes | None) -> tuple[int, int] | None:
    if if_range is not None and not _same_representation(version, header_text(if_range)):
        return None
    return parse_range(header, version.size)


def _same_representation(version: ObjectVersion, validator: str) -> bool:
    """Return whether an If-Range validator matches, so that a download can resume (RFC 9110, section 13.1.5)."""
    moment = None if validator.startswith(('"', "W/")) else parse_http_date(validator)
    if moment is not None:
        return version.last_modified.replace(microsecond=0) == moment
    return not validator.startswith("W/") and parse_etags(validator) == (version.etag,)


def _override(call: Call, query: QueryParams, headers: list[Header]) -> list[Header]:
    """Apply the response-* query parameters to the response headers. Anonymous requests may not use them."""
    overrides = {_OVERRIDES[name]: safe_header_value(value) for name, value in query.pairs if name in _OVERRIDES}
    if not overrides:
        return headers
    if call.context.principal is None:
        raise S3Error("InvalidRequest", "Request specific response headers cannot be used for anonymous GET requests.")
    return [line for line in headers if line[0] not in overrides] + list(overrides.items())
