"""Reads and modifies an object's metadata, tags and versions through `BucketClient`."""

from __future__ import annotations

import base64
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from email.utils import parsedate_to_datetime
from http import HTTPStatus
from itertools import takewhile
from typing import Final
from urllib.parse import unquote

from anvil.s3 import protocol
from anvil.s3.protocol import LINK_HEADER, DeleteTarget, Version
from anvil.s3.version_restore import restore_version
from control.object_access.client import BucketClient, GatewayError

METADATA_PREFIX: Final = "x-amz-meta-"
EDITABLE_HEADERS: Final = (
    "content-type",
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
)
"""The standard headers that are returned with downloads and that users can edit along with the metadata."""
_ENCODED: Final = re.compile(r"=\?UTF-8\?B\?([A-Za-z0-9+/=]*)\?=")
CONTROL_CHARACTER: Final = re.compile(r"[\x00-\x1f\x7f]")
MAX_VERSIONS: Final = 100
"""The maximum number of versions shown on an object's page."""
MAX_DELETES: Final = 1_000
"""The maximum number of keys that S3 allows in one DeleteObjects request."""


@dataclass(frozen=True, slots=True)
class ObjectDetails:
    key: str
    size: int
    modified: datetime
    headers: Mapping[str, str] = field(default_factory=dict)

    @property
    def content_type(self) -> str:
        return self.headers.get("content-type", "")

    @property
    def metadata(self) -> dict[str, str]:
        found = {name: value for name, value in self.headers.items() if name.startswith(METADATA_PREFIX)}
        return {name.removeprefix(METADATA_PREFIX): _decode_header(value) for name, value in sorted(found.items())}


def _decode_header(value: str) -> str:
    """Decode an RFC 2047 encoded word such as `=?UTF-8?B?S8O2bG4=?=`, which the gateway sends for non-ASCII values.

    Any other form is the user's own text and is returned unchanged, even if it looks like an encoded word. A value with
    control characters stays encoded, because a form field cannot hold them.
    """
    encoded = _ENCODED.fullmatch(value)
    try:
        text = value if encoded is None else base64.b64decode(encoded[1], validate=True).decode()
    except ValueError:
        return value
    return value if CONTROL_CHARACTER.search(text) else text


def describe(objects: BucketClient, key: str, version: str = "") -> ObjectDetails:
    """Return an object's details from a HEAD request.

    Raises `GatewayError` on failure, including when a delete marker hides the object.
    """
    headers = objects.request("HEAD", key, query=_version_query(version)).headers
    modified = parsedate_to_datetime(headers["last-modified"])
    return ObjectDetails(key, int(headers.get("content-length", 0)), modified, headers)


def versions_of(objects: BucketClient, key: str) -> list[Version]:
    """Return an object's versions, newest first.

    Longer keys with the same prefix sort after it and are filtered out.
    """
    page = objects.list_versions(protocol.versions_query(key, limit=MAX_VERSIONS))
    return [version for version in page.versions if version.key == key]


def tags_of(objects: BucketClient, key: str, version: str = "") -> dict[str, str]:
    return protocol.read_tags(objects.request("GET", key, query=[("tagging", ""), *_version_query(version)]).body)


def set_tags(objects: BucketClient, key: str, tags: Sequence[tuple[str, str]]) -> None:
    send_document(objects, "PUT", key, "tagging", protocol.tagging_body(tags))


def link_target(objects: BucketClient, found: ObjectDetails) -> str | None:
    """Return the target key if the object is a link (an empty object that points to another), and otherwise None.

    HEAD describes the target, so only a listing can distinguish a link from a plain object with the same metadata.
    """
    if LINK_HEADER not in found.headers:
        return None
    version_id = found.headers.get("x-amz-version-id", "null")
    if any(each.id == version_id and each.size for each in versions_if_allowed(objects, found.key)):
        return None
    return unquote(_decode_header(found.headers[LINK_HEADER]).partition("?")[0])


def listed_object(objects: BucketClient, key: str) -> protocol.ListedObject | None:
    listed = objects.list_objects(protocol.objects_query(key, limit=1)).objects
    return next((each for each in listed if each.key == key), None)


