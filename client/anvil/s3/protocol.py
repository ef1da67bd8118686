"""Builds S3 requests and parses S3 responses, without doing any I/O.

The blocking, asynchronous and in-process clients all use this module. Every `read_*` function except `read_error`
raises `MalformedResponse` if the body is not valid.
"""

from __future__ import annotations

import base64
import hashlib
import json
import re
from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from datetime import UTC, datetime
from typing import Final, NamedTuple
from urllib.parse import quote, unquote_plus
from xml.etree.ElementTree import Element, ParseError

from defusedxml import EntitiesForbidden
from defusedxml.ElementTree import fromstring

from anvil.s3.errors import MalformedResponse
from anvil.s3.request_signing import Credential, signed_headers

UNKNOWN_TIME: Final = datetime.fromtimestamp(0, UTC)
"""The timestamp of a listing entry for which the store sent none."""
ACCEPT_LATE_ERRORS: Final = {"x-anvil-accept-late-errors": "true"}
"""The header with which a copy request promises to check its response with `is_error_document`."""
LINK_HEADER: Final = "x-amz-meta-anvil-link"
"""The header that Anvil adds when it responds to a GET or HEAD of a link with the link's target."""
MAX_COPY_BYTES: Final = 5 << 30
"""The maximum object size that S3 copies in one request."""
CONTENT_HEADERS: Final = frozenset(
    (
        *("cache-control", "content-disposition", "content-encoding", "content-language", "content-type", "expires"),
        "x-amz-website-redirect-location",
    )
)
USAGE_FIELDS: Final = (
    "objects",
    "size",
    "old_versions",
    "old_versions_size",
    "deleted_objects",
    "uploads",
    "uploads_size",
)
_ERROR_DOCUMENT: Final = re.compile(rb"(?:\xef\xbb\xbf)?\s*(?:<[?!][^>]*>\s*){0,8}<(?:\w+:)?Error[\s/>]")
_STATUS_OF_LATE_ERROR: Final = {"InternalError": 500, "ServiceUnavailable": 503, "SlowDown": 503, "NoSuchUpload": 404}
_ESCAPES: Final = str.maketrans({"&": "&amp;", "<": "&lt;", ">": "&gt;", "\t": "&#9;", "\n": "&#10;", "\r": "&#13;"})
"""The replacements for XML text. Parsers would normalize literal line breaks."""


class ErrorResponse(NamedTuple):
    status: int
    """The HTTP status. For an error inside a 200 response, it is derived from the code."""
    code: str
    message: str
    region: str
    argument: str
    """The rejected argument as `name = 'value'`, if the store reported one."""


class ListedObject(NamedTuple):
    key: str
    size: int
    modified: datetime
    etag: str
    storage_class: str


class ObjectPage(NamedTuple):
    objects: tuple[ListedObject, ...]
    folders: tuple[str, ...]
    """The common prefixes in full, each ending with the delimiter."""
    is_truncated: bool
    next_token: str
    root_tag: str


class Version(NamedTuple):
    key: str
    id: str
    is_latest: bool
    is_marker: bool
    modified: datetime
    size: int
    etag: str
    owner: str


class VersionPage(NamedTuple):
    versions: tuple[Version, ...]
    folders: tuple[str, ...]
    is_truncated: bool
    next_key: str
    next_version: str
    root_tag: str
    """The document type. A store without versioning may respond with a `ListBucketResult`."""

    @property
    def markers(self) -> dict[str, str]:
        """The query parameters that request the next page."""
        return {"key-marker": self.next_key, "version-id-marker": self.next_version}


class ListedUpload(NamedTuple):
    key: str
    id: str
    started: datetime


class StoredPart(NamedTuple):
    number: int
    size: int
    etag: str
    crc32: str


class WriteResult(NamedTuple):
    """The response to a copy, or to the start or completion of a multipart upload. Absent fields are empty."""

    key: str
    upload_id: str
    etag: str
    """The ETag as the store sent it, usually in quotes."""
    checksums: Mapping[str, str]
    """The checksums by lowercase algorithm name."""


class DeleteTarget(NamedTuple):
    key: str
    version_id: str = ""
    etag: str = ""
    """The unquoted ETag that the object must have, if the deletion is conditional."""


class DeleteFailure(NamedTuple):
    key: str
    code: str
    message: str


def build_request(
    credential: Credential | None,
    region: str,
    *,
    method: str,
    path: str,
    query: str,
    headers: Mapping[str, str],
    length: int,
) -> tuple[str, Mapping[str, str]]:
    """Return the target and headers of a request with a body of `length` bytes, signed if there is a credential.

    `path` and `query` are already encoded. `headers` must include `host` and `x-amz-content-sha256`.
    """
    if credential is not None:
        now = datetime.now(UTC)
        headers = signed_headers(credential, region, method=method, path=path, query=query, headers=headers, now=now)
    if length or method in ("PUT", "POST"):
        headers = {**headers, "content-length": str(length)}
    return f"{path}?{query}" if query else path, headers


