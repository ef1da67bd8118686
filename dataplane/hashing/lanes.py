"""Wraps the optional C extension that advances several hashes at once (`lanes.c`).

A single MD5 or SHA-256 cannot be parallelized, but eight fit side by side in the lanes of a vector register and then
take little more time than one.
"""

from __future__ import annotations

import hashlib
import logging
from collections.abc import Mapping
from functools import cache
from types import ModuleType

from dataplane.runtime.failpoints import hit
from dataplane.runtime.libcrypto import load_extension

logger = logging.getLogger("dataplane.hashing.lanes")

LANES = 8
ALGORITHMS = ("md5", "sha256")
"""The supported algorithms by their names in hashlib, in the order in which `lanes.c` numbers them."""


class LaneHash:
    """A hash with hashlib's interface that can also be updated together with others. It is not thread-safe."""

    def __init__(self, module: ModuleType, name: str) -> None:
        self.name = name
        self._module = module
        self._algorithm = ALGORITHMS.index(name)
        self._state = module.new(self._algorithm)

    def update(self, data: bytes, /) -> None:
        self.update_together({self: data})

    def digest(self) -> bytes:
        result: bytes = self._module.digest(self._algorithm, self._state)
        return result

    @staticmethod
    def update_together(inputs: Mapping[LaneHash, bytes]) -> None:
        """Add one input to each of 1 to `LANES` hashes of one algorithm. This is fastest for equal lengths."""
        first = next(iter(inputs))
        first._module.update(first._algorithm, tuple(each._state for each in inputs), tuple(inputs.values()))


def new_lane_hash(name: str) -> LaneHash | None:
    """Return an empty hash, or None if lanes are unavailable or would not be faster than hashlib on this processor."""
    module = lane_module()
    if module is None or name not in ALGORITHMS or (name == "sha256" and not module.SHA256_IS_FASTER):
        return None
    try:
        hit("shards.native")
    except OSError:
        return None
    return LaneHash(module, name)


@cache
def lane_module() -> ModuleType | None:
    """Return the extension if it is usable and passes a self-test."""
    module = load_extension("dataplane.hashing._lanes")
    if isinstance(module, str):
        logger.debug("Uploads are hashed without native code", extra={"reason": module})
        return None
    if not all(_agrees_with_hashlib(module, name) for name in ALGORITHMS):
        logger.warning("The native hash module failed its self-test, so uploads are hashed without it")
        return None
    return module


def _agrees_with_hashlib(module: ModuleType, name: str) -> bool:
    """Return whether every lane gives the right digest. The extension relies on the layout of OpenSSL's contexts."""
    inputs = {LaneHash(module, name): bytes(range(lane, 200)) for lane in range(LANES)}
    LaneHash.update_together(inputs)
    return all(
        each.digest() == hashlib.new(name, data, usedforsecurity=False).digest() for each, data in inputs.items()
    )
