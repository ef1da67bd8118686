"""Handles GetObjectTagging, PutObjectTagging and DeleteObjectTagging."""

from __future__ import annotations

from s3gateway.http.response import Response, xml_response
from s3gateway.operations.call import Call
from s3gateway.operations.object_headers import read_version_headers, version_headers
from s3gateway.operations.replicas import has_foreign_tags
from s3gateway.shapes.tagging import parse_tagging, tagging_document


async def get_object_tagging(call: Call) -> Response:
    """Return the tag set of the current or the named version, which may be empty."""
    named = call.version_id
    with call.reject_delete_markers():
        version = await call.find_object()
    return xml_response(tagging_document(version.tags), headers=read_version_headers(version, named=named is not None))


async def put_object_tagging(call: Call) -> Response:
    """Replace all tags of the current or the named version."""
    tags = parse_tagging(await call.xml_body(), is_foreign=await has_foreign_tags(call))
    await call.authorization.with_tags(tags)
    with call.reject_delete_markers():
        version_id = await call.objects.put_tags(call.bucket, call.key, call.version_id, tags)
    return Response(200, version_headers(version_id))


async def delete_object_tagging(call: Call) -> Response:
    """Delete all tags of the current or the named version and respond with 204."""
    with call.reject_delete_markers():
        version_id = await call.objects.delete_tags(call.bucket, call.key, call.version_id)
    return Response(204, version_headers(version_id))
