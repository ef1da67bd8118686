"""Handles CreateMultipartUpload, UploadPart, CompleteMultipartUpload and AbortMultipartUpload.

An upload uses the requested checksum algorithm or, as in S3, a full-object CRC64NVME. SSE-C uploads have no default
checksum.
"""

from __future__ import annotations

from typing import Final

from dataplane.contracts.buckets import DocumentKind
from dataplane.contracts.checksums import Checksum, ChecksumAlgorithm, ChecksumType
from dataplane.contracts.objects import NULL_VERSION, CompletedPart, ObjectVersion, UploadRecord
from dataplane.errors import EntityTooLarge, InvalidArgument, NoSuchUpload
from dataplane.objects.settings import MAX_OBJECT_BYTES
from s3gateway.body.checksums import (
    CHECKSUM_HEADER_PREFIX,
    DEFAULT_ALGORITHM,
    parse_object_checksum,
    upload_checksum,
)
from s3gateway.body.request_body import open_body
from s3gateway.http.client_address import client_scheme
from s3gateway.http.errors import S3Error, invalid_argument, not_implemented
from s3gateway.http.preconditions import write_conditions
from s3gateway.http.request import header_text
from s3gateway.http.response import Headers, Response, xml_response
from s3gateway.operations.bucket_lifecycle import abort_headers, expiration_headers
from s3gateway.operations.call import Call
from s3gateway.operations.keepalive import respond_with_keepalive
from s3gateway.operations.new_object import new_object
from s3gateway.operations.object_headers import checksum_headers, encryption_headers, written_version_headers
from s3gateway.operations.replicas import replica_checksum, replica_of
from s3gateway.operations.sse import is_sse_c, unseal_upload, unseal_version
from s3gateway.shapes.encryption import CUSTOMER_ALGORITHM
from s3gateway.shapes.multipart import (
    MAX_PART_NUMBER,
    object_location,
    parse_complete,
    upload_completed_document,
    upload_started_document,
)
from s3gateway.xml.request_documents import parse_request

MAX_COMPLETE_BYTES: Final = 4 * 1024 * 1024
"""The maximum size of a completion request. It fits 10,000 indented parts with the longest ETags and checksums."""
MP_OBJECT_SIZE: Final = "x-amz-mp-object-size"
_IF_INITIATED: Final = "x-amz-if-match-initiated-time"
_NO_VALUES: Final = frozenset((b"x-amz-checksum-algorithm", b"x-amz-checksum-type", b"x-amz-checksum-mode"))


async def create_multipart_upload(call: Call) -> Response:
    """Start a multipart upload. The object's attributes are fixed at this point."""
    headers = call.request.headers
    attributes = await new_object(call, headers, size=None)
    requested = upload_checksum(
        call.request.header(b"x-amz-checksum-algorithm") or "", call.request.header(b"x-amz-checksum-type") or ""
    )
    algorithm: ChecksumAlgorithm | None = DEFAULT_ALGORITHM
    kind: ChecksumType | None = ChecksumType.FULL_OBJECT
    if requested is not None:
        algorithm, kind = requested
    elif is_sse_c(attributes.seal):
        # Combining part checksums needs the SSE-C key, which clients without checksum support omit on completion.
        algorithm = kind = None
    upload = await call.objects.create_upload(call.bucket, call.key, attributes, algorithm, kind)
    reply: Headers = encryption_headers(attributes.seal, encrypts=call.settings.encrypts_at_rest, written=True)
    if algorithm is not None and kind is not None and requested is not None:
        reply.append((b"x-amz-checksum-algorithm", algorithm.name.encode()))
        reply.append((b"x-amz-checksum-type", kind.value.encode()))
    if DocumentKind.LIFECYCLE in call.bucket.documents:
        reply += await abort_headers(call, upload)
    return xml_response(upload_started_document(call.bucket.name, upload), headers=reply)


def parse_part_number(value: str) -> int:
    number = int(value) if value.isascii() and value.isdecimal() and len(value) <= 9 else 0
    if not 1 <= number <= MAX_PART_NUMBER:
        raise invalid_argument(
            "partNumber", value, f"Part number must be an integer between 1 and {MAX_PART_NUMBER}, inclusive"
        )
    return number


