"""Reports the bucket settings that cannot be changed here. Controllers read them for every bucket."""

from __future__ import annotations

from s3gateway.http.response import Response, xml_response
from s3gateway.operations.call import Call
from s3gateway.shapes.buckets import abac_document, default_storage_class_document


async def get_bucket_abac(call: Call) -> Response:
    """Report that the bucket's tags do not control access to it."""
    return xml_response(abac_document())


async def get_bucket_default_storage_class(call: Call) -> Response:
    """Report that uploads without a storage class get STANDARD."""
    return xml_response(default_storage_class_document())
