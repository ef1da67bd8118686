"""Reads the kernel's table of mounts, and tells the file systems apart that need special treatment."""

from __future__ import annotations

import contextlib
import ctypes
import os
import re
import struct
import zlib
from pathlib import Path
from typing import NamedTuple

FSTAB = Path("/etc/fstab")
UNIT_DIRECTORY = Path("/etc/systemd/system")
_FUSE_MAGIC = 0x65735546
_BTRFS_MAGIC = 0x9123683E
_ZFS_MAGIC = 0x2FC12FC1
_UNUSED_MINOR = 1 << 30
"""The kernel's minor device numbers are below this."""
_MOUNT_TABLE = Path("/proc/self/mountinfo")
_STATFS_WORDS = 32
"""More than the size of `struct statfs`, whose first word is the type of the file system."""
_AT_FDCWD = -100
_STATX_BTIME = 0x800
_STATX = struct.Struct("=I76xqI164x")
"""`struct statx`, with the mask of the valid fields, and the seconds and nanoseconds of the birth time."""

_libc = ctypes.CDLL(None, use_errno=True)


class Mount(NamedTuple):
    id: int
    device: int
    """The device number of the whole file system."""
    point: Path
    source: str
    type: str


def mounts() -> list[Mount]:
    """Return the mounts that this process sees. This touches no drive. Raises OSError."""
    found = []
    for line in _MOUNT_TABLE.read_bytes().splitlines():
        number, _, device, _, point, *rest = os.fsdecode(line).split(" ")
        kind, source = map(unescape, rest[rest.index("-") + 1 :][:2])
        found.append(Mount(int(number), os.makedev(*map(int, device.split(":"))), Path(unescape(point)), source, kind))
    return found


def configured_mount_points() -> dict[Path, Path]:
    """Return the mount points of `fstab` and of systemd's mount units, each with the file that lists it."""
    found = {}
    with contextlib.suppress(OSError):
        for fields in map(str.split, os.fsdecode(FSTAB.read_bytes()).splitlines()):
            if len(fields) > 1 and not fields[0].startswith("#") and fields[1].startswith("/"):
                found[Path(unescape(fields[1]))] = FSTAB
    for unit in UNIT_DIRECTORY.glob("*.mount"):
        with contextlib.suppress(OSError):
            for point in re.findall(r"^\s*Where\s*=\s*(/.*?)\s*$", os.fsdecode(unit.read_bytes()), re.MULTILINE):
                found[Path(point)] = unit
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

    `stat` is not enough, because it reports another number for each subvolume of Btrfs and each dataset of ZFS.
    A ZFS pool has no number, so it gets one that is derived from its name.
    """
    kind = _type_of(path)
    if kind not in (_BTRFS_MAGIC, _ZFS_MAGIC) or (mount := mount_of(path)) is None:
        return path.stat().st_dev
    if kind == _BTRFS_MAGIC:
        return mount.device
    pool = os.fsencode(mount.source.partition("/")[0])
    return os.makedev(0, _UNUSED_MINOR + zlib.crc32(pool) % _UNUSED_MINOR)


def creation_mark(path: Path) -> str:
    """Return a value that a file keeps for life, and that a copy of it does not get. Raises OSError.

    The inode's number is not enough, because new file systems hand out the same numbers.
    """
    inode, buffer = path.stat().st_ino, ctypes.create_string_buffer(_STATX.size)
    if hasattr(_libc, "statx") and not _libc.statx(_AT_FDCWD, os.fsencode(path), 0, _STATX_BTIME, buffer):
        mask, seconds, nanoseconds = _STATX.unpack(buffer.raw)
        if mask & _STATX_BTIME:
            return f"{inode}/{seconds}.{nanoseconds:09}"
    return str(inode)


def is_fuse(path: Path) -> bool:
    """Return whether a FUSE program serves `path`. Raises OSError."""
    return _type_of(path) == _FUSE_MAGIC


def _type_of(path: Path) -> int:
    words = (ctypes.c_ulong * _STATFS_WORDS)()
    if _libc.statfs(os.fsencode(path), words):
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), str(path))
    return int(words[0]) & 0xFFFFFFFF
