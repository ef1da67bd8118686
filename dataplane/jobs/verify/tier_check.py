"""Verifies a blob's copy on its tier."""

from __future__ import annotations

from collections.abc import Sequence
from concurrent.futures import Executor
from contextlib import aclosing
from dataclasses import replace

from dataplane.contracts.storage import BlobRecord
from dataplane.errors import EncryptionKeyMissing, ObjectDamaged, TierCopyDamaged, TierUnavailable
from dataplane.jobs.verify.verdicts import HEALTHY, Redundancy, VerifyDepth, VerifyResult, VerifyTotals
from dataplane.objects.digests import DigestFeed
from dataplane.ports import Digest
from dataplane.shards.maintenance.inspect import ThrottleCallback
from dataplane.shards.reading.reader import ShardReader
from dataplane.tiers.store import layout_of


def tier_verdict(error: TierUnavailable) -> VerifyResult:
    if isinstance(error, TierCopyDamaged):
        return VerifyResult(Redundancy.LOST, detail=error.detail)
    detail = f"{error.detail} The data may be intact, so do not delete the object."
    return VerifyResult(Redundancy.UNREACHABLE, detail=detail)


class TierCheck:
    """Verifies the copies of blobs on tiers.

    Only the depth READ downloads a copy, because downloads often cost money. The other depths check that it exists.
    """

    def __init__(
        self,
        reader: ShardReader,
        pool: Executor,
        totals: VerifyTotals,
        depth: VerifyDepth,
        pace: ThrottleCallback | None,
    ) -> None:
        self._reader = reader
        self._pool = pool
        self._totals = totals
        self._depth = depth
        self._pace = pace

    async def verify(self, blob: BlobRecord, digests: Sequence[Digest] = ()) -> VerifyResult:
        """Return the verdict for the copy alone."""
        assert self._reader.tiers is not None
        try:
            bucket = await self._reader.tiers.bucket_of(blob)
            self._totals.profiles[f"tier {bucket.tier.name}"] += 1
            if self._depth is VerifyDepth.READ:
                await self._read(replace(blob, stores=()), digests)
            else:
                await bucket.verify_presence(layout_of(blob))
        except TierUnavailable as error:
            return tier_verdict(error)
        except (ObjectDamaged, EncryptionKeyMissing) as error:
            return VerifyResult(Redundancy.LOST, detail=f"decryption failed: {error}")
        return HEALTHY

    async def _read(self, blob: BlobRecord, digests: Sequence[Digest]) -> None:
        feed = DigestFeed(digests, self._pool)
        try:
            async with aclosing(self._reader.read(blob, 0, blob.size)) as pieces:
                async for piece in pieces:
                    self._totals.bytes_read += len(piece)
                    await feed.feed(bytes(piece))
                    if self._pace is not None:
                        await self._pace(len(piece))
        finally:
            await feed.drain()
