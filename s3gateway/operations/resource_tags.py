"""Handles the S3 Control operations that add and remove individual bucket tags. See also `bucket_tagging`."""

from __future__ import annotations

from collections.abc import Callable

from dataplane.contracts.buckets import DocumentKind
from s3gateway.http.response import Response, xml_response
from s3gateway.operations.call import Call
from s3gateway.s3_control import NAMESPACE
from s3gateway.shapes.tagging import (
    MAX_BUCKET_TAGS,
    parse_tag_set,
    parse_tagging,
    tagging_document,
    validate_tags,
    write_tags,
)
from s3gateway.xml.reader import parse
from s3gateway.xml.writer import XmlWriter


async def list_tags_for_resource(call: Call) -> Response:
    """Return the bucket's tags, or an empty list if it has none."""
    xml = XmlWriter("ListTagsForResourceResult", NAMESPACE)
    write_tags(xml, "Tags", _read(await call.directory.read_document(call.bucket, DocumentKind.TAGGING)))
    return xml_response(xml.document())


async def tag_resource(call: Call) -> Response:
    """Add or update tags, preserving those with other keys, and respond with 204."""
    root = await call.xml_body()
    tags = root.child("Tags")
    root.require_name("TagResourceRequest")
    if tags is None:
        raise root.malformed("needs <Tags>")
    added = parse_tag_set(tags, MAX_BUCKET_TAGS)
    return await _change(call, lambda present: validate_tags({**present, **added}.items(), MAX_BUCKET_TAGS))


async def untag_resource(call: Call) -> Response:
    """Remove the named tags and respond with 204. Unknown keys are ignored."""
    removed = {value for name, value in call.request.query.pairs if name == "tagKeys"}
    return await _change(call, lambda present: {key: value for key, value in present.items() if key not in removed})


async def _change(call: Call, change: Callable[[dict[str, str]], dict[str, str]]) -> Response:
    def new_text(text: str | None) -> str | None:
        tags = change(_read(text))
        return tagging_document(tags).decode() if tags else None

    await call.directory.change_document(call.bucket, DocumentKind.TAGGING, new_text, actor=call.actor)
    return Response(204)


def _read(text: str | None) -> dict[str, str]:
    return {} if text is None else parse_tagging(parse(text.encode()), MAX_BUCKET_TAGS)
