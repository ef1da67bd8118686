"""Manages a ballast file, which reserves the space that the embedded database needs to start on a full drive."""

from __future__ import annotations

import contextlib
import os
from pathlib import Path

from anvil_durability.drive_calls import free_bytes

BALLAST_BYTES = 40 << 20
"""The size of the ballast, which covers two WAL segments and the node's own small files."""
_FILE = "ballast"


def free_ballast_if_needed(directory: Path) -> None:
    """Delete the ballast in the server's directory if its drive is almost full."""
    with contextlib.suppress(OSError):
        if free_bytes(directory) < BALLAST_BYTES:
            (directory / _FILE).unlink()


def ensure_ballast(directory: Path) -> None:
    """Create the ballast if it is missing and the drive can spare the space. The server also runs without it."""
    path = directory / _FILE
    with contextlib.suppress(OSError):
        if (not path.exists() or path.stat().st_size < BALLAST_BYTES) and free_bytes(directory) > 3 * BALLAST_BYTES:
            descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW, 0o600)
            try:
                os.posix_fallocate(descriptor, 0, BALLAST_BYTES)
            finally:
                os.close(descriptor)
