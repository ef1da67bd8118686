"""Loads the optional C extension that calls pyeclib's ISA-L directly (`coder.c`).

pyeclib's Python interface holds the GIL, and clears and copies every fragment. That costs more than the coding itself.
"""

from __future__ import annotations

import importlib
import logging
import threading
from functools import cache
from pathlib import Path
from types import ModuleType

import pyeclib

from dataplane.runtime.failpoints import hit
from dataplane.runtime.libcrypto import load_extension

logger = logging.getLogger("dataplane.erasure.native_coder")

_disabled = threading.Event()


def allow_native_coder(allowed: bool) -> None:
    """Apply NATIVE_READS to all codecs of this process."""
    if allowed:
        _disabled.clear()
    else:
        _disabled.set()


def native_coder() -> ModuleType | None:
    """Return the extension, or None if the next call should use the Python code. Both produce the same bytes."""
    if _disabled.is_set():
        return None
    try:
        hit("shards.native")
    except OSError:
        return None
    return _load()


@cache
def _load() -> ModuleType | None:
    bundled = Path(pyeclib.__file__).parents[1].glob("pyeclib.libs/libisal*")
    libraries = next(bundled, "libisal.so.2"), importlib.import_module("xxhash._xxhash").__file__
    module = load_extension("dataplane.erasure._coder", *map(str, libraries))
    if isinstance(module, str):
        logger.info("Segments are encoded without native code", extra={"reason": module})
        return None
    return module
