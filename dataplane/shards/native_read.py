"""Lazily loads the optional C extension that reads and decrypts shards (`spans.c`), which needs libcrypto."""

from __future__ import annotations

import importlib
from collections.abc import Callable, Sequence
from functools import lru_cache

from dataplane.runtime.libcrypto import load_extension

NativeRead = Callable[..., bytes | None]
"""The type of `span` in spans.c.

Its arguments are the paths, the headers, the data key, the blob id, the first segment, the number of segments, whether
the last one ends the blob, the size of a full segment, the size of the last one, the start and end of the requested
bytes within the segments, and whether to read only from the page cache.
"""


CachedRead = Callable[[bytes, Sequence[tuple[int, int]]], bytes | None]
"""The type of `cached` in spans.c, which reads the extents of a path from the page cache."""


@lru_cache(maxsize=1)
def cached_read() -> CachedRead | None:
    """Return the native function for page cache reads, or None if the extension was not built."""
    try:
        found: CachedRead = importlib.import_module("dataplane.shards._spans").cached
    except (AttributeError, ImportError):
        return None
    return found


@lru_cache(maxsize=1)
def native_read() -> NativeRead | str:
    """Return the native read function, or a message that explains why it is unavailable."""
    module = load_extension("dataplane.shards._spans")
    if isinstance(module, str):
        return module
    read: NativeRead | None = getattr(module, "span", None)
    return read or "it was built from an older version: install Anvil again (in a checkout: make install)"
