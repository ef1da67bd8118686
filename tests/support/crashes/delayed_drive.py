"""An ext4 drive whose block requests can be delayed or held back. It requires root, loop devices and FUSE.

The loop device's backing file is a FUSE file, which a child process serves. The kernel's caches and I/O counters
therefore behave as they do for a real slow drive.
"""

from __future__ import annotations

import ctypes
import errno
import multiprocessing
import os
import stat
import struct
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

from tests.support.crashes.crashable_drive import DRIVE_BYTES

_GETATTR, _OPEN, _READ, _WRITE, _FSYNC, _INIT = 3, 14, 15, 16, 20, 26
_HEADER_BYTES = _WRITE_HEADER_BYTES = 40
_MAX_WRITE_BYTES = 1 << 17
_FOPEN_DIRECT_IO = 1


@contextmanager
def delayed_drive(path: Path) -> Iterator[Any]:
    """Mount a new drive at `path`, and yield an object whose `value` is the delay of each request in seconds."""
    image, backing = path.with_suffix(".img"), path.with_suffix(".fuse")
    path.mkdir(parents=True)
    backing.touch()
    subprocess.run(["mkfs.ext4", "-q", "-F", image, f"{DRIVE_BYTES >> 20}M"], check=True, capture_output=True)
    delay = multiprocessing.RawValue("d", 0.0)
    with ExitStack() as stack:
        stack.callback(image.unlink)
        with open("/dev/fuse", "r+b", buffering=0) as channel:
            options = f"fd={channel.fileno()},rootmode={stat.S_IFREG:o},user_id=0,group_id=0,allow_other"
            if ctypes.CDLL(None, use_errno=True).mount(b"delayed", bytes(backing), b"fuse", 0, options.encode()):
                raise OSError(ctypes.get_errno(), "cannot mount a FUSE file")
            server = multiprocessing.get_context("fork").Process(target=_serve, args=(channel.fileno(), image, delay))
            server.start()
        stack.callback(server.kill)
        stack.callback(subprocess.run, ["umount", "--lazy", backing], check=True)
        subprocess.run(["mount", "-o", "loop", backing, path], check=True)
        stack.callback(subprocess.run, ["umount", "--lazy", path], check=True)
        stack.callback(setattr, delay, "value", 0.0)
        yield delay


def _serve(channel: int, image: Path, delay: Any) -> None:
    file = os.open(image, os.O_RDWR)
    with suppress(OSError):  # The file was unmounted.
        while request := os.read(channel, 2 * _MAX_WRITE_BYTES):
            _, opcode, unique = struct.unpack_from("<IIQ", request)
            began = time.monotonic()
            while opcode in (_READ, _WRITE, _FSYNC) and time.monotonic() - began < delay.value:
                time.sleep(0.005)
            body = _respond(file, opcode, request[_HEADER_BYTES:])
            error, body = (-errno.ENOSYS, b"") if body is None else (0, body)
            with suppress(FileNotFoundError):  # The request was interrupted, or takes no response.
                os.write(channel, struct.pack("<IiQ", 16 + len(body), error, unique) + body)


def _respond(file: int, opcode: int, body: bytes) -> bytes | None:
    if opcode in (_READ, _WRITE):
        offset, size = struct.unpack_from("<8xQI", body)
        if opcode == _READ:
            return os.pread(file, size, offset)
        return struct.pack("<I4x", os.pwrite(file, body[_WRITE_HEADER_BYTES:], offset))
    return {
        _INIT: struct.pack("<II12xI40x", 7, 31, _MAX_WRITE_BYTES),
        _GETATTR: struct.pack("<Q8xQQ44xII20x", 3600, 1, DRIVE_BYTES, stat.S_IFREG | 0o600, 1),
        _OPEN: struct.pack("<8xI4x", _FOPEN_DIRECT_IO),
        _FSYNC: b"",
    }.get(opcode)
