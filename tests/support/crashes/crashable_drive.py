"""Simulates power loss by shutting down a loop-mounted ext4 or XFS file system without a flush.

`cut` uses the same ioctl as xfstests. It discards dirty pages and uncommitted journal entries, so unsynced data is
missing after the next mount. This requires root, CAP_SYS_ADMIN and loop devices.
"""

from __future__ import annotations

import fcntl
import os
import shutil
import struct
import subprocess
import time
from pathlib import Path

_SHUTDOWN = 0x8004587D
_WITHOUT_LOG_FLUSH = 2
UNMOUNT_SECONDS = 30.0
DRIVE_BYTES = 2 << 30
"""Of a sparse file: it takes what is written."""
_FORMAT_FLAGS = {"ext4": ("-F", "-E", "lazy_itable_init=0,lazy_journal_init=0"), "xfs": ("-f",)}
FILE_SYSTEMS = tuple(_FORMAT_FLAGS)


class CrashableDrive:
    """One drive, mounted at `path`."""

    def __init__(self, directory: Path, name: str, file_system: str = "ext4") -> None:
        self._image = directory / f"{name}.img"
        self.path = directory / name
        with self._image.open("wb") as file:
            file.truncate(DRIVE_BYTES)
        _run(f"mkfs.{file_system}", "-q", *_FORMAT_FLAGS[file_system], str(self._image))
        self.device = self._attach(self._image)
        self.path.mkdir()
        self.mount()

    def _attach(self, image: Path) -> Path:
        """Return the file that backs the loop device."""
        return image

    def mount(self) -> None:
        """The file system recovers its journal, as after a power loss."""
        _run("mount", "-o", "loop", str(self.device), str(self.path))

    def unmount(self) -> None:
        """Waits for the last processes that used it, which may still be ending."""
        deadline = time.monotonic() + UNMOUNT_SECONDS
        while True:
            try:
                _run("umount", str(self.path))
                break
            except subprocess.CalledProcessError:
                if time.monotonic() >= deadline:
                    raise
                time.sleep(0.05)
        # Another test's mount namespace may hold a copy of the old mount, which keeps the failed file system alive.
        # Removing the mount point detaches it in all namespaces.
        shutil.rmtree(self.path)  # It holds what was written while the drive was not mounted.
        self.path.mkdir()

    def sync(self) -> None:
        """Makes everything on it durable."""
        _run("sync", "-f", str(self.path))

    def cut(self) -> None:
        """From now on every request to the drive fails, and what it was not asked to keep is lost."""
        descriptor = os.open(self.path, os.O_RDONLY | os.O_DIRECTORY)
        try:
            fcntl.ioctl(descriptor, _SHUTDOWN, struct.pack("I", _WITHOUT_LOG_FLUSH))
        finally:
            os.close(descriptor)

    def remove(self) -> None:
        if f" {self.path} " in Path("/proc/thread-self/mounts").read_text():  # A failed XFS refuses `stat`.
            self.unmount()
        self._image.unlink()


def why_not(directory: Path) -> str:
    """Why drives cannot be cut here; "" where they can."""
    if os.geteuid() != 0:
        return "only root can mount"
    for program in ("mkfs.ext4", "mount", "umount"):
        if shutil.which(program) is None:
            return f"{program} is not installed"
    try:
        drive = CrashableDrive(directory, "trial")
    except subprocess.CalledProcessError as error:
        return f"a loop device cannot be mounted here: {error.stderr.strip()}"
    try:
        drive.cut()
    except OSError as error:
        return f"the kernel does not shut a mounted ext4 down: {error}"
    finally:
        drive.remove()
    return ""


def _run(*command: str) -> None:
    subprocess.run(command, check=True, capture_output=True, text=True)
