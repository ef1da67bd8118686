"""Handles ListObjects, ListObjectsV2 and ListObjectVersions. Keys are listed in UTF-8 byte order."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime
from typing import Final

from dataplane.access.actions import BUCKET_READ
from dataplane.contracts.objects import restore_expiry
from dataplane.contracts.pages import ListedObject, ListedVersion, ObjectPage, VersionPage
from s3gateway.authorization.policies import enforced_owner
from s3gateway.authorization.stages import ResourceAccess
from s3gateway.http.errors import invalid_argument
from s3gateway.http.headers import Header, parse_version_id
from s3gateway.http.minio_clients import is_minio_client
from s3gateway.http.request import QueryParams
from s3gateway.http.response import Response, xml_response
from s3gateway.operations.call import Call
from s3gateway.operations.extensions.folder_usage import USAGE_PARAMETER, folder_usage
from s3gateway.operations.extensions.listed_lifecycle import LIFECYCLE_PARAMETER, listed_lifecycle
from s3gateway.operations.extensions.listed_metadata import listed_metadata
from s3gateway.operations.visible_objects import visible_page
from s3gateway.shapes.listing import (
    ListingRequest,
    objects_document_v1,
    objects_document_v2,
    versions_document,
)
from s3gateway.shapes.listing_tokens import OBJECTS, decode_token, encode_token

MAX_KEYS: Final = 1000
_MAX_INTEGER: Final = 2**31 - 1
_VERSIONING: Final = "x-anvil-versioning"


def parse_limit(query: QueryParams, name: str, argument: str) -> int:
    """Parse a page size such as `max-keys`. Values from 0 to 2147483647 are accepted and capped at 1,000."""
    value = query.get(name)
    if not value:
        return MAX_KEYS
    number = int(value) if value.isascii() and value.isdecimal() and len(value) <= 10 else -1
    if not 0 <= number <= _MAX_INTEGER:
        raise invalid_argument(name, value, f"Argument {argument} must be an integer between 0 and {_MAX_INTEGER}")
    return min(number, MAX_KEYS)


def parse_encoding(query: QueryParams) -> bool:
    """Return whether `encoding-type` requests percent-encoded keys in the response."""
    value = query.get("encoding-type")
    if value and value.lower() != "url":
        raise invalid_argument("encoding-type", value, "Invalid Encoding Method specified in Request")
    return bool(value)


def _listing_request(call: Call) -> ListingRequest:
    query = call.request.query
    optional = call.request.header(b"x-amz-optional-object-attributes") or ""
    return ListingRequest(
        bucket=call.bucket.name,
        prefix=query.get("prefix"),
        delimiter=query.get("delimiter"),
        limit=parse_limit(query, "max-keys", "maxKeys"),
        url_encoded=parse_encoding(query),
        restores_at=datetime.now(UTC) if "RestoreStatus" in optional else None,
        milliseconds=is_minio_client(call.request),
    )


async def _page(call: Call, request: ListingRequest, after: str) -> ObjectPage:
    if request.limit == 0:
        # S3 reports this page as not truncated, so that a client with max-keys=0 does not loop.
        return ObjectPage((), (), None)
    return await visible_page(
        call, prefix=request.prefix, delimiter=request.delimiter, after=after, limit=request.limit
    )


async def _with_restores(
    call: Call, request: ListingRequest, entries: Sequence[ListedObject | ListedVersion]
) -> ListingRequest:
    """Find out which restores are still under way, if the client has asked for their status."""
    if (moment := request.restores_at) is None:
        return request
    restored = [entry for entry in entries if restore_expiry(moment, entry.restored_until)]
    names = [(each.key, each.version_id if isinstance(each, ListedVersion) else None) for each in restored]
    return replace(
        request, restoring={restored[place] for place in await call.objects.remote_among(call.bucket, names)}
    )


async def list_objects(call: Call) -> Response:
    """List objects with version 1 pagination, which uses `marker` and returns NextMarker if there is a delimiter."""
    request = _listing_request(call)
    marker = call.request.query.get("marker")
    page = await _page(call, request, marker)
    request = await _with_restores(call, request, page.objects)
    return xml_response(
        objects_document_v1(request, page, marker=marker, sole_owner=await enforced_owner(call.directory, call.bucket))
    )


async def list_objects_v2(call: Call) -> Response:
    """List objects with opaque continuation tokens. `start-after` applies only to the first page."""
    request = _listing_request(call)
    query = call.request.query
    token, start_after = query.find("continuation-token"), query.find("start-after")
    fetch_owner = query.get("fetch-owner").lower() == "true"
    after = decode_token(OBJECTS, token) if token else start_after or ""
    page = await _page(call, request, after)
    request = await _with_restores(call, request, page.objects)
    if query.get("metadata") == "true":
        request = replace(request, metadata=await listed_metadata(call, page.objects))
    document = objects_document_v2(
        request,
        page,
        start_after=start_after,
        token=token,
        next_token=None if page.next_after is None else encode_token(OBJECTS, page.next_after),
        with_owner=fetch_owner,
        sole_owner=await enforced_owner(call.directory, call.bucket) if fetch_owner else "",
    )
    return xml_response(document)


async def list_object_versions(call: Call) -> Response:
    """List object versions, continuing after the entry that `key-marker` and `version-id-marker` name."""
    if USAGE_PARAMETER in call.request.query:
        return await folder_usage(call, uploads=False)
    if LIFECYCLE_PARAMETER in call.request.query:
        return await listed_lifecycle(call)
    request = _listing_request(call)
    query = call.request.query
    key_marker, version_marker = query.get("key-marker"), query.find("version-id-marker")
    if version_marker and not key_marker:
        raise invalid_argument(
            "version-id-marker", version_marker, "A version-id marker cannot be specified without a key marker."
        )
    page = VersionPage((), (), None, None)
    if request.limit:
        page = await call.objects.list_versions(
            call.bucket,
            prefix=request.prefix,
            delimiter=request.delimiter,
            after_key=key_marker,
            after_version_id=parse_version_id(version_marker) if version_marker else None,
            limit=request.limit,
        )
    request = await _with_restores(call, request, page.versions)
    if query.get("metadata") == "true":
        request = replace(request, metadata=await listed_metadata(call, page.versions))
    document = versions_document(
        request,
        page,
        key_marker=key_marker,
        version_id_marker=version_marker,
        bucket_owner=call.bucket.tenant_name,
        sole_owner=await enforced_owner(call.directory, call.bucket),
    )
    return xml_response(document, headers=await _versioning_headers(call) if _VERSIONING in query else [])


async def _versioning_headers(call: Call) -> list[Header]:
    """Tell the bucket's versioning status to a caller who may list versions, unless a policy denies that.

    Access to objects does not include GetBucketVersioning, but undoing changes is safe only with versioning.
    """
    if call.authorization.denies(ResourceAccess(BUCKET_READ, ("s3:GetBucketVersioning",), call.bucket)):
        return []
    versioning = (await call.objects.bucket_state(call.bucket)).versioning
    return [(_VERSIONING.encode(), versioning.name.capitalize().encode())]
