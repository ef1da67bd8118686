"""An ext4 drive whose block requests can be delayed or held back. It requires root, loop devices and FUSE.

The loop device's backing file is a FUSE file, which a child process serves. The kernel's caches and I/O counters
therefore behave as they do for a real slow drive.
"""

from __future__ import annotations

import multiprocessing
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from tests.support.crashes.crashable_drive import DRIVE_BYTES
from tests.support.crashes.fuse_file import Medium, fuse_file


class _DelayedMedium(Medium):
    def __init__(self, image: Path, delay: Any) -> None:
        super().__init__(image)
        self._delay = delay

    def read(self, offset: int, size: int) -> bytes:
        self._wait()
        return super().read(offset, size)

    def write(self, offset: int, data: bytes) -> None:
        self._wait()
        super().write(offset, data)

    def flush(self) -> None:
        self._wait()

    def _wait(self) -> None:
        began = time.monotonic()
        while time.monotonic() - began < self._delay.value:
            time.sleep(0.005)


@contextmanager
def delayed_drive(path: Path) -> Iterator[Any]:
    """Mount a new drive at `path`, and yield an object whose `value` is the delay of each request in seconds."""
    image, backing = path.with_suffix(".img"), path.with_suffix(".fuse")
    path.mkdir(parents=True)
    subprocess.run(["mkfs.ext4", "-q", "-F", image, f"{DRIVE_BYTES >> 20}M"], check=True, capture_output=True)
    delay = multiprocessing.RawValue("d", 0.0)
    with ExitStack() as stack:
        stack.callback(image.unlink)
        stack.enter_context(fuse_file(backing, lambda: _DelayedMedium(image, delay)))
        subprocess.run(["mount", "-o", "loop", backing, path], check=True)
        stack.callback(subprocess.run, ["umount", "--lazy", path], check=True)
        stack.callback(setattr, delay, "value", 0.0)
        yield delay
