"""Lazily loads the optional C extension that reads and decrypts shards (`spans.c`), which needs libcrypto."""

from __future__ import annotations

import importlib
from collections.abc import Callable, Sequence
from functools import lru_cache
from types import ModuleType
from typing import NamedTuple

from dataplane.runtime.libcrypto import load_extension


class NativeRead(NamedTuple):
    """The functions of spans.c that decrypt. Each returns the requested plaintext, or None on any failure."""

    span: Callable[..., bytes | None]
    """Reads from shard files.

    Its arguments are the paths, the headers, the data key, the blob id, the chunk size, the first segment, the number
    of segments, whether the last one ends the blob, the size of a full segment, the size of the last one, the start and
    end of the requested bytes within the segments, and whether to read only from the page cache.
    """
    segment: Callable[..., bytes | None]
    """Reads from memory.

    Its arguments are the k data fragments, the data key, the blob id, the chunk size, the segment's number, whether it
    ends the blob, its size, and the start and end of the requested bytes.
    """


CachedRead = Callable[[bytes, Sequence[tuple[int, int]]], bytes | None]
"""The type of `cached` in spans.c, which reads the extents of a path from the page cache."""


@lru_cache(maxsize=1)
def _cache_functions() -> ModuleType | None:
    """Return the extension for the functions that need no libcrypto, or None if it was not built from this version."""
    try:
        module = importlib.import_module("dataplane.shards._spans")
    except ImportError:
        return None
    return module if hasattr(module, "open_cached") else None


def cached_read() -> CachedRead | None:
    return module.cached if (module := _cache_functions()) else None


def cached_open() -> Callable[[bytes, int, int], int] | None:
    """Return the function that opens a path if an (offset, length) range is cached, and otherwise returns -1."""
    return module.open_cached if (module := _cache_functions()) else None


@lru_cache(maxsize=1)
def native_read() -> NativeRead | str:
    """Return the native read functions, or a message that explains why they are unavailable."""
    module = load_extension("dataplane.shards._spans")
    if isinstance(module, str):
        return module
    if not hasattr(module, "segment"):
        return "it was built from an older version: install Anvil again (in a checkout: make install)"
    return NativeRead(module.span, module.segment)
