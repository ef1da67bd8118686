"""Finds the mount point of a folder, and the mount points above it that have nothing mounted."""

from __future__ import annotations

import os
from collections.abc import Iterable
from pathlib import Path

from dataplane.shards.store.file_systems import configured_mount_points, mounts


def mount_point_of(folder: Path) -> Path:
    """Return the mount point of the file system that holds the folder, or that it would be created on."""
    return max(filter(_resolve(folder).is_relative_to, _mounted()), default=Path("/"))


def missing_mounts(folder: Path, known: Iterable[Path]) -> set[Path]:
    """Return the mount points above the folder that are `known` or configured, but have nothing mounted."""
    real = _resolve(folder)
    if not (mounted := _mounted()):
        return set()  # Without /proc, nothing is known about mounts.
    # Other paths are not resolved, because that blocks if they lead to a dead server.
    expected = (*known, *configured_mount_points())
    above = (each for each in expected if real.is_relative_to(each) or folder.is_relative_to(each))
    return {each for each in above if _resolve(each) not in {*mounted, Path("/")}}


def _resolve(path: Path) -> Path:
    return Path(os.path.realpath(path))


def _mounted() -> set[Path]:
    try:
        return {mount.point for mount in mounts()}
    except OSError:
        return set()