async def upload_part(call: Call) -> Response:
    """Store a part, replacing any earlier part with the same number."""
    query = call.request.query
    number, upload_id = parse_part_number(query.get("partNumber")), query.get("uploadId")
    body = call.body
    upload = await call.objects.upload(call.bucket, call.key, upload_id)
    seal = await unseal_upload(call, upload)
    if upload.checksum_algorithm is None:
        body.expect_object(default=None)
    else:
        body.expect_object(_stored_algorithm(upload, body.announced))
    part = await call.objects.upload_part(call.bucket, call.key, upload, number, body, seal)
    reply: Headers = [
        (b"etag", b'"%b"' % part.etag.encode()),
        *encryption_headers(seal, encrypts=call.settings.encrypts_at_rest),
    ]
    shown = body.declared_value() or part.checksum
    if shown is not None:
        reply += checksum_headers(shown)[:1]
    return Response(200, reply)


def _stored_algorithm(upload: UploadRecord, sent: ChecksumAlgorithm | None) -> ChecksumAlgorithm:
    """Return the checksum algorithm to store for a part.

    A part needs no checksum unless the upload's checksum is composite. A CRC64NVME upload also accepts parts with any
    other checksum, which is verified while the CRC64NVME is computed alongside it.
    """
    expected = upload.checksum_algorithm or DEFAULT_ALGORITHM
    composite = upload.checksum_type is ChecksumType.COMPOSITE
    if (sent is None and composite) or (sent not in (None, expected) and expected is not DEFAULT_ALGORITHM):
        actual = "null" if sent is None else sent.value
        raise S3Error(
            "InvalidRequest",
            f"Checksum Type mismatch occurred, expected checksum Type: {expected.value}, "
            f"actual checksum Type: {actual}",
        )
    return expected


async def complete_multipart_upload(call: Call) -> Response:
    """Atomically assemble the listed parts into the object. A repeated request returns the same result."""
    headers = call.request.headers
    upload_id = call.request.query.get("uploadId")
    conditions = await replica_of(call, write_conditions(headers))
    object_size = _declared_size(call)
    kind = _declared_type(call)
    declared = _declared_checksum(call, kind)
    body = open_body(call.stream, call.request, call.context.payload, call.settings, checksum_headers=False)
    parts = parse_complete(parse_request(await body.read_all(MAX_COMPLETE_BYTES)))
    try:
        upload = await call.objects.upload(call.bucket, call.key, upload_id)
    except NoSuchUpload:
        # The upload may already be complete. The engine then returns the same result, and otherwise raises
        # NoSuchUpload.
        upload = None
    seal = None
    if upload is not None:
        seal = await unseal_upload(call, upload, needed=False)
        parts = _validate_parts(upload, parts)
        declared = replica_checksum(call) or _validate_checksum(upload, declared, kind)

    async def work() -> Response:
        try:
            result = await call.objects.complete_upload(
                call.bucket,
                call.key,
                upload or upload_id,
                parts,
                conditions,
                checksum=declared,
                object_size=object_size,
                seal=seal,
            )
        except InvalidArgument as error:
            if error.name != MP_OBJECT_SIZE:
                raise
            raise S3Error("InvalidRequest", error.reason) from error
        context = call.context
        location = object_location(
            client_scheme(call.request),
            call.request.header(b"host") or "",
            call.bucket.name,
            call.key,
            virtual_host=context.virtual_host,
        )
        if upload is None:
            version = await _completed_version(call, result.version_id)
            checksum, object_seal = version.checksum, version.seal
        else:
            checksum, object_seal = result.checksum, seal or upload.attributes.seal
        document = upload_completed_document(location, call.bucket.name, call.key, result.etag, checksum)
        reply = written_version_headers(result.version_id)
        if object_seal is None or object_seal.object_key:
            reply += encryption_headers(object_seal, encrypts=call.settings.encrypts_at_rest)
        if upload is not None and DocumentKind.LIFECYCLE in call.bucket.documents:
            tags = upload.attributes.tags
            reply += await expiration_headers(call, call.key, result.size, tags, result.last_modified)
        return xml_response(document, headers=reply)

    return await respond_with_keepalive(call, work)


