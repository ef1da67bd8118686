"""Serializes the results of ListObjects, ListObjectsV2 and ListObjectVersions.

A page can have 1,000 entries, so each is built from a single string template.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime
from urllib.parse import quote, urlencode

from dataplane.contracts.checksums import Checksum
from dataplane.contracts.objects import ObjectVersion, restore_expiry
from dataplane.contracts.pages import ListedObject, ListedVersion, ObjectPage, VersionPage
from s3gateway.http.headers import (
    content_header_lines,
    iso_date,
    last_modified_text,
    user_metadata_headers,
    version_text,
)
from s3gateway.http.percent import encode_path
from s3gateway.xml.writer import XmlWriter, escape

Encode = Callable[[str], str]

_XML_TEXT = re.compile("[\t\n\r\x20-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]*")
"""Matches text that XML 1.0 can represent."""
_XML_NAME = re.compile(rb"[\w.-]+")

# In these documents, `enforced_owner` is the owner of all objects, or "" if each object has its own.


@dataclass(frozen=True, slots=True)
class ListingRequest:
    """The parameters common to all listings of a bucket."""

    bucket: str
    prefix: str
    delimiter: str
    limit: int
    url_encoded: bool
    restores_at: datetime | None = None
    """The time for which to report each object's restore status, or None if it was not requested."""
    restoring: Collection[ListedObject | ListedVersion] = ()
    """The entries whose restore still waits for a tier."""
    milliseconds: bool = False
    """Whether times have milliseconds, as in MinIO's listings. `mc mirror` compares them to detect changes."""
    metadata: Mapping[ListedObject | ListedVersion, str] | None = None
    """The additional elements of each entry, if `metadata=true` requested them."""

    @property
    def encode(self) -> Encode:
        """The function that encodes keys and prefixes for the response, before XML escaping."""
        return encode_path if self.url_encoded else str


def _owner(name: str, element: str = "Owner") -> str:
    text = escape(name)
    return f"<{element}><ID>{text}</ID><DisplayName>{text}</DisplayName></{element}>"


def _checksum(checksum: Checksum | None) -> str:
    if checksum is None:
        return ""
    return (
        f"<ChecksumAlgorithm>{checksum.algorithm.name}</ChecksumAlgorithm>"
        f"<ChecksumType>{checksum.type.value}</ChecksumType>"
    )


def _restore(item: ListedObject | ListedVersion, request: ListingRequest) -> str:
    until = None if request.restores_at is None else restore_expiry(request.restores_at, item.restored_until)
    if until is None:
        return ""
    if item in request.restoring:
        return "<RestoreStatus><IsRestoreInProgress>true</IsRestoreInProgress></RestoreStatus>"
    return (
        "<RestoreStatus><IsRestoreInProgress>false</IsRestoreInProgress>"
        f"<RestoreExpiryDate>{iso_date(until)}</RestoreExpiryDate></RestoreStatus>"
    )


def metadata_element(version: ObjectVersion) -> str:
    """Serialize each header as an element of that name, as MinIO does. Omit those that XML cannot represent."""
    user_metadata = (
        (b"-".join(map(bytes.capitalize, name.split(b"-"))), value)
        for name, value in user_metadata_headers(version.user_metadata)
    )
    children = "".join(
        f"<{name.decode()}>{escape(value.decode())}</{name.decode()}>"
        for name, value in (*content_header_lines(version.headers), *user_metadata)
        if _XML_NAME.fullmatch(name) and _XML_TEXT.fullmatch(value.decode())
    )
    return f"<UserMetadata>{children}</UserMetadata>"


def tags_element(tags: Mapping[str, str]) -> str:
    return f"<UserTags>{escape(urlencode(tags, quote_via=quote))}</UserTags>" if tags else ""


def _contents(request: ListingRequest, objects: Iterable[ListedObject], *, with_owner: bool, sole_owner: str) -> str:
    encode, metadata = request.encode, request.metadata
    time_text = iso_date if request.milliseconds else last_modified_text
    return "".join(
        f"<Contents><Key>{escape(encode(item.key))}</Key><LastModified>{time_text(item.last_modified)}</LastModified>"
        f"<ETag>&quot;{item.etag}&quot;</ETag>{_checksum(item.checksum)}<Size>{item.size}</Size>"
        f"{_owner(sole_owner or item.owner) if with_owner else ''}"
        f"<StorageClass>{item.storage_class}</StorageClass>{_restore(item, request)}"
        f"{metadata.get(item, '') if metadata else ''}</Contents>"
        for item in objects
    )


