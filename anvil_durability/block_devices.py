"""Finds the physical disk below a file system, through partitions, LVM and encryption, and reads I/O counters."""

from __future__ import annotations

import os
from pathlib import Path
from typing import NamedTuple

from dataplane.contracts.storage import DriveType


class IoCounters(NamedTuple):
    """The kernel's totals for a block device, from which `iostat` derives its figures."""

    reads: int
    read_seconds: float
    busy_seconds: float
    writes: int = 0
    in_flight: int = 0
    discards: int = 0


def io_counters(device: int, sysfs: Path = Path("/sys")) -> IoCounters | None:
    """Return the device's counters, or None if it is not a block device."""
    try:
        fields = (_device_link(device, sysfs) / "stat").read_bytes().split()
    except OSError:
        return None
    counts = [*map(int, fields), 0]  # Linux before 4.18 counts no discards.
    return IoCounters(counts[0], counts[3] / 1000, counts[9] / 1000, counts[4], counts[8], counts[11])


def disk_of(device: int, sysfs: Path = Path("/sys")) -> str:
    """Return the kernel's name of the disk, such as `sda`, or "" if the device is not a block device.

    A device that spans several disks, such as a RAID array, counts as one disk of its own.
    """
    try:
        return _underlying(_device_link(device, sysfs))
    except OSError:
        return ""


def drive_type_of(device: int, sysfs: Path = Path("/sys")) -> str:
    """Return the `DriveType` that the kernel reports, or "" if the device is not a block device.

    A negative number stands for a drive that does not respond.
    """
    if device < 0:
        return ""
    try:
        path = _device_link(device, sysfs).resolve(strict=True)
        disk = path.parent if (path / "partition").exists() else path
        return (DriveType.HDD if int((disk / "queue/rotational").read_bytes()) else DriveType.SSD).value
    except OSError:
        return ""


def _device_link(device: int, sysfs: Path) -> Path:
    return sysfs / f"dev/block/{os.major(device)}:{os.minor(device)}"


def _underlying(link: Path) -> str:
    path = link.resolve(strict=True)
    if (path / "partition").exists():
        return _underlying(path.parent)
    disks = {_underlying(each) for each in path.glob("slaves/*")}
    return disks.pop() if len(disks) == 1 else path.name
