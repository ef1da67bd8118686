"""Chooses the file of each exported version. The choice depends only on the source, so that an export can resume."""

from __future__ import annotations

import hashlib
import re
from typing import Final

from dataplane.contracts.pages import ListedVersion

METADATA_SUFFIX: Final = ".anvil.json"
RENAMED: Final = "_renamed"
VERSIONS: Final = "_versions"
PERSONALDB: Final = "_personaldb"
ICEBERG: Final = "_iceberg"
VECTORS: Final = "_vectors"
"""Like the folders above, this cannot be the name of a bucket."""
_MAX_NAME_BYTES: Final = 255
_UNSAFE: Final = re.compile(r"[^A-Za-z0-9_.-]+")
_VERSION_FILE: Final = re.compile(r"/[0-9]{8}T[0-9]{6}\.[0-9]{6}Z-", re.IGNORECASE)
_KEPT_CHARACTERS: Final = 100


def natural_name(bucket: str, version: ListedVersion) -> str:
    """Return the path that mirrors the key, which may be invalid. That of a folder ends in a slash."""
    if version.is_current and not version.delete_marker:
        return f"{bucket}/{version.key}"
    name = f"{version.last_modified:%Y%m%dT%H%M%S.%fZ}-{_UNSAFE.sub('_', version.version_id) or 'null'}"
    return f"{VERSIONS}/{bucket}/{version.key.removesuffix('/')}/{name}{'.deleted' if version.delete_marker else ''}"


def is_usable(name: str, version: ListedVersion) -> bool:
    """Return False for a folder with content, and for a name that could collide with a metadata or version file."""
    if name.startswith(VERSIONS) and _VERSION_FILE.search(version.key):
        return False
    return not (name.endswith("/") and version.size) and f"{METADATA_SUFFIX}/" not in f"{name.lower()}/"


def has_room_for_metadata(name: str) -> bool:
    return len(metadata_name(name).rpartition("/")[2].encode()) <= _MAX_NAME_BYTES


def substitute_name(bucket: str, version: ListedVersion) -> str:
    """Return a path that every file system accepts, and that no other version gets. It keeps the end of the key."""
    return f"{RENAMED}/{bucket}/{_hashed_name(version.key, version.version_id)}"


def content_names(top: str, name: str, suffix: str) -> list[str]:
    """Return the paths for something that is not an object, best first. No other name gets either of them."""
    hashed = f"{top}/{RENAMED}/{_hashed_name(name, '')}{suffix}"
    may_collide = f"{suffix}/" in name.lower() or name.lower().startswith(RENAMED)
    return [hashed] if may_collide else [f"{top}/{name}{suffix}", hashed]


def _hashed_name(key: str, version_id: str) -> str:
    digest = hashlib.sha256(f"{key}\0{version_id}".encode()).hexdigest()[:24]
    return f"{digest}-{_UNSAFE.sub('_', key)[-_KEPT_CHARACTERS:].rstrip('.')}"


def metadata_name(name: str) -> str:
    return name + METADATA_SUFFIX
