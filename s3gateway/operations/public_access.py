"""Handles PutPublicAccessBlock, GetPublicAccessBlock and DeletePublicAccessBlock."""

from __future__ import annotations

from dataplane.contracts.buckets import DocumentKind
from s3gateway.http.response import Response
from s3gateway.operations.settings_call import SettingsCall
from s3gateway.shapes.public_access import parse_public_access, public_access_document


async def put_public_access_block(call: SettingsCall) -> Response:
    """Replace the bucket's public access block, which `dataplane.access` enforces."""
    block = parse_public_access(await call.xml_body())
    await call.store_document(DocumentKind.PUBLIC_ACCESS_BLOCK, public_access_document(block))
    return Response(200)


async def get_public_access_block(call: SettingsCall) -> Response:
    """Return the four settings of the bucket's public access block, or 404 if it has none."""
    return await call.document_response(DocumentKind.PUBLIC_ACCESS_BLOCK, "NoSuchPublicAccessBlockConfiguration")


async def delete_public_access_block(call: SettingsCall) -> Response:
    """Delete the bucket's public access block. Responds with 204 even if there was none."""
    await call.store_document(DocumentKind.PUBLIC_ACCESS_BLOCK, None)
    return Response(204)
