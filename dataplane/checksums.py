"""Incremental implementations of the hashes and CRCs that S3 supports.

Each implements `dataplane.ports.Digest`. Those marked `parallel` benefit from a worker thread on large bodies.
"""

from __future__ import annotations

import hashlib
import zlib
from collections.abc import Callable
from typing import Protocol

import xxhash
from awscrt.checksums import crc32c as _awscrt_crc32c
from awscrt.checksums import crc64nvme as _awscrt_crc64nvme

from dataplane.contracts.checksums import ChecksumAlgorithm


class Hash(Protocol):
    """The part of hashlib's interface that `HashDigest` uses."""

    @property
    def name(self) -> str: ...

    def update(self, data: bytes, /) -> None: ...

    def digest(self) -> bytes: ...


class HashDigest:
    """An MD5 or SHA digest. It benefits from a thread on large bodies, because hashlib releases the GIL."""

    parallel = True
    __slots__ = ("_hash", "update")

    def __init__(self, name: str) -> None:
        self._hash: Hash = hashlib.new(name, usedforsecurity=False)
        self.update: Callable[[bytes], None] = self._hash.update

    def digest(self) -> bytes:
        return self._hash.digest()

    def hexdigest(self) -> str:
        return self._hash.digest().hex()

    @property
    def name(self) -> str:
        return self._hash.name

    def continue_with(self, replacement: Hash) -> None:
        """Switch to another implementation, which must have hashed the same data so far."""
        if replacement.digest() != self.digest():
            raise ValueError(f"the replacement of a {self.name} hash has a different state")
        self._hash = replacement
        self.update = replacement.update


class Md5Digest(HashDigest):
    __slots__ = ()

    def __init__(self) -> None:
        self._hash = hashlib.md5(usedforsecurity=False)
        self.update = self._hash.update


class Sha256Digest(HashDigest):
    __slots__ = ()

    def __init__(self) -> None:
        self._hash = hashlib.sha256()
        self.update = self._hash.update


class Crc32Digest:
    parallel = True
    __slots__ = ("_value",)

    def __init__(self) -> None:
        self._value = 0

    def update(self, data: bytes, /) -> None:
        self._value = zlib.crc32(data, self._value)

    def digest(self) -> bytes:
        return self._value.to_bytes(4, "big")


class Crc32cDigest:
    parallel = False
    __slots__ = ("_value",)

    def __init__(self) -> None:
        self._value = 0

    def update(self, data: bytes, /) -> None:
        self._value = _awscrt_crc32c(data, self._value)

    def digest(self) -> bytes:
        return self._value.to_bytes(4, "big")


class Crc64NvmeDigest:
    parallel = False
    __slots__ = ("_value",)

    def __init__(self) -> None:
        self._value = 0

    def update(self, data: bytes, /) -> None:
        self._value = _awscrt_crc64nvme(data, self._value)

    def digest(self) -> bytes:
        return self._value.to_bytes(8, "big")


class XxHashDigest:
    """An xxHash digest in big-endian byte order. It is faster than most CRCs and needs no thread."""

    parallel = False
    __slots__ = ("digest", "update")

    def __init__(self, running: xxhash.xxh64 | xxhash.xxh3_64 | xxhash.xxh3_128) -> None:
        self.update: Callable[[bytes], None] = running.update
        self.digest: Callable[[], bytes] = running.digest


class RunningDigest(Protocol):
    parallel: bool

    def update(self, data: bytes, /) -> None: ...

    def digest(self) -> bytes: ...


def new_digest(algorithm: ChecksumAlgorithm) -> RunningDigest:
    match algorithm:
        case ChecksumAlgorithm.CRC32:
            return Crc32Digest()
        case ChecksumAlgorithm.CRC32C:
            return Crc32cDigest()
        case ChecksumAlgorithm.CRC64NVME:
            return Crc64NvmeDigest()
        case ChecksumAlgorithm.SHA1:
            return HashDigest("sha1")
        case ChecksumAlgorithm.SHA256:
            return Sha256Digest()
        case ChecksumAlgorithm.SHA512:
            return HashDigest("sha512")
        case ChecksumAlgorithm.MD5:
            return Md5Digest()
        case ChecksumAlgorithm.XXHASH64:
            return XxHashDigest(xxhash.xxh64())
        case ChecksumAlgorithm.XXHASH3:
            return XxHashDigest(xxhash.xxh3_64())
        case ChecksumAlgorithm.XXHASH128:
            return XxHashDigest(xxhash.xxh3_128())
