"""Reads the kernel's table of mounts, and tells the file systems apart that need special treatment."""

from __future__ import annotations

import ctypes
import os
import re
from pathlib import Path
from typing import NamedTuple

_FUSE_MAGIC = 0x65735546
_BTRFS_MAGIC = 0x9123683E
_STATFS_WORDS = 32
"""More than the size of `struct statfs`, whose first word is the type of the file system."""

_libc = ctypes.CDLL(None, use_errno=True)


class Mount(NamedTuple):
    id: int
    device: int
    """The device number of the whole file system."""
    point: Path


def mounts() -> list[Mount]:
    """Return the mounts that this process sees. This touches no drive. Raises OSError."""
    found = []
    for line in Path("/proc/self/mountinfo").read_bytes().splitlines():
        number, _, device, _, point, *_ = os.fsdecode(line).split(" ")
        found.append(Mount(int(number), os.makedev(*map(int, device.split(":"))), Path(unescape(point))))
    return found


def unescape(field: str) -> str:
    """Decode the octal escapes with which `mountinfo` and `fstab` write white space and backslashes."""
    return re.sub(r"\\([0-7]{3})", lambda match: chr(int(match[1], 8)), field)


def mount_of(path: Path) -> Mount | None:
    """Return the mount that holds `path`, or None if it has been detached. Raises OSError."""
    descriptor = os.open(path, os.O_PATH)
    try:
        found = re.search(r"^mnt_id:\s*(\d+)", Path(f"/proc/self/fdinfo/{descriptor}").read_text(), re.MULTILINE)
        return next((mount for mount in mounts() if found and mount.id == int(found[1])), None)
    finally:
        os.close(descriptor)


def device_of(path: Path) -> int:
    """Return a device number that all paths of a file system share. Raises OSError.

    `stat` is not enough, because it reports another number for each subvolume of Btrfs.
    """
    if _type_of(path) == _BTRFS_MAGIC and (mount := mount_of(path)) is not None:
        return mount.device
    return path.stat().st_dev


def is_fuse(path: Path) -> bool:
    """Return whether a FUSE program serves `path`. Raises OSError."""
    return _type_of(path) == _FUSE_MAGIC


def _type_of(path: Path) -> int:
    words = (ctypes.c_ulong * _STATFS_WORDS)()
    if _libc.statfs(os.fsencode(path), words):
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), str(path))
    return int(words[0]) & 0xFFFFFFFF