def content_md5(body: bytes) -> dict[str, str]:
    """Return the Content-MD5 header. AWS requires it for most documents, and for objects that get a retention."""
    return {"content-md5": base64.b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode()}


def copy_source_headers(bucket: str, key: str, version: str = "") -> dict[str, str]:
    source = quote(f"/{bucket}/{key}") + (f"?versionId={quote(version, safe='')}" if version else "")
    return {"x-amz-copy-source": source, **ACCEPT_LATE_ERRORS}


def objects_query(
    prefix: str | None, *, delimiter: str = "", limit: int = 0, token: str = "", after: str = ""
) -> dict[str, str]:
    """Return the query for ListObjectsV2. A `prefix` of None is omitted, which a policy can distinguish from ""."""
    position = {"continuation-token": token, "start-after": after}
    return {"list-type": "2", **_listing_query(prefix, delimiter, limit, position)}


def versions_query(
    prefix: str | None, *, delimiter: str = "", limit: int = 0, after: tuple[str, str] = ("", "")
) -> dict[str, str]:
    """Return the query for ListObjectVersions. `after` is a key and a version ID."""
    position = {"key-marker": after[0], "version-id-marker": after[1]} if after[0] else {}
    return {"versions": "", **_listing_query(prefix, delimiter, limit, position)}


def uploads_query(prefix: str, after: tuple[str, str]) -> dict[str, str]:
    """Return the query for ListMultipartUploads. `after` is a key and an upload ID."""
    return {"uploads": "", **_listing_query(prefix, "", 0, {"key-marker": after[0], "upload-id-marker": after[1]})}


def _listing_query(prefix: str | None, delimiter: str, limit: int, position: Mapping[str, str]) -> dict[str, str]:
    # Keys are requested URL-encoded, because XML cannot represent every character.
    optional = {"encoding-type": "url", "delimiter": delimiter, "max-keys": str(limit or ""), **position}
    query = {name: value for name, value in optional.items() if value}
    return query if prefix is None else {**query, "prefix": prefix}


def create_bucket_body(region: str) -> bytes:
    return _element("CreateBucketConfiguration", LocationConstraint=region).encode()


def tagging_body(tags: Iterable[tuple[str, str]]) -> bytes:
    elements = (_element("Tag", Key=key, Value=value) for key, value in tags)
    return _element("Tagging", _element("TagSet", *elements)).encode()


def legal_hold_body(*, on: bool) -> bytes:
    return _element("LegalHold", Status="ON" if on else "OFF").encode()


def timestamp(moment: datetime) -> str:
    """Format a retention date. Ceph accepts only a closing Z, and no offset."""
    return moment.astimezone(UTC).isoformat().replace("+00:00", "Z")


def retention_body(mode: str = "", until: str = "") -> bytes:
    """Return the body of PutObjectRetention. Without arguments, it removes the retention."""
    return _element("Retention", Mode=mode or None, RetainUntilDate=until or None).encode()


def delete_body(targets: Iterable[DeleteTarget]) -> bytes:
    """Return the body of a DeleteObjects request whose response lists only the failures."""
    elements = (
        _element("Object", Key=key, VersionId=version_id or None, ETag=f'"{etag}"' if etag else None)
        for key, version_id, etag in targets
    )
    return _element("Delete", *elements, Quiet="true").encode()


def complete_upload_body(parts: Iterable[tuple[int, str, Mapping[str, str]]]) -> bytes:
    """Return the body of CompleteMultipartUpload, given each part's number, ETag and checksums by algorithm."""
    elements = []
    for number, etag, checksums in parts:
        fields = {f"Checksum{algorithm.upper()}": value for algorithm, value in checksums.items() if value}
        elements.append(_element("Part", PartNumber=str(number), ETag=etag, **fields))
    return _element("CompleteMultipartUpload", *elements).encode()


def _element(tag: str, /, *children: str, **fields: str | None) -> str:
    """Serialize an element with the text `fields` that are not None, followed by the serialized `children`."""
    texts = (f"<{name}>{text.translate(_ESCAPES)}</{name}>" for name, text in fields.items() if text is not None)
    return f"<{tag}>{''.join(texts)}{''.join(children)}</{tag}>"


