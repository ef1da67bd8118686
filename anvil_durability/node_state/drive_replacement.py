"""Gives an empty replacement drive the identity of a failed store, so that its shards are rebuilt there.

Blobs are immutable, so it is harmless if the old drive returns later. Replacement is automatic only for an empty file
system at a known mount point. An empty plain directory may be the mount point of an unmounted drive, and writing to it
would fill the wrong disk, so an operator must confirm it with `stores_replace`.
"""

from __future__ import annotations

import json
import logging
import os
from collections.abc import Sequence
from pathlib import Path

from anvil_durability.durable_files import make_private_directory, write_private
from anvil_durability.storage_layout import StorageLayout
from dataplane.shards.store.identity import DirectoryNotEmptyError, NotAStore, read_identity, recreate_store

logger = logging.getLogger("anvil_durability.node_state.drive_replacement")


class DriveReplacementFailed(Exception):
    """The drive cannot replace the store. The message gives the reason and the remedy."""


def record_mounts(paths: Sequence[Path], layout: StorageLayout) -> None:
    """Record which of the given working stores are mount points. Entries for other paths are left unchanged."""
    known = _read_mounts(layout)
    mounts = {str(path) for path in paths if _is_mount(path)}
    # A drive may have been unmounted since it was found working. Its empty mount point must stay on record.
    plain = {path for path in set(map(str, paths)).intersection(known) - mounts if _is_store(Path(path))}
    now = sorted((set(known) | mounts) - plain)
    if now != known:
        write_private(layout.known_mounts, json.dumps(now, indent=1).encode() + b"\n")


def adopt_empty_drive(path: Path, store_id: str, layout: StorageLayout) -> bool:
    """Initialize the empty file system at `path` as the store that was previously mounted there.

    Return False and change nothing if `path` is not empty or not a known mount point. May raise OSError.
    """
    if _is_store(path) or str(path) not in _read_mounts(layout) or not _is_mount(path):
        return False
    return _adopt(path, store_id)


def adopt_empty_volume(path: Path, store_id: str) -> None:
    """Initialize a store again if it is missing from the pod's volume that contains it. May raise OSError."""
    if not _is_store(path) and (_is_mount(path) or _is_mount(path.parent)):
        make_private_directory(path)
        _adopt(path, store_id)


def _adopt(path: Path, store_id: str) -> bool:
    try:
        recreate_store(path, store_id)
    except DirectoryNotEmptyError, NotAStore:
        return False
    logger.warning("Empty drive replaces a store", extra={"path": str(path), "store_id": store_id})
    return True


def replace_drive(path: Path, store_id: str) -> None:
    """Initialize the empty directory `path` as the store `store_id`, unless it already is that store.

    Raise `DriveReplacementFailed` on failure.
    """
    if not path.is_dir():
        raise DriveReplacementFailed(f"{path} is not a directory: mount the new drive there, or make the directory.")
    try:
        recreate_store(path, store_id)
    except DirectoryNotEmptyError as error:
        raise DriveReplacementFailed(f"{error}; only an empty drive can replace a store.") from error
    except NotAStore as error:
        raise DriveReplacementFailed(str(error)) from error
    except OSError as error:
        raise DriveReplacementFailed(f"{path} cannot be initialized as a store: {error.strerror or error}") from error


def _is_store(path: Path) -> bool:
    try:
        read_identity(path)
    except NotAStore:
        return False
    return True


def _is_mount(path: Path) -> bool:
    try:
        return os.path.ismount(path)
    except OSError:
        return False


def _read_mounts(layout: StorageLayout) -> Sequence[str]:
    """Return the recorded mount points. A damaged file counts as empty, which leaves replacement to an operator."""
    try:
        document = json.loads(layout.known_mounts.read_bytes())
    except OSError, ValueError:
        return []
    return sorted(str(path) for path in document) if isinstance(document, list) else []
