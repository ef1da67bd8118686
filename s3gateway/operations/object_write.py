"""Handles PutObject, which stores the request body as the current version of a key.

This is a hot path. A small PUT without special headers needs one attribute lookup and one engine call.
"""

from __future__ import annotations

from dataplane.contracts.buckets import DocumentKind
from s3gateway.http.preconditions import write_conditions
from s3gateway.http.response import Response
from s3gateway.operations.bucket_lifecycle import expiration_headers
from s3gateway.operations.call import Call
from s3gateway.operations.extensions.object_extract import EXTRACT, extract_archive, is_extract_request
from s3gateway.operations.new_object import new_object
from s3gateway.operations.object_headers import write_response_headers
from s3gateway.operations.replicas import IMPORT, REPLICA, replica_of


async def put_object(call: Call) -> Response:
    """Store an object and return its ETag, checksum and version ID. Nothing is stored if an integrity check fails."""
    headers = call.request.headers
    if EXTRACT in headers and is_extract_request(headers) and REPLICA not in headers:
        return await extract_archive(call)
    body = call.body
    attributes = await new_object(call, headers, size=body.length)
    conditions = write_conditions(headers)
    if REPLICA in headers or IMPORT in headers:
        conditions = await replica_of(call, conditions)
    body.expect_object()
    result = await call.objects.put(call.bucket, call.key, body, attributes, conditions)
    encrypts = call.settings.encrypts_at_rest
    reply = write_response_headers(
        result.etag, result.checksum, result.version_id, encrypts=encrypts, seal=attributes.seal
    )
    if DocumentKind.LIFECYCLE in call.bucket.documents:
        reply += await expiration_headers(call, call.key, result.size, attributes.tags, result.last_modified)
    return Response(200, reply)
