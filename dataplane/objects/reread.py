"""Reads stored data again, to verify it, to compute a missing checksum or to use it as the body of a new blob."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Sequence
from concurrent.futures import Executor
from contextlib import aclosing
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from dataplane.checksums import Md5Digest, new_digest
from dataplane.contracts.checksums import Checksum, ChecksumAlgorithm
from dataplane.contracts.objects import ObjectVersion
from dataplane.contracts.storage import BlobRecord
from dataplane.objects.checksums import finish_checksum
from dataplane.objects.compression.blocks import BLOCK_BYTES, encode_first_block, may_shrink
from dataplane.objects.digests import DigestFeed
from dataplane.objects.get import GetService, extents, split_by_blob
from dataplane.ports import Digest

CONCURRENT_CHECKS = 8


class PartOutline(NamedTuple):
    """The attributes of a part that a copy keeps."""

    number: int
    size: int
    etag: str
    checksum: Checksum | None


class ForeignContent(NamedTuple):
    """The content of a version in another region, which can be read once, in order."""

    parts: Sequence[PartOutline]
    read: Callable[[int], AsyncGenerator[bytes]]
    """Yields the given number of further bytes, verified."""

    def body(self, size: int, algorithm: ChecksumAlgorithm | None = None) -> RereadBody:
        return RereadBody(partial(self.read, size), size, algorithm)


class StoredDataReader:
    """Reads versions for the engine's internal use. Each process has one instance."""

    def __init__(self, get_service: GetService, digest_pool: Executor) -> None:
        self._get_service = get_service
        self._digest_pool = digest_pool

    async def verify(self, version: ObjectVersion, start: int, stop: int) -> None:
        """Raise `ObjectDamaged` or `EncryptionKeyMissing` unless the bytes [start, stop) of a version can be read.

        This needs no SSE-C or SSE-KMS key, because integrity is checked below that layer of encryption.
        """
        async with aclosing(self._get_service.read(replace(version, seal=None), start, stop)) as pieces:
            async for piece in pieces:
                del piece

    async def verify_presence(self, version: ObjectVersion) -> None:
        """Raise `ObjectDamaged` if a blob of a version that is too large to read has lost its shards or remote copy."""
        blobs = split_by_blob(version)
        for first in range(0, len(blobs), CONCURRENT_CHECKS):
            checks = (self._verify_blob(*each) for each in blobs[first : first + CONCURRENT_CHECKS])
            for error in await asyncio.gather(*checks, return_exceptions=True):
                if error is not None:
                    raise error

    async def _verify_blob(self, blob: BlobRecord, version: ObjectVersion, held: range) -> None:
        if blob.is_remote:
            await self.verify(version, held.stop - 1, held.stop)
        elif not await self._get_service.seems_complete(blob):  # A read decides, because the shards may have moved.
            await self.verify(version, held.start, held.stop)

    async def needs_conversion(self, version: ObjectVersion, start: int, stop: int, *, compress: bool) -> bool:
        """Return whether a copy of a range would be compressed although the stored data is not, or the reverse."""
        is_compressed = version.compressed_size is not None and (
            not version.parts or any(each.blob.original_size for each in extents(version, start, stop))
        )
        if is_compressed or not compress:
            return is_compressed != compress
        pieces = self._get_service.read(version, start, min(stop, start + BLOCK_BYTES))
        first = b"".join([piece async for piece in pieces])
        loop = asyncio.get_running_loop()
        return may_shrink(first) and bool(await loop.run_in_executor(self._digest_pool, encode_first_block, first))

    async def unpack(self, version: ObjectVersion) -> ObjectVersion:
        """See `GetService.unpack`."""
        return await self._get_service.unpack(version)

    async def checksum(self, version: ObjectVersion, start: int, stop: int, algorithm: ChecksumAlgorithm) -> Checksum:
        """Read the bytes [start, stop) of a version and return their checksum."""
        running = new_digest(algorithm)
        feed = DigestFeed([running], self._digest_pool)
        async with aclosing(self._get_service.read(version, start, stop)) as pieces:
            async for piece in pieces:
                await feed.feed(bytes(piece))
        await feed.drain()
        return finish_checksum(algorithm, running)

    def body(self, version: ObjectVersion, start: int, stop: int, algorithm: ChecksumAlgorithm | None) -> RereadBody:
        """Return the bytes [start, stop) of a version as a body. `algorithm` selects a checksum in addition to MD5."""
        return RereadBody(partial(self._get_service.read, version, start, stop), stop - start, algorithm)


class RereadBody:
    """A `dataplane.ports.Body` over data that is already stored. `read` must verify the data."""

    def __init__(
        self,
        read: Callable[[], AsyncGenerator[bytes | memoryview]],
        length: int,
        algorithm: ChecksumAlgorithm | None,
    ) -> None:
        self._read = read
        self.length = length
        self._md5 = Md5Digest()
        self._algorithm = algorithm
        self._checksum = new_digest(algorithm) if algorithm is not None else None

    @property
    def digests(self) -> Sequence[Digest]:
        return [self._md5] if self._checksum is None else [self._md5, self._checksum]

    async def pieces(self) -> AsyncIterator[bytes]:
        async with aclosing(self._read()) as pieces:
            async for piece in pieces:
                yield bytes(piece)

    def finish(self) -> RereadBody:
        return self

    @property
    def md5_hex(self) -> str:
        return self._md5.digest().hex()

    @property
    def checksum(self) -> Checksum | None:
        if self._algorithm is None or self._checksum is None:
            return None
        return finish_checksum(self._algorithm, self._checksum)
