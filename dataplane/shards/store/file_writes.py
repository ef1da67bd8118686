"""Writes buffers to an open file, and starts their writeback."""

from __future__ import annotations

import ctypes
import os
from collections.abc import Sequence

from dataplane.transport.base import Buffer

_SYNC_FILE_RANGE_WRITE = 2


def write_all(descriptor: int, buffers: Sequence[Buffer], position: int) -> int:
    """Write all buffers at `position`, continuing after short writes, and return the number of bytes."""
    total = sum(len(buffer) for buffer in buffers)
    written = os.pwritev(descriptor, buffers, position)
    if written < total:
        rest = memoryview(b"".join(buffers))
        while written < total:
            written += os.pwrite(descriptor, rest[written:], position + written)
    return total


def _find_sync_file_range() -> ctypes._NamedFuncPointer | None:
    function = getattr(ctypes.CDLL(None, use_errno=True), "sync_file_range", None)
    if function is not None:
        function.argtypes = [ctypes.c_int, ctypes.c_int64, ctypes.c_int64, ctypes.c_uint]
    return function


_sync_file_range = _find_sync_file_range()


def start_writeback(descriptor: int, offset: int, length: int) -> None:
    """Start the writeback of dirty pages. This is only a hint, so errors are left for the final sync to report."""
    if _sync_file_range is not None:
        _sync_file_range(descriptor, offset, length, _SYNC_FILE_RANGE_WRITE)
