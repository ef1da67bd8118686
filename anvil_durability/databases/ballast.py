"""Manages ballast files, which reserve the space and inodes that the database needs to start on a full drive."""

from __future__ import annotations

import contextlib
import os
import shutil
from pathlib import Path

from anvil_durability.drive_calls import free_bytes
from dataplane.shards.store.inodes import count_inodes, lacks_inodes_for_database

BALLAST_BYTES = 40 << 20
"""The size of the ballast, which covers two WAL segments and the node's own small files."""
_PIECE_BYTES = 1 << 20
_FILE = "ballast"
_INODE_DIRECTORY = "ballast-inodes"
_INODES = 64


def free_ballast_if_needed(directory: Path) -> None:
    """Delete the ballast in the server's directory if its drive is almost full."""
    with contextlib.suppress(OSError):
        if free_bytes(directory) < BALLAST_BYTES:
            (directory / _FILE).unlink()
    with contextlib.suppress(OSError):
        if lacks_inodes_for_database(directory):
            shutil.rmtree(directory / _INODE_DIRECTORY)


def ensure_ballast(directory: Path) -> None:
    """Create the ballast if it is missing and the drive can spare the space. The server also runs without it."""
    path = directory / _FILE
    with contextlib.suppress(OSError):
        if not _takes_space(path) and free_bytes(directory) > 3 * BALLAST_BYTES:
            _write_ballast(path)
    with contextlib.suppress(OSError):
        if (inodes := count_inodes(directory)) is not None and inodes.allows_shards:
            _reserve_inodes(directory / _INODE_DIRECTORY)


def _takes_space(path: Path) -> bool:
    """Return whether the whole ballast is allocated or written. The block count can lag behind a write."""
    if not path.exists() or (found := path.stat()).st_size < BALLAST_BYTES:
        return False
    with path.open("rb") as file:
        file.seek(-64, os.SEEK_END)
        return found.st_blocks * 512 >= BALLAST_BYTES or any(file.read())


def _write_ballast(path: Path) -> None:
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW, 0o600)
    with open(descriptor, "wb") as file:
        with contextlib.suppress(OSError):
            os.posix_fallocate(descriptor, 0, BALLAST_BYTES)
        if _takes_space(path):
            return
        # ZFS allocates nothing in advance, and stores neither zeros nor repetitions at their full size.
        for _ in range(BALLAST_BYTES // _PIECE_BYTES):
            file.write(os.urandom(_PIECE_BYTES))
        file.flush()
        os.fsync(descriptor)


def _reserve_inodes(directory: Path) -> None:
    directory.mkdir(mode=0o700, exist_ok=True)
    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    try:
        for number in range(_INODES):
            os.close(os.open(str(number), os.O_RDONLY | os.O_CREAT | os.O_NOFOLLOW, 0o600, dir_fd=descriptor))
    finally:
        os.close(descriptor)
