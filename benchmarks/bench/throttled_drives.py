"""Provides ext4 file systems that one server may use only at the speed of hard drives. This needs root.

The limits model neither head positions nor the file system's journal, so the counts of operations are more reliable
than the rates.
"""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterable, Sequence
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import NamedTuple

OPERATIONS_PER_SECOND = 120
BYTES_PER_SECOND = 150_000_000
_GROUPS = Path("/sys/fs/cgroup")
_SECTOR_BYTES = 512


class DriveWork(NamedTuple):
    reads: int
    read_bytes: int
    writes: int
    flushes: int


class ThrottledDrives:
    """A set of loop devices, which exists until `stack` is closed. The server must have stopped by then."""

    def __init__(self, stack: ExitStack, images: Path) -> None:
        self._stack = stack
        self._images = images
        self._devices: list[Path] = []
        self._is_v1 = (_GROUPS / "blkio").is_dir()
        self._group = (_GROUPS / "blkio" if self._is_v1 else _GROUPS) / f"anvil-bench-{os.getpid()}"
        self._group.mkdir()
        stack.callback(self._group.rmdir)

    def mount(self, paths: Sequence[Path]) -> None:
        for path in paths:
            image = self._images / f"{len(self._devices)}.img"
            with image.open("wb") as file:
                file.truncate(40 << 30)
            self._stack.callback(image.unlink)
            _run("mkfs.ext4", "-q", "-E", "lazy_itable_init=0,lazy_journal_init=0", image)
            path.mkdir(parents=True)
            _run("mount", "-o", "loop,noatime", image, path)
            self._stack.callback(_run, "umount", "--lazy", path)
            (path / "lost+found").rmdir()
            device = path.stat().st_dev
            self._devices.append(Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}"))

    def throttle(self, pids: Iterable[int]) -> None:
        """Apply the limits to these processes and to their future children."""
        for number in (device.name for device in self._devices):
            if self._is_v1:
                for direction in ("read", "write"):
                    for unit, limit in (("iops", OPERATIONS_PER_SECOND), ("bps", BYTES_PER_SECOND)):
                        (self._group / f"blkio.throttle.{direction}_{unit}_device").write_text(f"{number} {limit}")
            else:
                limits = (f"{way}iops={OPERATIONS_PER_SECOND} {way}bps={BYTES_PER_SECOND}" for way in "rw")
                (self._group / "io.max").write_text(f"{number} {' '.join(limits)}")
        for pid in pids:
            with suppress(ProcessLookupError):
                (self._group / "cgroup.procs").write_text(str(pid))

    def empty_cache(self) -> None:
        """Make the next reads go to the drives. This drops the clean pages of the whole machine."""
        os.sync()
        Path("/proc/sys/vm/drop_caches").write_text("3")

    def work(self) -> DriveWork:
        """Return the totals of all drives so far."""
        rows = [list(map(int, (device / "stat").read_text().split())) for device in self._devices]
        reads, sectors, writes, flushes = (sum(row[field] for row in rows) for field in (0, 2, 4, 15))
        return DriveWork(reads, sectors * _SECTOR_BYTES, writes, flushes)


def _run(*command: str | Path) -> None:
    subprocess.run(command, check=True)
