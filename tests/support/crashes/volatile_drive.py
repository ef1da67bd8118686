"""A drive with a volatile write cache, which can tear writes and fail flushes. It also requires FUSE.

When the power is cut, each sector that was written since the last successful flush is kept or lost at random.
"""

from __future__ import annotations

import errno
import multiprocessing
import os
import random
import shutil
import subprocess
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

from tests.support.crashes.crashable_drive import FILE_SYSTEMS, CrashableDrive, why_not
from tests.support.crashes.fuse_file import Medium, fuse_file

SECTOR_BYTES = 4096
_POWERED, _FAILING = -1, -2
"""The other values of a drive's state count the flushes that succeed before its power is cut."""


class _CachingMedium(Medium):
    def __init__(self, image: Path, state: Any) -> None:
        super().__init__(image)
        self._state, self._is_off, self._chance = state, False, random.Random(image.name)
        self._unflushed: list[tuple[int, bytes, bytes]] = []

    def write(self, offset: int, data: bytes) -> None:
        self._is_off &= self._state.value != _POWERED
        if self._is_off:
            raise OSError(errno.EIO, "the power is off")
        self._unflushed.append((offset, self.read(offset, len(data)), data))
        super().write(offset, data)

    def flush(self) -> None:
        if self._state.value == 0:
            self._tear()
        if self._state.value in (0, _FAILING):
            raise OSError(errno.EIO, "the flush has failed")
        if self._state.value > 0:
            self._state.value -= 1
        self._unflushed.clear()

    def _tear(self) -> None:
        for offset, old, _ in reversed(self._unflushed):
            super().write(offset, old)
        for offset, _, new in self._unflushed:
            share = self._chance.choice((0, 0.5, 1))
            for start in range(0, len(new), SECTOR_BYTES) if share else ():
                if self._chance.random() < share:
                    super().write(offset + start, new[start : start + SECTOR_BYTES])
        self._unflushed.clear()
        self._is_off = True


class VolatileDrive(CrashableDrive):
    def __init__(self, directory: Path, name: str, file_system: str = "ext4") -> None:
        self._state, self._stack = multiprocessing.RawValue("i", _POWERED), ExitStack()
        super().__init__(directory, name, file_system)

    def _attach(self, image: Path) -> Path:
        device = image.with_suffix(".fuse")
        self._stack.enter_context(fuse_file(device, lambda: _CachingMedium(image, self._state)))
        return device

    def mount(self) -> None:
        self._state.value = _POWERED
        super().mount()

    def fail_flushes(self) -> None:
        """Fail every flush until the next mount. Writes still reach the cache."""
        self._state.value = _FAILING

    def cut(self, flushes: int | None = None) -> None:
        """Cut the power. With `flushes`, the kernel writes its dirty pages first, and is cut off after that many."""
        if flushes is not None and self._state.value == _POWERED:
            self._state.value = flushes
            with suppress(subprocess.CalledProcessError):
                self.sync()
        with suppress(OSError):  # A file system that has met an error may have shut itself down.
            super().cut()
        self._state.value = 0
        with self.device.open("rb") as device, suppress(OSError):
            os.fsync(device.fileno())

    def remove(self) -> None:
        with self._stack:
            super().remove()


def why_not_volatile(directory: Path) -> str:
    """Return why such drives cannot be used here, or an empty string."""
    if not os.access("/dev/fuse", os.R_OK | os.W_OK):
        return "it needs root and /dev/fuse"
    missing = [name for name in FILE_SYSTEMS if shutil.which(f"mkfs.{name}") is None]
    return f"mkfs.{missing[0]} is not installed" if missing else why_not(directory)
