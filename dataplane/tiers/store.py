"""Gives a process access to the region's tiers, and reads the content of blobs from them."""

from __future__ import annotations

import time
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from typing import TYPE_CHECKING, Final

from dataplane.contracts.storage import BlobRecord
from dataplane.crypto.keys import KeyRing
from dataplane.erasure.stripes import StripeLayout
from dataplane.errors import TierUnavailable
from dataplane.metadata.database.replica import DatabaseReader
from dataplane.metadata.tiers.lookups import read_tier
from dataplane.runtime.piece_buffer import in_blocks
from dataplane.tiers.layout import CopyLayout
from dataplane.tiers.retries import PATIENT, RetryLimits
from dataplane.tiers.secrets import TierSecrets

if TYPE_CHECKING:
    from dataplane.tiers.bucket import TierBucket
    from dataplane.transport.remote_s3 import RemoteS3Client

CACHE_SECONDS: Final = 5.0
"""The time for which reads may use a tier's previous settings."""


def layout_of(blob: BlobRecord) -> CopyLayout:
    assert blob.tier_copy is not None
    return CopyLayout(blob.tier_copy.id, blob.id, StripeLayout.of(blob).content_bytes)


def read_segments(
    read: Callable[[BlobRecord, int, int], AsyncGenerator[bytes]], blob: BlobRecord, first: int, stop: int | None
) -> AsyncGenerator[bytes]:
    """Yield the segments [first, stop) of a blob, given a function that reads a byte range of its content."""
    stripes = StripeLayout.of(blob)
    size, total = stripes.coded_bytes(0), stripes.content_bytes
    return in_blocks(read(blob, first * size, total if stop is None else min(total, stop * size)), size)


class TierStore:
    """Each process has one instance. It loads no HTTP client until a tier is used."""

    def __init__(self, database: DatabaseReader, ring: KeyRing, limits: RetryLimits = PATIENT) -> None:
        """Create the store. The `limits` decide for how long reads and deletions are retried."""
        self._limits = limits
        self._database = database
        self._ring = ring
        self._client: RemoteS3Client | None = None
        self._buckets: dict[int, tuple[TierBucket, float]] = {}

    async def close(self) -> None:
        for bucket, _ in self._buckets.values():
            bucket.close()
        if self._client is not None:
            await self._client.close()

    async def bucket(self, tier_id: int, *, max_age_seconds: float = 0.0) -> TierBucket:
        """Return a tier's bucket. Raises `TierUnavailable` if the tier is gone."""
        from dataplane.tiers.bucket import TierBucket  # noqa: PLC0415
        from dataplane.transport.remote_s3 import RemoteS3Client  # noqa: PLC0415

        bucket, loaded_at = self._buckets.get(tier_id, (None, 0.0))
        if bucket is not None and time.monotonic() - loaded_at < max_age_seconds:
            return bucket
        tier = await read_tier(self._database, tier_id)
        if tier is None:
            raise TierUnavailable(f"number {tier_id}", "it has been removed")
        bucket, _ = self._buckets.get(tier_id, (None, 0.0))
        if bucket is None or bucket.tier.revision != tier.revision:
            # Admission control already limits downloads, and a second limit would let one tier delay another.
            self._client = self._client or RemoteS3Client(max_connections=0)
            bucket = TierBucket(self._client, tier, TierSecrets.of(tier, self._ring), self._limits)
        self._buckets[tier_id] = bucket, time.monotonic()
        return bucket

    async def bucket_of(self, blob: BlobRecord) -> TierBucket:
        assert blob.tier_copy is not None
        return await self.bucket(blob.tier_copy.tier_id, max_age_seconds=CACHE_SECONDS)

    async def read(self, blob: BlobRecord, start: int, stop: int) -> AsyncGenerator[bytes]:
        """Yield the bytes [start, stop) of a blob's content. Close the iterator. Raises `TierUnavailable`."""
        bucket = await self.bucket_of(blob)
        async with aclosing(bucket.read(layout_of(blob), start, stop)) as pieces:
            async for piece in pieces:
                yield piece

    def segments(self, blob: BlobRecord, first: int = 0, stop: int | None = None) -> AsyncGenerator[bytes]:
        """Yield the blob's segments [first, stop) as `read` does, still under the blob's own encryption."""
        return read_segments(self.read, blob, first, stop)
