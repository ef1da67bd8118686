"""Computes S3 checksums and ETags, including full-object CRCs combined from the CRCs of parts."""

from __future__ import annotations

import base64
import hashlib
import zlib
from collections.abc import Callable, Iterable
from typing import Final, NamedTuple

_LARGE_BYTES: Final = 64 << 20
"""The size from which a faster CRC implementation than zlib's is worth its import time."""


class CrcAlgorithm(NamedTuple):
    header: str
    width: int
    step: Callable[[bytes, int], int]
    join: Callable[[int, int, int], int] | None = None
    """A function that combines the CRCs of two adjacent ranges, given the length of the second.

    It is None for zlib, which has no such function.
    """

    def text(self, value: int) -> str:
        return base64.b64encode(value.to_bytes(self.width, "big")).decode()

    def of(self, blocks: Iterable[bytes], value: int = 0) -> int:
        for block in blocks:
            value = self.step(block, value)
        return value

    def joined(self, parts: Iterable[tuple[int, int]]) -> int:
        """Return the CRC of the whole content, given the (CRC, length) of each part in order."""
        assert self.join is not None
        whole = 0
        for value, length in parts:
            whole = self.join(whole, value, length) if length else whole
        return whole


CRC32: Final = CrcAlgorithm("x-amz-checksum-crc32", 4, zlib.crc32)


def upload_algorithm(size: int) -> CrcAlgorithm:
    """Return the CRC-32 implementation for an upload of this size. Most stores support CRC-32."""
    return supported_algorithms()[0] if size >= _LARGE_BYTES else CRC32


def md5(blocks: Iterable[bytes]) -> bytes:
    digest = hashlib.md5(usedforsecurity=False)
    for block in blocks:
        digest.update(block)
    return digest.digest()


def content_md5(blocks: Iterable[bytes]) -> str:
    """Return the value of the header Content-MD5."""
    return base64.b64encode(md5(blocks)).decode()


def multipart_etag(part_etags: Iterable[str]) -> str:
    """Return the ETag that S3 gives an object made of these parts, or an empty string if they are not MD5s."""
    try:
        digests = [bytes.fromhex(etag.strip('"')) for etag in part_etags]
    except ValueError:
        return ""
    return f"{md5(digests).hex()}-{len(digests)}"


def has_checksum_header(headers: Iterable[str]) -> bool:
    """Return whether any header is a checksum header.

    If none is, the slow import in `supported_algorithms` can be avoided.
    """
    return any(name.lower().startswith("x-amz-checksum-") for name in headers)


def supported_algorithms() -> tuple[CrcAlgorithm, ...]:
    from awscrt import checksums  # noqa: PLC0415 - takes longer to load than a small file to send

    return (
        CrcAlgorithm("x-amz-checksum-crc32", 4, checksums.crc32, checksums.combine_crc32),
        CrcAlgorithm("x-amz-checksum-crc64nvme", 8, checksums.crc64nvme, checksums.combine_crc64nvme),
        CrcAlgorithm("x-amz-checksum-crc32c", 4, checksums.crc32c, checksums.combine_crc32c),
    )
