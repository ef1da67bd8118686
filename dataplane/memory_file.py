"""Creates files that exist only in memory.

`os.memfd_create` is missing from interpreters that were compiled against an old C library, such as those of
conda-forge. The C library that they run with has the function, so every interpreter calls that.
"""

from __future__ import annotations

import ctypes
import os

_MFD_CLOEXEC = 1
_libc = ctypes.CDLL(None, use_errno=True)


def create_memory_file(name: str, *, inheritable: bool = False) -> int:
    """Return the descriptor of a new, empty file, which /proc shows as `memfd:NAME`. Raises OSError."""
    descriptor: int = _libc.memfd_create(os.fsencode(name), 0 if inheritable else _MFD_CLOEXEC)
    if descriptor < 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number), f"memfd:{name}")
    return descriptor
