"""The results of listings: a page of objects, versions, uploads or parts, and the start of the next page."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from dataplane.contracts.checksums import Checksum
from dataplane.contracts.objects import PartRecord, UploadRecord


@dataclass(frozen=True, slots=True)
class ListedObject:
    """An object in a listing, without its body or user metadata."""

    key: str
    size: int
    etag: str
    last_modified: datetime
    storage_class: str = "STANDARD"
    owner: str = ""
    checksum: Checksum | None = None
    restored_until: datetime | None = None


@dataclass(frozen=True, slots=True)
class ListedVersion:
    key: str
    version_id: str
    is_current: bool
    delete_marker: bool
    size: int
    etag: str
    last_modified: datetime
    storage_class: str = "STANDARD"
    owner: str = ""
    checksum: Checksum | None = None
    restored_until: datetime | None = None


@dataclass(frozen=True, slots=True)
class ObjectPage:
    """A page of at most `limit` objects and common prefixes in total, in UTF-8 byte order.

    `next_after` is the key or common prefix to pass as `after` for the next page, or None at the end.
    """

    objects: tuple[ListedObject, ...]
    prefixes: tuple[str, ...]
    next_after: str | None


@dataclass(frozen=True, slots=True)
class VersionPage:
    versions: tuple[ListedVersion, ...]
    prefixes: tuple[str, ...]
    next_key: str | None
    next_version_id: str | None
    """The id of the last version listed ("" for null), or None at the end or if `next_key` is a common prefix."""


@dataclass(frozen=True, slots=True)
class UploadPage:
    uploads: tuple[UploadRecord, ...]
    prefixes: tuple[str, ...]
    next_key: str | None
    next_upload_id: str | None


@dataclass(frozen=True, slots=True)
class PartPage:
    parts: tuple[PartRecord, ...]
    next_number: int | None


@dataclass(frozen=True, slots=True)
class UsagePage:
    """Sums over a range of keys. Each key counts for its innermost folder within the requested depth."""

    fields: tuple[str, ...]
    folders: dict[str, tuple[int, ...]]
    """The values of `fields` by folder."""
    next_key: str | None