def read_document(body: bytes) -> Element:
    """Parse untrusted XML and remove its namespaces, which some stores omit. Entity declarations are rejected."""
    body = body.lstrip()  # A store may send whitespace to keep the connection open during a slow operation.
    try:
        root = fromstring(body)
    except EntitiesForbidden as error:
        raise MalformedResponse("the document declares an entity") from error
    except (ParseError, ValueError, LookupError) as error:  # LookupError: an unknown encoding
        raise MalformedResponse(str(error)) from error
    for element in root.iter():
        element.tag = element.tag.rpartition("}")[2]
    return root


class ContentRange(NamedTuple):
    start: int
    stop: int
    size: int | None
    """The length of the whole object, if the store names it."""


def read_content_range(header: str) -> ContentRange | None:
    if (found := re.fullmatch(r"bytes (\d{1,20})-(\d{1,20})/(\d{1,20}|\*)", header.strip(), re.ASCII)) is None:
        return None
    return ContentRange(int(found[1]), int(found[2]) + 1, None if found[3] == "*" else int(found[3]))


def is_truncated_document(body: bytes) -> bool:
    """Return whether a body is only the beginning of an S3 document, as after a lost connection."""
    text = body.strip()
    begins_as_document = b"<?xml".startswith(text[:5]) or re.match(rb"<(\w+Result|Error)[\s>]", text) is not None
    if not begins_as_document or text.endswith(b"Result>"):
        return False
    try:
        read_document(text)
    except MalformedResponse:
        return True
    return False


def is_error_document(body: bytes) -> bool:
    """Return whether a body reports an error. S3 sends the status 200 before a long operation has finished."""
    return _ERROR_DOCUMENT.match(body) is not None


def is_unsupported(status: int, message: str) -> bool:
    """Return whether an error says that the store lacks a feature. Backblaze B2 says so with the status 400."""
    return status == 501 or (status == 400 and re.search("unsupported|not supported", message, re.I) is not None)


def read_error(status: int, body: bytes) -> ErrorResponse:
    """Parse an error response. The text fields are empty for any other body, as after HEAD or from a proxy."""
    try:
        root = read_document(body)
    except MalformedResponse:
        with suppress(ValueError, LookupError, TypeError, RecursionError):  # MinIO's admin API answers in JSON.
            fields = json.loads(body)
            return ErrorResponse(status, str(fields["Code"]), str(fields["Message"]), "", "")
        root = Element("Error")
    code, name = root.findtext("Code", ""), root.findtext("ArgumentName")
    return ErrorResponse(
        status=status if status >= 300 else _STATUS_OF_LATE_ERROR.get(code, 400),
        code=code,
        message=root.findtext("Message", ""),
        region=root.findtext("Region", ""),
        argument=f"{name} = {root.findtext('ArgumentValue')!r}" if name else "",
    )


def read_buckets(body: bytes) -> list[tuple[str, datetime]]:
    """Return the name and creation time of each bucket."""
    root = read_document(body)
    if root.find("Buckets") is None and root.tag != "ListAllMyBucketsResult":  # It would look like an empty store.
        raise MalformedResponse(f"it sent <{root.tag}> instead of a list of buckets")
    return [(item.findtext("Name", ""), _time(item, "CreationDate")) for item in root.iter("Bucket")]


def read_objects(body: bytes) -> ObjectPage:
    root = read_document(body)
    decode = _key_decoder(root)
    objects = tuple(
        ListedObject(
            key=decode(item.findtext("Key", "")),
            size=_number(item, "Size"),
            modified=_time(item, "LastModified"),
            etag=item.findtext("ETag", "").strip('"'),
            storage_class=item.findtext("StorageClass", ""),
        )
        for item in root.iter("Contents")
    )
    token = root.findtext("NextContinuationToken", "")
    return ObjectPage(objects, _folders(root), _is_truncated(root), token, root.tag)


def read_versions(body: bytes) -> VersionPage:
    root = read_document(body)
    decode = _key_decoder(root)
    versions = tuple(
        Version(
            key=decode(item.findtext("Key", "")),
            id=item.findtext("VersionId", ""),
            is_latest=item.findtext("IsLatest") != "false",
            is_marker=item.tag == "DeleteMarker",
            modified=_time(item, "LastModified"),
            size=_number(item, "Size"),
            etag=item.findtext("ETag", "").strip('"'),
            owner=item.findtext("Owner/ID", ""),
        )
        for item in root
        if item.tag in ("Version", "DeleteMarker")
    )
    next_key, next_version = decode(root.findtext("NextKeyMarker", "")), root.findtext("NextVersionIdMarker", "")
    return VersionPage(versions, _folders(root), _is_truncated(root), next_key, next_version, root.tag)


