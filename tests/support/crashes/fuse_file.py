"""Serves the image of a drive as a FUSE file, so that a test sees each block request of the loop device above it."""

from __future__ import annotations

import ctypes
import errno
import multiprocessing
import os
import signal
import stat
import struct
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from tests.support.crashes.termination import TERMINATION_SIGNALS

_GETATTR, _OPEN, _READ, _WRITE, _FSYNC, _INIT = 3, 14, 15, 16, 20, 26
_HEADER_BYTES = _WRITE_HEADER_BYTES = 40
_MAX_WRITE_BYTES = 1 << 17
_FOPEN_DIRECT_IO = 1


class Medium:
    """Answers the requests in the serving process. An OSError fails the request."""

    def __init__(self, image: Path) -> None:
        self.file = os.open(image, os.O_RDWR)

    def read(self, offset: int, size: int) -> bytes:
        return os.pread(self.file, size, offset)

    def write(self, offset: int, data: bytes) -> None:
        os.pwrite(self.file, data, offset)

    def flush(self) -> None:
        """The image does not have to survive this machine."""


@contextmanager
def fuse_file(path: Path, open_medium: Callable[[], Medium]) -> Iterator[None]:
    """Mount a file at `path`. A child process opens the medium and serves it."""
    path.touch()
    with open("/dev/fuse", "r+b", buffering=0) as channel:
        options = f"fd={channel.fileno()},rootmode={stat.S_IFREG:o},user_id=0,group_id=0,allow_other"
        if ctypes.CDLL(None, use_errno=True).mount(b"drive", bytes(path), b"fuse", 0, options.encode()):
            raise OSError(ctypes.get_errno(), "cannot mount a FUSE file")
        server = multiprocessing.get_context("fork").Process(target=_serve, args=(channel.fileno(), open_medium))
        server.start()
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", path], check=True)
        server.kill()
        server.join()


def _serve(channel: int, open_medium: Callable[[], Medium]) -> None:
    for number in (signal.SIGINT, *TERMINATION_SIGNALS):  # The file system above has to be unmounted first.
        signal.signal(number, signal.SIG_IGN)
    medium = open_medium()
    with suppress(OSError):  # The file was unmounted.
        while request := os.read(channel, 2 * _MAX_WRITE_BYTES):
            _, opcode, unique = struct.unpack_from("<IIQ", request)
            try:
                error, body = 0, _respond(medium, opcode, request[_HEADER_BYTES:])
            except OSError as failure:
                error, body = -(failure.errno or errno.EIO), b""
            with suppress(FileNotFoundError):  # The request was interrupted, or takes no response.
                os.write(channel, struct.pack("<IiQ", 16 + len(body), error, unique) + body)


def _respond(medium: Medium, opcode: int, body: bytes) -> bytes:
    if opcode in (_READ, _WRITE):
        offset, size = struct.unpack_from("<8xQI", body)
        if opcode == _READ:
            return medium.read(offset, size)
        medium.write(offset, body[_WRITE_HEADER_BYTES:])
        return struct.pack("<I4x", size)
    if opcode == _FSYNC:
        medium.flush()
        return b""
    if opcode == _GETATTR:
        return struct.pack("<Q8xQQ44xII20x", 3600, 1, os.fstat(medium.file).st_size, stat.S_IFREG | 0o600, 1)
    if opcode == _INIT:
        return struct.pack("<II12xI40x", 7, 31, _MAX_WRITE_BYTES)
    if opcode == _OPEN:
        return struct.pack("<8xI4x", _FOPEN_DIRECT_IO)
    raise OSError(errno.ENOSYS, "not implemented")
