"""Handles GetBucketTagging, PutBucketTagging and DeleteBucketTagging."""

from __future__ import annotations

from dataplane.contracts.buckets import DocumentKind
from s3gateway.http.response import Response
from s3gateway.operations.settings_call import SettingsCall
from s3gateway.shapes.tagging import MAX_BUCKET_TAGS, parse_tagging, tagging_document


async def get_bucket_tagging(call: SettingsCall) -> Response:
    """Return the bucket's tags, or 404 if it has none."""
    return await call.document_response(DocumentKind.TAGGING, "NoSuchTagSet")


async def put_bucket_tagging(call: SettingsCall) -> Response:
    """Replace all tags of the bucket."""
    tags = parse_tagging(await call.xml_body(), limit=MAX_BUCKET_TAGS)
    await call.store_document(DocumentKind.TAGGING, tagging_document(tags) if tags else None)
    return Response(204)


async def delete_bucket_tagging(call: SettingsCall) -> Response:
    """Delete the bucket's tags and respond with 204."""
    await call.store_document(DocumentKind.TAGGING, None)
    return Response(204)
