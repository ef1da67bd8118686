"""Finds the physical disk below a file system, through partitions, LVM and encryption."""

from __future__ import annotations

import os
from pathlib import Path


def disk_of(device: int, sysfs: Path = Path("/sys")) -> str:
    """Return the kernel's name of the disk, such as `sda`, or "" if the device is not a block device.

    A device that spans several disks, such as a RAID array, counts as one disk of its own.
    """
    try:
        return _underlying(sysfs / "dev" / "block" / f"{os.major(device)}:{os.minor(device)}")
    except OSError:
        return ""


def _underlying(link: Path) -> str:
    path = link.resolve(strict=True)
    if (path / "partition").exists():
        return _underlying(path.parent)
    disks = {_underlying(each) for each in path.glob("slaves/*")}
    return disks.pop() if len(disks) == 1 else path.name
