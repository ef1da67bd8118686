"""Allocates large buffers without clearing them."""

from __future__ import annotations

import ctypes

_new_bytearray = ctypes.PYFUNCTYPE(ctypes.py_object, ctypes.c_char_p, ctypes.c_ssize_t)(
    ("PyByteArray_FromStringAndSize", ctypes.pythonapi)
)


def uninitialized_buffer(size: int) -> bytearray:
    """Return a buffer with arbitrary content. The caller must overwrite every byte before passing it on.

    A node's allocator reuses freed memory, so this is as cheap as a buffer pool and needs no explicit release.
    """
    buffer: bytearray = _new_bytearray(None, size)
    return buffer