def current_etag(objects: BucketClient, key: str) -> str | None:
    """Return the unquoted ETag of an object, or None if it does not exist or the identity may not know.

    A listing is preferred, because a 404 counts as an error in the statistics.
    """
    try:
        listed = listed_object(objects, key)
        return None if listed is None else listed.etag
    except GatewayError as refusal:
        if refusal.status != HTTPStatus.FORBIDDEN:
            raise
    try:
        return objects.request("HEAD", key).headers["etag"].strip('"')
    except GatewayError as refusal:
        if refusal.status in (HTTPStatus.NOT_FOUND, HTTPStatus.FORBIDDEN):
            return None
        raise


def require_no_hidden_loss(objects: BucketClient, key: str) -> None:
    """Raise `GatewayError` if a change would destroy an earlier version. Call it while versioning is suspended.

    Every write and deletion then replaces the version that has no ID, even if that is not the current one.
    """
    after = ("", "")
    while True:
        page = objects.list_versions(protocol.versions_query(key, limit=MAX_VERSIONS, after=after))
        earlier = (each for each in page.versions if each.key == key and not (each.is_latest or each.is_marker))
        if any(each.id == "null" for each in earlier):
            message = (
                f"Versioning is suspended, so this would destroy the earlier version of {key} that was saved without "
                "versioning. Enable versioning in the bucket's settings."
            )
            raise GatewayError(HTTPStatus.CONFLICT, "", message)
        if page.next_key != key:
            return
        after = page.next_key, page.next_version


def hiding_markers(versions: Sequence[Version]) -> list[Version]:
    """Return the delete markers above the newest content, newest first. There are none if no content is left."""
    markers = list(takewhile(lambda version: version.is_marker, versions))
    return markers if len(markers) < len(versions) else []


def undelete(objects: BucketClient, key: str, marker: str) -> None:
    """Remove all delete markers that hide an object, provided that `marker` is still the newest."""
    markers = hiding_markers(versions_of(objects, key))
    if not markers or markers[0].id != marker:
        message = "Nothing was restored, because this object was changed after you opened the page."
        raise GatewayError(HTTPStatus.CONFLICT, "", message)
    delete_versions(objects, key, [each.id for each in markers])


def delete_versions(objects: BucketClient, key: str, versions: Sequence[str]) -> None:
    if refused := delete(objects, [(key, version) for version in versions]):
        raise GatewayError(HTTPStatus.CONFLICT, "", refused[0])


def restore(objects: BucketClient, key: str, version: str) -> None:
    """Restore a version by copying it, with its ACL, to a new current version. A link is restored as a link."""
    is_link = link_target(objects, describe(objects, key, version)) is not None
    restore_version(objects, key, version, is_empty=is_link, conditions={})


def restore_copy(objects: BucketClient, key: str, version: str, days: str) -> None:
    """Ask for a local copy of an archived or tiered version, for the number of days that a user has typed."""
    if not (days.isascii() and days.isdecimal()):
        raise GatewayError(HTTPStatus.BAD_REQUEST, "", "Enter the number of days as a whole number.")
    body = f"<RestoreRequest><Days>{days}</Days></RestoreRequest>".encode()
    send_document(objects, "POST", key, "restore", body, version=version)


def delete(objects: BucketClient, items: Sequence[tuple[str, str]]) -> list[str]:
    """Delete up to `MAX_DELETES` (key, version) pairs, and return the failures as `key: reason`.

    In a versioned bucket, an empty version creates a delete marker.
    """
    body = protocol.delete_body(DeleteTarget(key, version) for key, version in items)
    failures = protocol.read_delete_failures(send_document(objects, "POST", "", "delete", body))
    return [f"{failure.key}: {failure.message}" for failure in failures]


def send_document(
    objects: BucketClient,
    method: str,
    key: str,
    subresource: str,
    body: bytes,
    *,
    version: str = "",
    headers: Mapping[str, str] | None = None,
) -> bytes:
    sent = {**protocol.content_md5(body), **(headers or {})}
    return objects.request(
        method, key, query=[(subresource, ""), *_version_query(version)], headers=sent, body=body
    ).body


def _version_query(version: str) -> list[tuple[str, str]]:
    return [("versionId", version)] if version else []


def tags_if_allowed(objects: BucketClient, key: str, version: str = "") -> dict[str, str] | None:
    """Return the object's tags, or None if the request is rejected."""
    try:
        return tags_of(objects, key, version)
    except GatewayError:
        return None


def versions_if_allowed(objects: BucketClient, key: str) -> list[Version]:
    try:
        return versions_of(objects, key)
    except GatewayError:
        return []
