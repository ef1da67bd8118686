"""Parses S3 XML responses. Keys are requested URL-encoded, because XML cannot represent every character."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from urllib.parse import unquote
from xml.etree.ElementTree import Element

from defusedxml.ElementTree import ParseError, fromstring

_NAMESPACE = "{http://s3.amazonaws.com/doc/2006-03-01/}"


@dataclass(frozen=True, slots=True)
class ListedObject:
    key: str
    size: int
    modified: datetime
    etag: str
    storage_class: str


@dataclass(frozen=True, slots=True)
class Folder:
    folders: tuple[str, ...]
    """The common prefixes in full, each ending with the delimiter."""
    objects: tuple[ListedObject, ...]
    next_token: str
    """The continuation token, which is empty on the last page."""


def read_folder(body: bytes) -> Folder:
    root = fromstring(body)
    objects = tuple(
        ListedObject(
            key=_name(item, "Key"),
            size=int(_text(item, "Size") or 0),
            modified=datetime.fromisoformat(_text(item, "LastModified")),
            etag=_text(item, "ETag").strip('"'),
            storage_class=_text(item, "StorageClass"),
        )
        for item in _all(root, "Contents")
    )
    folders = tuple(_name(item, "Prefix") for item in _all(root, "CommonPrefixes"))
    return Folder(folders, objects, _text(root, "NextContinuationToken"))


def read_error(body: bytes) -> tuple[str, str]:
    """Return the code and message of an error document, or two empty strings if there is none, as for HEAD."""
    try:
        root = fromstring(body)
    except ParseError:
        return "", ""
    return root.findtext("Code") or "", root.findtext("Message") or ""


def _all(parent: Element, name: str) -> Iterator[Element]:
    return parent.iterfind(_NAMESPACE + name)


def _text(parent: Element, name: str) -> str:
    return parent.findtext(_NAMESPACE + name) or ""


def _name(parent: Element, name: str) -> str:
    return unquote(_text(parent, name))


def read_upload_id(body: bytes) -> str:
    return _text(fromstring(body), "UploadId")


def read_parts(body: bytes) -> tuple[dict[int, str], int]:
    """Parse a ListParts page into ETags by part number and the next marker, which is 0 on the last page."""
    root = fromstring(body)
    parts = {int(_text(part, "PartNumber")): _text(part, "ETag") for part in _all(root, "Part")}
    return parts, int(_text(root, "NextPartNumberMarker")) if _text(root, "IsTruncated") == "true" else 0


@dataclass(frozen=True, slots=True)
class Version:
    key: str
    id: str
    is_latest: bool
    is_marker: bool
    """Whether this is a delete marker, which hides the object if it is the latest version."""
    modified: datetime
    size: int


@dataclass(frozen=True, slots=True)
class VersionPage:
    versions: tuple[Version, ...]
    folders: tuple[str, ...]
    next_key: str
    """The key marker for the next page, which is empty on the last page."""
    next_version: str


def read_versions(body: bytes) -> VersionPage:
    root = fromstring(body)
    versions = tuple(
        Version(
            key=_name(item, "Key"),
            id=_text(item, "VersionId"),
            is_latest=_text(item, "IsLatest") == "true",
            is_marker=item.tag == f"{_NAMESPACE}DeleteMarker",
            modified=datetime.fromisoformat(_text(item, "LastModified")),
            size=int(_text(item, "Size") or 0),
        )
        for item in root
        if item.tag in (f"{_NAMESPACE}Version", f"{_NAMESPACE}DeleteMarker")
    )
    folders = tuple(_name(item, "Prefix") for item in _all(root, "CommonPrefixes"))
    return VersionPage(versions, folders, _name(root, "NextKeyMarker"), _text(root, "NextVersionIdMarker"))


def read_tags(body: bytes) -> dict[str, str]:
    tags = fromstring(body).iter(f"{_NAMESPACE}Tag")
    return {_text(tag, "Key"): _text(tag, "Value") for tag in tags}


def read_acl_headers(body: bytes) -> dict[str, str]:
    """Return the `x-amz-grant-*` headers that reproduce an ACL. There are none for an ACL that is private."""
    root = fromstring(body)
    grantees: dict[str, list[str]] = {}
    for grant in root.iter(f"{_NAMESPACE}Grant"):
        header = "x-amz-grant-" + _text(grant, "Permission").lower().replace("_", "-")
        for grantee in _all(grant, "Grantee"):
            uri = _text(grantee, "URI")
            grantees.setdefault(header, []).append(f'uri="{uri}"' if uri else f'id="{_text(grantee, "ID")}"')
    private = {"x-amz-grant-full-control": [f'id="{_text(owner, "ID")}"' for owner in _all(root, "Owner")]}
    return {} if grantees == private else {header: ", ".join(names) for header, names in grantees.items()}


def read_delete_errors(body: bytes) -> list[str]:
    return [f"{_text(error, 'Key')}: {_text(error, 'Message')}" for error in _all(fromstring(body), "Error")]
