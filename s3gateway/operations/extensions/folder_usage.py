"""Responds to a listing of versions or uploads that has `x-anvil-usage=DEPTH` with sums by folder.

The request is authorized as the recursive listing that it summarizes.
"""

from __future__ import annotations

from typing import Final
from urllib.parse import quote

from s3gateway.http.errors import invalid_argument
from s3gateway.http.response import Response, xml_response
from s3gateway.operations.call import Call
from s3gateway.xml.writer import XmlWriter

USAGE_PARAMETER: Final = "x-anvil-usage"


async def folder_usage(call: Call, *, uploads: bool) -> Response:
    query = call.request.query
    depth = query.get(USAGE_PARAMETER)
    if not (depth.isascii() and depth.isdecimal() and len(depth) <= 3):
        raise invalid_argument(USAGE_PARAMETER, depth, "The folder depth must be an integer from 0 to 999.")
    # A policy can use the first three to limit a listing. Sums cover whole keys, so they cannot start within one.
    for name in ("delimiter", "max-keys", "max-uploads", "version-id-marker", "upload-id-marker"):
        if query.get(name):
            raise invalid_argument(name, query.get(name), f"This parameter cannot be combined with {USAGE_PARAMETER}.")
    page = await call.objects.folder_usage(
        call.bucket, prefix=query.get("prefix"), depth=int(depth), after=query.get("key-marker"), uploads=uploads
    )
    xml = XmlWriter("FolderUsageResult")
    xml.text("EncodingType", "url")
    xml.flag("IsTruncated", page.next_key is not None)
    xml.optional("NextKeyMarker", page.next_key and quote(page.next_key))
    for prefix, sums in sorted(page.folders.items()):
        xml.open("Folder")
        xml.text("Prefix", quote(prefix))
        for name, value in zip(page.fields, sums, strict=True):
            xml.text(name, value)
        xml.close("Folder")
    return xml_response(xml.document())