def read_uploads(body: bytes) -> tuple[list[ListedUpload], tuple[str, str] | None]:
    """Return the uploads in a page, and the markers of the next page if there is one."""
    root = read_document(body)
    decode = _key_decoder(root)
    uploads = [
        ListedUpload(decode(item.findtext("Key", "")), item.findtext("UploadId", ""), _time(item, "Initiated"))
        for item in root.iter("Upload")
    ]
    markers = decode(root.findtext("NextKeyMarker", "")), root.findtext("NextUploadIdMarker", "")
    return uploads, markers if _is_truncated(root) else None


def read_usage(body: bytes) -> tuple[list[tuple[str, Counter[str]]], tuple[str, str] | None] | None:
    """Return the sums by folder and the markers of the next page, or None if the body is an ordinary listing."""
    if b"<FolderUsageResult" not in body:
        return None
    root = read_document(body)
    decode = _key_decoder(root)
    folders = [
        (
            decode(item.findtext("Prefix", "")),
            Counter({name: _number(item, name.title().replace("_", "")) for name in USAGE_FIELDS}),
        )
        for item in root.iter("Folder")
    ]
    return folders, (decode(root.findtext("NextKeyMarker", "")), "") if _is_truncated(root) else None


def read_parts(body: bytes) -> tuple[list[StoredPart], str]:
    """Return a page of ListParts and the next part number marker, which is empty on the last page."""
    root = read_document(body)
    parts = [
        StoredPart(
            number=_number(item, "PartNumber"),
            size=_number(item, "Size"),
            etag=item.findtext("ETag", ""),
            crc32=item.findtext("ChecksumCRC32", ""),
        )
        for item in root.iter("Part")
    ]
    return parts, root.findtext("NextPartNumberMarker", "") if _is_truncated(root) else ""


def read_write_result(body: bytes) -> WriteResult:
    root = read_document(body)
    checksums = {
        item.tag.removeprefix("Checksum").lower(): item.text or ""
        for item in root
        if item.tag.startswith("Checksum") and item.tag != "ChecksumType"
    }
    return WriteResult(root.findtext("Key", ""), root.findtext("UploadId", ""), root.findtext("ETag", ""), checksums)


def read_tags(body: bytes) -> dict[str, str]:
    """Parse the response to GetObjectTagging. Ceph sends an empty one after it has lost a multipart upload's tags."""
    root = read_document(body or b"<Tagging/>")
    if not root.tag.endswith("Tagging"):  # A store without tags may send the object.
        raise MalformedResponse(f"it sent <{root.tag}> instead of tags")
    return {tag.findtext("Key", ""): tag.findtext("Value", "") for tag in root.iter("Tag")}


def read_delete_failures(body: bytes) -> list[DeleteFailure]:
    return [
        DeleteFailure(item.findtext("Key", ""), item.findtext("Code", ""), item.findtext("Message", ""))
        for item in read_document(body).iter("Error")
    ]


def read_acl_headers(body: bytes) -> dict[str, str]:
    """Return the `x-amz-grant-*` headers that reproduce an ACL. There are none for an ACL that is private."""
    root = read_document(body)
    grantees: dict[str, list[str]] = {}
    for grant in root.iter("Grant"):
        header = "x-amz-grant-" + grant.findtext("Permission", "").lower().replace("_", "-")
        for grantee in grant.iterfind("Grantee"):
            uri = grantee.findtext("URI")
            grantees.setdefault(header, []).append(f'uri="{uri}"' if uri else f'id="{grantee.findtext("ID", "")}"')
    private = {"x-amz-grant-full-control": [f'id="{owner.findtext("ID", "")}"' for owner in root.iterfind("Owner")]}
    return {} if grantees == private else {header: ", ".join(names) for header, names in grantees.items()}


def _key_decoder(root: Element) -> Callable[[str], str]:
    """Return the function that decodes a listing's keys. Some stores ignore `encoding-type`."""
    return unquote_plus if root.findtext("EncodingType") == "url" else str


def _folders(root: Element) -> tuple[str, ...]:
    decode = _key_decoder(root)
    return tuple(decode(item.findtext("Prefix", "")) for item in root.iter("CommonPrefixes"))


def _is_truncated(root: Element) -> bool:
    return root.findtext("IsTruncated") == "true"


def _number(parent: Element, name: str) -> int:
    try:
        return int(parent.findtext(name) or 0)
    except ValueError as error:
        raise MalformedResponse(f"{name} is not a number") from error


def _time(parent: Element, name: str) -> datetime:
    text = parent.findtext(name)
    try:
        return datetime.fromisoformat(text).astimezone(UTC) if text else UNKNOWN_TIME
    except (ValueError, OverflowError) as error:
        raise MalformedResponse(f"{name} is not a timestamp") from error
