"""Lazily loads the optional C extension that reads and decrypts shards (`spans.c`), which needs libcrypto."""

from __future__ import annotations

import ctypes.util
import importlib
import importlib.util
from collections.abc import Callable, Iterator, Sequence
from functools import lru_cache
from pathlib import Path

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
    try:
        module = importlib.import_module("dataplane.shards._spans")
    except ModuleNotFoundError:
        return "it was not built when Anvil was installed, which takes a C compiler"
    except ImportError as error:
        return f"it does not load: {error}"
    why = "no libcrypto was found"
    for name in _libraries():
        try:
            module.use(name)
        except OSError as error:
            why = str(error)
        else:
            read: NativeRead | None = getattr(module, "span", None)
            return read or "it was built from an older version: install Anvil again (in a checkout: make install)"
    return why


def _libraries() -> Iterator[str]:
    """Yield the candidate libcrypto libraries: the one in psycopg's wheel, then the one that Python uses.

    psycopg's is already loaded and is often newer. OpenSSL uses AVX-512 for AES-GCM only since 3.1, and many
    distributions ship an older version.
    """
    psycopg = importlib.util.find_spec("psycopg_binary")
    if psycopg is not None and psycopg.origin is not None:
        yield from map(str, sorted(Path(psycopg.origin).parent.parent.glob("psycopg_binary.libs/libcrypto*")))
    yield "libcrypto.so.3"
    if found := ctypes.util.find_library("crypto"):
        yield found
