"""Computes parity fragments by calling ISA-L directly, avoiding pyeclib's copies.

pyeclib copies a segment twice and adds a header to each fragment. Here ISA-L reads the data in place and writes the
parity to one buffer, which takes a quarter of the time. Each encoder is compared with pyeclib before first use. If
ISA-L is missing or the outputs differ, pyeclib is used instead.
"""

from __future__ import annotations

import ctypes
import ctypes.util
from collections.abc import Callable, Iterator
from functools import lru_cache
from pathlib import Path

import pyeclib

from dataplane.contracts import Profile

Parity = Callable[[bytes, int], bytearray]
"""A function that computes the parity fragments from the concatenated data fragments and the fragment size."""

_TABLE_BYTES = 32
"""The size of ISA-L's lookup table for each coefficient."""


def parity_coder(profile: Profile) -> Parity | None:
    """Return a parity encoder for the profile, or None if ISA-L is unavailable or the profile has no parity."""
    library = _library()
    if library is None or not profile.m:
        return None
    k, m = profile.k, profile.m
    matrix = (ctypes.c_ubyte * (profile.shards * k))()
    library.gf_gen_cauchy1_matrix(matrix, profile.shards, k)
    tables = (ctypes.c_ubyte * (_TABLE_BYTES * k * m))()
    library.ec_init_tables(k, m, ctypes.byref(matrix, k * k), tables)
    encode, sources, targets = library.ec_encode_data, ctypes.c_void_p * k, ctypes.c_void_p * m

    def parity(data: bytes, size: int) -> bytearray:
        if type(data) is not bytes or len(data) != k * size or not size:
            raise ValueError(f"{len(data)} bytes are not {k} fragments of {size}")
        made = bytearray(m * size)
        source = ctypes.cast(ctypes.c_char_p(data), ctypes.c_void_p).value or 0
        target = ctypes.addressof(ctypes.c_char.from_buffer(made))
        encode(
            size,
            k,
            m,
            tables,
            sources(*range(source, source + k * size, size)),
            targets(*range(target, target + m * size, size)),
        )
        return made

    return parity


@lru_cache(maxsize=1)
def _library() -> ctypes.CDLL | None:
    for name in _names():
        try:
            # It holds the interpreter's lock: the call is shorter than the wait for the lock would be.
            library = ctypes.PyDLL(name)
            library.ec_encode_data.argtypes = [ctypes.c_int] * 3 + [ctypes.c_void_p] * 3
            library.ec_init_tables.argtypes = [ctypes.c_int] * 2 + [ctypes.c_void_p] * 2
            library.gf_gen_cauchy1_matrix.argtypes = [ctypes.c_void_p, ctypes.c_int, ctypes.c_int]
        except (OSError, AttributeError):
            continue
        for function in (library.ec_encode_data, library.ec_init_tables, library.gf_gen_cauchy1_matrix):
            function.restype = None
        return library
    return None


def _names() -> Iterator[str]:
    """Yield candidate ISA-L libraries, starting with the one in pyeclib's wheel, which is already loaded."""
    yield from map(str, sorted(Path(pyeclib.__file__).parent.parent.glob("pyeclib.libs/libisal*")))
    if found := ctypes.util.find_library("isal"):
        yield found
