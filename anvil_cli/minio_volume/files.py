"""Opens the files of a volume, which may have been replaced by links, pipes or devices."""

from __future__ import annotations

import errno
import os
import stat
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final, NamedTuple

MAX_DOCUMENT_BYTES: Final = 16 << 20


class OpenFile(NamedTuple):
    descriptor: int
    size: int

    def read(self, offset: int, length: int) -> bytes:
        return os.pread(self.descriptor, max(0, min(length, self.size - offset)), offset)


@contextmanager
def open_file(path: str) -> Iterator[OpenFile]:
    """Open a regular file for reading, with fewer system calls than `open` makes. Raises OSError."""
    descriptor = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
    try:
        status = os.fstat(descriptor)
        if not stat.S_ISREG(status.st_mode):
            raise OSError(errno.EISDIR if stat.S_ISDIR(status.st_mode) else errno.EINVAL, "Not a regular file", path)
        yield OpenFile(descriptor, status.st_size)
    finally:
        os.close(descriptor)


def read_document(path: str) -> bytes:
    """Return the content of a small file. Raises OSError."""
    with open_file(path) as file:
        if file.size > MAX_DOCUMENT_BYTES:
            raise OSError(errno.EFBIG, f"It is larger than {MAX_DOCUMENT_BYTES >> 20} MiB", path)
        return file.read(0, file.size)


def is_absence(error: OSError) -> bool:
    return error.errno in (errno.ENOENT, errno.ENOTDIR)
