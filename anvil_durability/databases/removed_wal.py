"""Frees the space of WAL segments that PostgreSQL has removed, but that idle sessions still hold open.

A session keeps the last segment that it wrote to open until it writes again, which a pooled one may not do for hours.
On a small drive, such files can take half of the database's reserve. The server never uses a removed segment again.
"""

from __future__ import annotations

import contextlib
import os
import re
from operator import itemgetter
from pathlib import Path

from dataplane.shards.store.file_systems import is_fuse

MAX_OPEN_SEGMENTS = 64
_SEGMENT = re.compile(r"[0-9A-F]{24}")


class RemovedSegments:
    """Holds the segments open too, and truncates each when it has lost its name. Its methods block."""

    def __init__(self, wal_directory: Path) -> None:
        self._directory = wal_directory
        self._descriptors: dict[int, int] = {}
        """The open segments by inode, which a segment keeps when the server recycles it under a new name."""

    def sweep(self) -> None:
        """Free the segments that were removed since the last call, and watch the next ones. Raises OSError."""
        if is_fuse(self._directory):
            return  # A FUSE program may report any link count and inode number.
        with os.scandir(self._directory) as entries:
            names = {entry.inode(): entry.name for entry in entries if _SEGMENT.fullmatch(entry.name)}
        for inode in self._descriptors.keys() - names.keys():
            descriptor = self._descriptors.pop(inode)
            try:
                if os.fstat(descriptor).st_nlink == 0:
                    os.ftruncate(descriptor, 0)
            finally:
                os.close(descriptor)
        for inode, name in sorted(names.items(), key=itemgetter(1)):
            if inode not in self._descriptors and len(self._descriptors) < MAX_OPEN_SEGMENTS:
                with contextlib.suppress(FileNotFoundError):
                    self._watch(inode, self._directory / name)

    def _watch(self, inode: int, path: Path) -> None:
        descriptor = os.open(path, os.O_WRONLY | os.O_NOFOLLOW)
        if (found := os.fstat(descriptor)).st_nlink and found.st_ino == inode:
            self._descriptors[inode] = descriptor
        else:
            os.close(descriptor)

    def close(self) -> None:
        while self._descriptors:
            os.close(self._descriptors.popitem()[1])
