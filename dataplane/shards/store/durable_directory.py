"""Creates directories that survive a power loss, one level at a time and with a sync of each parent."""

from __future__ import annotations

import contextlib
import errno
import os
import time
from pathlib import Path

from dataplane.shards.store.file_systems import is_fuse

LEFTOVER_SECONDS = 3600.0
"""The age from which a temporary file is assumed to be abandoned."""

_UNSYNCABLE_ERRNOS = frozenset((errno.EACCES, errno.EPERM, errno.EROFS, errno.EINVAL))
"""The errors from syncing a directory that the process can only traverse, or whose file system cannot sync it."""


def sync_directory(path: Path) -> None:
    """Make the entries of the directory `path` durable. Raises OSError."""
    sync_path(path, os.O_DIRECTORY)


def sync_name(path: Path) -> None:
    """Make the name of a file or directory durable after it was renamed or linked. Raises OSError.

    Linux reports success if a FUSE program, such as mergerfs, does not implement the sync of directories. Syncing a
    renamed file commits the rename on the drive below it. A directory can span drives, so all its files are synced.
    """
    sync_directory(path.parent)
    if is_fuse(path.parent):
        for file in path.rglob("*") if path.is_dir() else (path,):
            if file.is_file():
                sync_path(file)


def sync_path(path: Path | str, flags: int = 0) -> None:
    """Open `path` for reading, with further `flags`, and sync it. Raises OSError."""
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC | flags)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def make_durable_directory(path: Path, mode: int = 0o777) -> None:
    """Durably create `path` with `mode`, and any missing parents. Raises OSError.

    Each level is synced before the next is created, so a crash leaves at most the deepest one unsynced. The deepest
    existing level is therefore synced first, regardless of which process created it.
    """
    missing: list[Path] = []
    existing = path
    while not existing.is_dir() and existing != existing.parent:
        missing.append(existing)
        existing = existing.parent
    try:
        sync_directory(existing.parent)
    except OSError as error:
        if error.errno not in _UNSYNCABLE_ERRNOS:
            raise
    for directory in reversed(missing):
        if directory == path:
            directory.mkdir(mode=mode, exist_ok=True)
        else:
            directory.mkdir(exist_ok=True)
        sync_directory(directory.parent)


def remove_leftovers(path: Path, pattern: str) -> None:
    """Remove the old files in `path` that match `pattern`. They are the temporary files of killed writers."""
    oldest = time.time() - LEFTOVER_SECONDS
    for file in path.glob(pattern):
        # Another process may remove the file first, and one that remains is harmless.
        with contextlib.suppress(OSError):
            if file.lstat().st_mtime < oldest:
                file.unlink()
