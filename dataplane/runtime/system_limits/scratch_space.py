"""Finds room for temporary files and shared memory, which containers often make small or read-only."""

from __future__ import annotations

import os
from collections.abc import Iterator
from typing import Final

SHARED_MEMORY_DIRECTORY: Final = "/dev/shm"  # noqa: S108
AMPLE_BYTES: Final = 32 << 20
FALLBACK_DIRECTORIES: Final = ("/tmp", "/var/tmp", SHARED_MEMORY_DIRECTORY)  # noqa: S108
_MIN_BYTES: Final = 16 << 10
_MIN_INODES: Final = 16
_MAX_SOCKET_PARENT_BYTES: Final = 55
"""A socket's path has at most 107 bytes, of which the subdirectory and the socket's name take up to 52."""


def has_room(directory: str, needed_bytes: int = AMPLE_BYTES) -> bool:
    """Return whether files can be created in a directory. This writes nothing, so it wakes no sleeping drive."""
    try:
        found = os.statvfs(directory)
    except OSError:
        return False
    # A file system without a limit reports a total of 0.
    lacks_bytes = found.f_blocks > 0 and found.f_bavail * found.f_frsize < needed_bytes
    lacks_inodes = found.f_files > 0 and 0 <= found.f_favail < _MIN_INODES
    return os.access(directory, os.W_OK | os.X_OK) and not lacks_bytes and not lacks_inodes


def temporary_directory() -> str | None:
    """Return the first of TMPDIR, /tmp, /var/tmp and /dev/shm that is writable and not full, or None.

    Unlike `tempfile.gettempdir`, this notices a directory that has filled up since the first call.
    """
    return next(_usable_directories(), None)


def directory_for_sockets() -> str | None:
    """Return the first temporary directory whose path is short enough for a subdirectory with Unix sockets, or None."""
    return next((each for each in _usable_directories() if len(os.fsencode(each)) <= _MAX_SOCKET_PARENT_BYTES), None)


def _usable_directories() -> Iterator[str]:
    candidates = filter(None, (*map(os.environ.get, ("TMPDIR", "TEMP", "TMP")), *FALLBACK_DIRECTORIES))
    return (os.path.abspath(each) for each in candidates if has_room(each, _MIN_BYTES))  # noqa: PTH100
