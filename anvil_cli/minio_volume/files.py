"""Opens the files of a volume, which may have been replaced by links, pipes or devices."""

from __future__ import annotations

import errno
import os
import stat
from io import BufferedReader
from typing import Final

MAX_DOCUMENT_BYTES: Final = 16 << 20


def open_file(path: str) -> BufferedReader:
    """Open a regular file for reading. Raises OSError."""
    file = open(path, "rb", opener=lambda name, flags: os.open(name, flags | os.O_NOFOLLOW | os.O_NONBLOCK))  # noqa: SIM115
    if not stat.S_ISREG(os.fstat(file.fileno()).st_mode):
        file.close()
        raise OSError(errno.EINVAL, "Not a regular file", path)
    return file


def read_document(path: str) -> bytes:
    """Return the content of a small file. Raises OSError."""
    with open_file(path) as file:
        size = os.fstat(file.fileno()).st_size
        if size > MAX_DOCUMENT_BYTES:
            raise OSError(errno.EFBIG, f"It is larger than {MAX_DOCUMENT_BYTES >> 20} MiB", path)
        return file.read(size)


def is_absence(error: OSError) -> bool:
    return error.errno in (errno.ENOENT, errno.ENOTDIR)
