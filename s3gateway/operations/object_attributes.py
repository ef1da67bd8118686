"""Handles GetObjectAttributes, which returns a version's attributes without its data."""

from __future__ import annotations

from s3gateway.http.errors import invalid_argument
from s3gateway.http.headers import http_date
from s3gateway.http.response import Response, xml_response
from s3gateway.operations.call import Call
from s3gateway.operations.object_headers import read_version_headers
from s3gateway.operations.object_list import MAX_KEYS
from s3gateway.operations.sse import unseal_version
from s3gateway.shapes.attributes import PartWindow, attributes_document, parse_attribute_names


async def get_object_attributes(call: Call) -> Response:
    """Return the requested attributes of a version: ETag, checksum, parts, storage class or size."""
    request = call.request
    wanted = parse_attribute_names(request.header(b"x-amz-object-attributes"))
    window = PartWindow(
        after=_number(call, b"x-amz-part-number-marker", 0),
        limit=min(_number(call, b"x-amz-max-parts", MAX_KEYS), MAX_KEYS),
    )
    named = call.version_id
    version = await call.find_object(with_content=True)
    version = await unseal_version(call, call.bucket, version)
    headers = [
        (b"last-modified", http_date(version.last_modified)),
        *read_version_headers(version, named=named is not None),
    ]
    return xml_response(attributes_document(version, wanted, window), headers=headers)


def _number(call: Call, name: bytes, default: int) -> int:
    value = call.request.header(name)
    if value is None:
        return default
    if not (value.isascii() and value.isdecimal() and len(value) <= 9):
        raise invalid_argument(name.decode(), value, "must be an integer of at least 0")
    return int(value)