def write_prefixes(xml: XmlWriter, prefixes: Iterable[str], encode: Encode) -> None:
    for prefix in prefixes:
        xml.raw(f"<CommonPrefixes><Prefix>{escape(encode(prefix))}</Prefix></CommonPrefixes>")


def _write_frame(xml: XmlWriter, request: ListingRequest, *, truncated: bool) -> None:
    xml.text("MaxKeys", request.limit)
    if request.delimiter:
        xml.text("Delimiter", request.encode(request.delimiter))
    if request.url_encoded:
        xml.text("EncodingType", "url")
    xml.flag("IsTruncated", truncated)


def objects_document_v1(request: ListingRequest, page: ObjectPage, *, marker: str, sole_owner: str) -> bytes:
    """Serialize the result of ListObjects.

    As in S3, NextMarker is included only with a delimiter. Otherwise the last key serves as the marker. The prefix is
    not URL-encoded even if keys are, because SDKs do not decode it, unless XML cannot represent it.
    """
    encode = request.encode
    xml = XmlWriter("ListBucketResult")
    xml.text("Name", request.bucket)
    xml.text("Prefix", request.prefix if _XML_TEXT.fullmatch(request.prefix) else encode(request.prefix))
    xml.text("Marker", encode(marker))
    if page.next_after is not None and request.delimiter:
        xml.text("NextMarker", encode(page.next_after))
    _write_frame(xml, request, truncated=page.next_after is not None)
    xml.raw(_contents(request, page.objects, with_owner=True, sole_owner=sole_owner))
    write_prefixes(xml, page.prefixes, encode)
    return xml.document()


def objects_document_v2(
    request: ListingRequest,
    page: ObjectPage,
    *,
    start_after: str | None,
    token: str | None,
    next_token: str | None,
    with_owner: bool,
    sole_owner: str,
) -> bytes:
    encode = request.encode
    xml = XmlWriter("ListBucketResult")
    xml.text("Name", request.bucket)
    xml.text("Prefix", encode(request.prefix))
    xml.optional("StartAfter", None if start_after is None else encode(start_after))
    xml.optional("ContinuationToken", token)
    xml.optional("NextContinuationToken", next_token)
    xml.text("KeyCount", len(page.objects) + len(page.prefixes))
    _write_frame(xml, request, truncated=next_token is not None)
    xml.raw(_contents(request, page.objects, with_owner=with_owner, sole_owner=sole_owner))
    write_prefixes(xml, page.prefixes, encode)
    return xml.document()


def _version(request: ListingRequest, item: ListedVersion, bucket_owner: str, sole_owner: str) -> str:
    time_text = iso_date if request.milliseconds else last_modified_text
    head = (
        f"<Key>{escape(request.encode(item.key))}</Key><VersionId>{version_text(item.version_id)}</VersionId>"
        f"<IsLatest>{'true' if item.is_current else 'false'}</IsLatest>"
        f"<LastModified>{time_text(item.last_modified)}</LastModified>"
    )
    if item.delete_marker:  # Delete markers do not record their writer.
        return f"<DeleteMarker>{head}{_owner(bucket_owner)}</DeleteMarker>"
    return (
        f"<Version>{head}<ETag>&quot;{item.etag}&quot;</ETag>{_checksum(item.checksum)}<Size>{item.size}</Size>"
        f"<StorageClass>{item.storage_class}</StorageClass>{_restore(item, request)}"
        f"{_owner(sole_owner or item.owner)}{request.metadata.get(item, '') if request.metadata else ''}</Version>"
    )


def versions_document(
    request: ListingRequest,
    page: VersionPage,
    *,
    key_marker: str,
    version_id_marker: str | None,
    bucket_owner: str,
    sole_owner: str,
) -> bytes:
    """Serialize `ListVersionsResult`, with versions and delete markers in one sequence, newest first for each key."""
    encode = request.encode
    xml = XmlWriter("ListVersionsResult")
    xml.text("Name", request.bucket)
    xml.text("Prefix", encode(request.prefix))
    xml.text("KeyMarker", encode(key_marker))
    xml.text("VersionIdMarker", version_id_marker or "")
    if page.next_key is not None:
        xml.text("NextKeyMarker", encode(page.next_key))
        if page.next_version_id is not None:
            xml.text("NextVersionIdMarker", version_text(page.next_version_id))
    _write_frame(xml, request, truncated=page.next_key is not None)
    xml.raw("".join(_version(request, item, bucket_owner, sole_owner) for item in page.versions))
    write_prefixes(xml, page.prefixes, encode)
    return xml.document()
