"""Handles PostObject, a browser upload whose form fields carry the credentials, key and policy.

See https://docs.aws.amazon.com/AmazonS3/latest/API/RESTObjectPOST.html.
"""

from __future__ import annotations

import re
import time
from collections.abc import Mapping
from dataclasses import replace
from typing import Final
from urllib.parse import quote, urlsplit

from dataplane.access.actions import OBJECT_WRITE
from dataplane.contracts.buckets import DocumentKind
from dataplane.contracts.objects import WriteKind
from s3gateway.auth.authenticate import Authenticator, form_signature
from s3gateway.auth.form import AUTHENTICATION_FIELDS, missing_field
from s3gateway.auth.payload import UNSIGNED
from s3gateway.auth.post_policy import parse_post_policy
from s3gateway.authorization.condition_values import ExtraValues
from s3gateway.authorization.policy_actions import required_actions
from s3gateway.authorization.stages import ResourceAccess
from s3gateway.body.form import UploadForm, form_boundary
from s3gateway.body.request_body import open_file
from s3gateway.http.client_address import client_scheme
from s3gateway.http.errors import S3Error, invalid_argument
from s3gateway.http.preconditions import write_conditions
from s3gateway.http.response import Headers, Response, xml_response
from s3gateway.operations.bucket_lifecycle import expiration_headers
from s3gateway.operations.call import Call
from s3gateway.operations.new_object import admit_object
from s3gateway.operations.object_headers import write_response_headers
from s3gateway.operations.request_acl import new_attributes
from s3gateway.routing.addressing import check_key
from s3gateway.shapes.multipart import object_location
from s3gateway.shapes.tagging import parse_tagging
from s3gateway.xml.request_documents import parse_request
from s3gateway.xml.writer import XmlWriter

_HEADER_FIELDS: Final = frozenset(
    (
        "cache-control",
        "content-disposition",
        "content-encoding",
        "content-language",
        "content-md5",
        "content-type",
        "expires",
    )
)
_TRIMMED: Final = AUTHENTICATION_FIELDS | {"redirect", "success_action_redirect", "success_action_status"}
"""The fields whose surrounding whitespace is ignored. In other fields, it is part of the key or value."""
_CONTROL: Final = re.compile(r"[\x00-\x08\x0a-\x1f\x7f]")


async def post_object(call: Call) -> Response:
    """Store the form's file. The status is 204 unless `success_action_status` or `success_action_redirect` is set."""
    if call.context.principal is not None or call.context.payload is not UNSIGNED:
        raise S3Error("InvalidRequest", "A form upload is signed by its fields, not by headers or query parameters.")
    form = UploadForm(call.stream, form_boundary(call.request.headers.get(b"content-type", b"")))
    await form.open()
    fields = {name: value.strip() if name in _TRIMMED else value for name, value in form.fields.items()}
    if not fields.get("key"):
        raise missing_field("key")
    key = check_key(fields["key"].replace("${filename}", form.file_name))
    now_seconds = time.time()
    principal = await Authenticator(call.directory, call.settings).authenticate_form(fields, now_seconds)
    if "policy" in fields:
        policy = parse_post_policy(fields["policy"])
        policy.check({**fields, "bucket": call.bucket.name, "key": key}, now_seconds)
        form.bound(policy.min_bytes, policy.max_bytes)
    call.context.principal, call.context.key = principal, key
    call.bind_change_origin()
    call.request.signature = form_signature(fields, now_seconds)
    headers = _headers(fields)
    tags = parse_tagging(parse_request(fields["tagging"].encode())) if fields.get("tagging") else None
    await _authorize(call, headers, tags)

    attributes = await new_attributes(call, headers)
    if tags is not None:
        attributes = replace(attributes, tags=tags)
    attributes = await admit_object(call, headers, attributes, size=None)
    body = open_file(form, headers, call.settings)
    body.memory = call.flight.transfer
    body.expect_object()
    conditions = write_conditions(call.request.headers)
    result = await call.objects.put(call.bucket, key, body, attributes, conditions, kind=WriteKind.FORM)
    encrypts = call.settings.encrypts_at_rest
    reply = write_response_headers(
        result.etag, result.checksum, result.version_id, encrypts=encrypts, seal=attributes.seal
    )
    if DocumentKind.LIFECYCLE in call.bucket.documents:
        reply += await expiration_headers(call, key, result.size, attributes.tags, result.last_modified)
    return _reply(call, fields, result.etag, reply)


async def _authorize(call: Call, headers: Mapping[bytes, bytes], tags: Mapping[str, str] | None) -> None:
    """Authorize the upload by its form fields.

    The request's own x-amz-* headers are ignored, since they do not affect the object.
    """
    request, operation = call.request, call.context.operation
    assert operation is not None, "it was found before its handler"
    others = {name: value for name, value in request.headers.items() if not name.startswith(b"x-amz-")}
    request.headers = {**others, **{name: value for name, value in headers.items() if name.startswith(b"x-amz-")}}
    actions = required_actions(operation, request)
    if tags is not None:
        actions = (*actions, "s3:PutObjectTagging")
    await call.authorization.require(
        ResourceAccess(OBJECT_WRITE, actions, call.bucket, call.context.key, ExtraValues(request_tags=tags))
    )


def _headers(fields: Mapping[str, str]) -> dict[bytes, bytes]:
    """Convert the form fields that describe the object to PutObject headers. Raises InvalidArgument."""
    headers = {}
    for name, value in fields.items():
        if name in AUTHENTICATION_FIELDS or not (name == "acl" or name in _HEADER_FIELDS or name.startswith("x-amz-")):
            continue
        trimmed = value.strip()  # Header values have no surrounding whitespace.
        if _CONTROL.search(name + trimmed):
            raise invalid_argument(name, trimmed, "A field that becomes a header cannot hold control characters.")
        headers[b"x-amz-acl" if name == "acl" else name.encode()] = trimmed.encode()
    return headers


def _reply(call: Call, fields: Mapping[str, str], etag: str, headers: Headers) -> Response:
    bucket, key = call.bucket.name, call.key
    redirect = _redirect(fields.get("success_action_redirect") or fields.get("redirect", ""))
    if redirect:
        query = f"bucket={bucket}&key={quote(key, safe='')}&etag={quote(chr(34) + etag + chr(34))}"
        location = f"{redirect}{'&' if '?' in redirect else '?'}{query}"
        return Response(303, [(b"location", location.encode()), *headers])
    location = object_location(
        client_scheme(call.request),
        call.request.header(b"host") or "",
        bucket,
        key,
        virtual_host=call.context.virtual_host,
    )
    headers.append((b"location", location.encode()))
    match fields.get("success_action_status"):
        case "201":
            xml = XmlWriter("PostResponse", namespace="")
            for name, value in {"Location": location, "Bucket": bucket, "Key": key, "ETag": f'"{etag}"'}.items():
                xml.text(name, value)
            return xml_response(xml.document(), 201, headers)
        case "200":
            return Response(200, headers)
        case _:
            return Response(204, headers)


def _redirect(url: str) -> str:
    """Escape a redirect URL for use in a header. Return "" for an unusable URL, which S3 ignores."""
    try:
        parts = urlsplit(url)
    except ValueError:
        return ""
    if parts.scheme not in ("http", "https") or not parts.netloc or parts.fragment:
        return ""
    return quote(url, safe="%/:=&?~#+!$,;'@()*[]")
