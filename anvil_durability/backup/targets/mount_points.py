"""Finds the mount point of a folder, and the mount points above it that have nothing mounted."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable
from pathlib import Path
from typing import Final

MOUNTED: Final = Path("/proc/self/mounts")
FSTAB: Final = Path("/etc/fstab")
_OCTAL_ESCAPE: Final = re.compile(rb"\\([0-3][0-7]{2})")


def mount_point_of(folder: Path) -> Path:
    """Return the mount point of the file system that holds the folder, or that it would be created on."""
    return max(filter(_resolve(folder).is_relative_to, _read_table(MOUNTED)), default=Path("/"))


def missing_mounts(folder: Path, known: Iterable[Path]) -> set[Path]:
    """Return the mount points above the folder that are `known` or listed in fstab, but have nothing mounted."""
    real = _resolve(folder)
    if not (mounted := _read_table(MOUNTED)):
        return set()  # Without /proc, nothing is known about mounts.
    # Other paths are not resolved, because that blocks if they lead to a dead server.
    above = (each for each in (*known, *_read_table(FSTAB)) if real.is_relative_to(each) or folder.is_relative_to(each))
    return {each for each in above if _resolve(each) not in {*mounted, Path("/")}}


def _resolve(path: Path) -> Path:
    return Path(os.path.realpath(path))


def _read_table(file: Path) -> set[Path]:
    """Return the mount points in a file that has the format of fstab(5)."""
    try:
        rows = [line.split() for line in file.read_bytes().splitlines()]
    except OSError:
        return set()
    names = (row[1] for row in rows if len(row) > 2 and not row[0].startswith(b"#") and row[1].startswith(b"/"))
    return {Path(os.fsdecode(_OCTAL_ESCAPE.sub(lambda found: bytes([int(found[1], 8)]), name))) for name in names}