async def _completed_version(call: Call, version_id: str | None) -> ObjectVersion:
    """Return the version that an earlier completion created, with its object key and checksums decrypted.

    They stay encrypted if the version uses SSE-C and the request lacks the key.
    """
    version = await call.objects.open(call.bucket, call.key, version_id or NULL_VERSION)
    if is_sse_c(version.seal) and CUSTOMER_ALGORITHM not in call.request.headers:
        return version
    return await unseal_version(call, call.bucket, version)


async def abort_multipart_upload(call: Call) -> Response:
    """Abort the upload, free the space of its parts, and respond with 204."""
    if _IF_INITIATED.encode() in call.request.headers:
        raise not_implemented(_IF_INITIATED, "As at AWS, only directory buckets have this condition.")
    await call.objects.abort_upload(call.bucket, call.key, call.request.query.get("uploadId"))
    return Response(204)


def _declared_size(call: Call) -> int | None:
    value = call.request.header(MP_OBJECT_SIZE.encode())
    if value is None:
        return None
    if not (value.isascii() and value.isdecimal() and len(value) <= 18):
        raise S3Error("InvalidRequest", f"Value for x-amz-mp-object-size header is invalid: '{value}'")
    if int(value) > MAX_OBJECT_BYTES:
        raise EntityTooLarge(int(value), MAX_OBJECT_BYTES)
    return int(value)


def _declared_type(call: Call) -> ChecksumType | None:
    value = call.request.header(b"x-amz-checksum-type")
    if value is None:
        return None
    try:
        return ChecksumType(value.upper())
    except ValueError:
        raise S3Error("InvalidRequest", "Value for x-amz-checksum-type header is invalid.") from None


def _declared_checksum(call: Call, kind: ChecksumType | None) -> Checksum | None:
    """Return the checksum declared in the headers, which describes the finished object and not the XML body."""
    prefix = CHECKSUM_HEADER_PREFIX.encode()
    found = [
        (name, value)
        for name, value in call.request.headers.items()
        if name.startswith(prefix) and name not in _NO_VALUES
    ]
    if len(found) > 1:
        raise S3Error(
            "InvalidRequest", "Expecting a single x-amz-checksum- header. Multiple checksum Types are not allowed."
        )
    return parse_object_checksum(found[0][0].decode("latin-1"), header_text(found[0][1]), kind) if found else None


def _validate_parts(upload: UploadRecord, parts: tuple[CompletedPart, ...]) -> tuple[CompletedPart, ...]:
    """Check that the listed part checksums use the upload's algorithm, and return the parts to complete.

    Unlike AWS, Anvil completes a composite upload even if the request omits the part checksums, because they were
    verified and stored when the parts arrived.
    """
    expected = upload.checksum_algorithm or DEFAULT_ALGORITHM
    checked = []
    for part in parts:
        if part.checksum is None or part.checksum.algorithm is expected:
            checked.append(part)
        elif expected is DEFAULT_ALGORITHM:
            # This checksum was verified on upload. Only the part's CRC64NVME is stored.
            checked.append(CompletedPart(part.number, part.etag))
        else:
            raise S3Error(
                "BadDigest",
                f"The {part.checksum.algorithm.value} you specified for part {part.number} did not match what we "
                "received.",
            )
    return tuple(checked)


def _validate_checksum(upload: UploadRecord, declared: Checksum | None, kind: ChecksumType | None) -> Checksum | None:
    if kind is not None and upload.checksum_type is not None and kind is not upload.checksum_type:
        raise S3Error(
            "InvalidRequest",
            f"The upload was created using the {upload.checksum_type.value} checksum mode. The complete request must "
            "use the same checksum mode.",
        )
    if declared is None:
        return None
    expected = upload.checksum_algorithm or DEFAULT_ALGORITHM
    if declared.algorithm is not expected:
        if expected is DEFAULT_ALGORITHM:
            return None
        raise S3Error(
            "BadDigest", f"The {declared.algorithm.value} you specified did not match the calculated checksum."
        )
    return Checksum(declared.algorithm, declared.value, upload.checksum_type or declared.type)
