"""Handles GetBucketCors, PutBucketCors and DeleteBucketCors."""

from __future__ import annotations

from typing import Final

from dataplane.contracts.buckets import DocumentKind
from s3gateway.cors import cors_document, parse_cors
from s3gateway.http.errors import S3Error
from s3gateway.http.response import Response
from s3gateway.operations.settings_call import SettingsCall

_MAX_BYTES: Final = 64 * 1024
_MAX_EXPOSED_BYTES: Final = 4096


async def get_bucket_cors(call: SettingsCall) -> Response:
    """Return the bucket's CORS rules, or 404 if it has none."""
    return await call.document_response(DocumentKind.CORS, "NoSuchCORSConfiguration")


async def put_bucket_cors(call: SettingsCall) -> Response:
    """Replace all CORS rules of the bucket."""
    rules = parse_cors(await call.xml_body(_MAX_BYTES))
    for rule in rules:
        if (size := len(", ".join(rule.exposed))) > _MAX_EXPOSED_BYTES:
            raise S3Error(
                "InvalidRequest",
                f"The ExposeHeader elements of a rule make a header of {size} bytes, which browsers and proxies may "
                f"refuse; at most {_MAX_EXPOSED_BYTES} are allowed.",
            )
    await call.store_document(DocumentKind.CORS, cors_document(rules))
    return Response(200)


async def delete_bucket_cors(call: SettingsCall) -> Response:
    """Delete the bucket's CORS rules and respond with 204."""
    await call.store_document(DocumentKind.CORS, None)
    return Response(204)
