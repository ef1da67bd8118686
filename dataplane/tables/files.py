"""Reads and writes metadata files as the caller, under the rules of the corresponding S3 requests.

A table's row has the SHA-256 of its validated file. Without it, anyone who may overwrite the file could bypass
validation and add fields to the responses of other clients.
"""

from __future__ import annotations

import asyncio
import hashlib
import logging
import re
import uuid
import zlib
from collections.abc import Awaitable, Callable, Iterable
from contextlib import aclosing
from dataclasses import dataclass
from typing import Final

from dataplane.contracts.buckets import BucketRecord
from dataplane.errors import DomainError, NoSuchKey
from dataplane.objects.delegation import Delegate
from dataplane.tables.documents import MAX_METADATA_BYTES, check_metadata_size
from dataplane.tables.errors import bad_request

logger = logging.getLogger("dataplane.tables.files")

SUFFIX: Final = ".metadata.json"
_VERSION: Final = re.compile(r"/v?([0-9]{1,18})[-.][^/]*$")
_GZIP_MAGIC: Final = b"\x1f\x8b"
_INLINE_HASH_BYTES: Final = 1 << 20


@dataclass(frozen=True, slots=True)
class MetadataFiles:
    bucket: BucketRecord
    delegate: Delegate
    reserve_memory: Callable[[str, int], Awaitable[None]]
    """Reserves memory until the request ends, given the key and the size of a file."""

    async def read(self, key: str) -> bytes | None:
        """Return the uncompressed content of a file, or None if it does not exist."""
        try:
            version = await self.delegate.open(self.bucket, key)
        except NoSuchKey:
            return None
        check_metadata_size(version.size)
        await self.reserve_memory(key, version.size)
        async with aclosing(self.delegate.read(version, 0, version.size)) as pieces:
            text = b"".join([bytes(piece) async for piece in pieces])
        if not text.startswith(_GZIP_MAGIC):
            return text
        await self.reserve_memory(key, MAX_METADATA_BYTES)
        try:
            text = await asyncio.to_thread(zlib.decompressobj(wbits=31).decompress, text, MAX_METADATA_BYTES + 1)
        except zlib.error as error:
            raise bad_request(f"The metadata file {key!r} is not valid gzip: {error}") from None
        check_metadata_size(len(text))
        return text

    async def write(self, key: str, text: bytes) -> None:
        await self.delegate.put(self.bucket, key, text, content_type="application/json")

    async def discard(self, keys: Iterable[str]) -> None:
        """Delete files that no table refers to. A failure only leaves orphans, so it does not fail the request."""
        try:
            for key in keys:
                await self.delegate.delete(self.bucket, key)
        except DomainError as error:
            logger.info("An unused Iceberg metadata file in %r was not deleted: %s", self.bucket.name, error)


def next_key(prefix: str, previous_key: str) -> str:
    """Return a unique key for the metadata file that follows `previous_key`, which is empty for a new table."""
    match = _VERSION.search(previous_key)
    return f"{prefix}metadata/{int(match[1]) + 1 if match else 0:05}-{uuid.uuid4()}{SUFFIX}"


async def digest_of(text: bytes) -> str:
    if len(text) <= _INLINE_HASH_BYTES:
        return hashlib.sha256(text).hexdigest()
    return (await asyncio.to_thread(hashlib.sha256, text)).hexdigest()
