"""Handles the website configuration of a bucket. `s3gateway/website/` serves the website."""

from __future__ import annotations

from dataplane.contracts.buckets import DocumentKind
from s3gateway.http.response import Response
from s3gateway.operations.settings_call import SettingsCall
from s3gateway.shapes.website import check_website, parse_website, website_document


async def get_bucket_website(call: SettingsCall) -> Response:
    """Return the bucket's website configuration, or 404 if it has none."""
    return await call.document_response(DocumentKind.WEBSITE, "NoSuchWebsiteConfiguration")


async def put_bucket_website(call: SettingsCall) -> Response:
    """Replace the bucket's website configuration."""
    site = parse_website(await call.xml_body())
    check_website(site)
    await call.store_document(DocumentKind.WEBSITE, website_document(site))
    return Response(200)


async def delete_bucket_website(call: SettingsCall) -> Response:
    """Delete the bucket's website configuration. Responds with 204 even if there was none."""
    await call.store_document(DocumentKind.WEBSITE, None)
    return Response(204)
