"""Loads the optional C extensions that call OpenSSL's libcrypto."""

from __future__ import annotations

import ctypes.util
import importlib
import importlib.util
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType


def load_extension(name: str, *other_libraries: str) -> ModuleType | str:
    """Import an extension and pass a libcrypto and the others to its `use`. Return it, or why it is unusable."""
    try:
        module = importlib.import_module(name)
    except ModuleNotFoundError:
        return "it was not built when Anvil was installed, which takes a C compiler"
    except ImportError as error:
        return f"it does not load: {error}"
    reason = "no libcrypto was found"
    for library in candidate_libraries():
        try:
            module.use(library, *other_libraries)
        except OSError as error:
            reason = str(error)
        else:
            return module
    return reason


def candidate_libraries() -> Iterator[str]:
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
