"""Copies blobs between the stores and a tier, and deletes copies that are no longer needed.

A transition records its upload, sends the content, reads it back, and only then switches the blob's row. After a crash
at any point, the blob is complete in the place that its row names, and the next attempt releases the unused copy.
"""

from __future__ import annotations

import logging
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import aclosing, asynccontextmanager
from dataclasses import replace
from uuid import UUID

from anvil.s3.backoff import Backoff
from dataplane.contracts.storage import BlobRecord
from dataplane.erasure.stripes import StripeLayout
from dataplane.errors import TierCopyDamaged, TierUnavailable
from dataplane.jobs.shard_replacement import replace_shards
from dataplane.metadata.redundancy.recode_rows import RecodeRows
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.metadata.tiers.copy_rows import TierCopyRows
from dataplane.runtime.failpoints import hit
from dataplane.shards.blob_ids import new_blob_id, recoded_id
from dataplane.shards.maintenance.coded_content import write_content
from dataplane.shards.maintenance.recoding import SegmentVerifier
from dataplane.shards.reading.coded_segments import read_content
from dataplane.shards.writing.writer import ShardWriter
from dataplane.tasks.registry import FailedWithPriority, TaskDefinition, TaskPayload, TaskPostponed
from dataplane.tasks.rules import RetryPolicy
from dataplane.tiers.bucket import TierBucket
from dataplane.tiers.layout import CopyLayout
from dataplane.tiers.store import TierStore, layout_of

logger = logging.getLogger("dataplane.jobs.tiering.transfers")

RETRY_FOREVER = RetryPolicy(Backoff(first_seconds=2.0), max_attempts=None)
MAX_WAIT_SECONDS = 3600.0
WAITING_PRIORITY = 1
"""The priority of tasks whose tier is paused or unreachable, so that they do not delay others."""


class TierTransfers:
    def __init__(
        self,
        tiers: TierStore,
        copies: TierCopyRows,
        blobs: RecodeRows,
        writer: ShardWriter,
        *,
        verifier_of: Callable[[BlobRecord], SegmentVerifier],
        grace_seconds: float,
    ) -> None:
        self._tiers = tiers
        self._copies = copies
        self._blobs = blobs
        self._writer = writer
        self._transport = writer.transport
        self._verifier_of = verifier_of
        self._grace_seconds = grace_seconds

    def deletion_task(self) -> TaskDefinition:
        # The delay lets a remote finish the upload of a process that was killed.
        return TaskDefinition(
            TaskKind.DELETE_TIER_COPY, self.delete, RETRY_FOREVER, concurrency=8, settle_seconds=self._grace_seconds
        )

    async def upload(self, blob: BlobRecord, tier_id: int, *, keep_shards: bool) -> None:
        """Copy a blob to a tier. The caller must reload it, because a concurrent change can prevent the switch."""
        copy = CopyLayout(new_blob_id(), blob.id, StripeLayout.of(blob).content_bytes)
        async with self._using(tier_id) as bucket:
            await bucket.require_lasting()
            if not await self._copies.record(bucket.tier, copy.id, blob.id, copy.size):
                return
            hit("tiers.recorded")
            await bucket.write(copy, self._verified_content(blob))
            hit("tiers.uploaded")
            await bucket.verify(copy)
            await bucket.require_lasting(copy)
            hit("tiers.verified")
            await self._copies.adopt(bucket.tier, copy.id, blob, blob if keep_shards else _without_shards(blob))
            hit("tiers.switched")
            if await self._copies.find(copy.id) is None:
                await bucket.delete(copy)  # This process was so slow that the copy's deletion ran before its upload.

    async def drop_shards(self, blob: BlobRecord) -> None:
        """Release the shards of a restored blob if its copy is still intact. Otherwise give up the copy."""
        assert blob.tier_copy is not None
        async with self._using(blob.tier_copy.tier_id) as bucket:
            await bucket.require_lasting(layout_of(blob))
            try:
                await bucket.verify(layout_of(blob))
            except TierCopyDamaged as damage:
                logger.warning("Replacing a damaged copy", extra={"blob": str(blob.id), "reason": damage.reason})
                await self._copies.detach(blob)
            else:
                await self._copies.adopt(bucket.tier, blob.tier_copy.id, blob, _without_shards(blob))

    async def recall(self, blob: BlobRecord) -> None:
        """Give a remote blob local shards. It keeps its copy on the tier."""
        assert blob.tier_copy is not None
        new = replace(blob, coded_as=recoded_id(blob.id))
        async with self._using(blob.tier_copy.tier_id, changes=False), aclosing(self._tiers.segments(blob)) as segments:
            new = await write_content(self._transport, new, segments, self._writer.settings, is_new=True)
        hit("tiers.recalled")
        await replace_shards(self._transport, self._blobs, blob, new)

    async def delete(self, payload: TaskPayload) -> None:
        copy = await self._copies.find(UUID(payload["copy_id"]))
        if copy is None or not copy.is_released:
            return
        if payload.get("after") and await self._copies.is_awaiting_deletion(UUID(payload["after"])):
            reason = "a download or a metadata snapshot may still need the copy"
            raise TaskPostponed(reason, max(1.0, 5 * self._grace_seconds), priority=WAITING_PRIORITY)
        async with self._using(copy.tier_id) as bucket:
            await bucket.delete(CopyLayout(copy.id, copy.blob_id, copy.size))
        hit("tiers.deleted")
        await self._copies.forget(copy.id)

    @asynccontextmanager
    async def _using(self, tier_id: int, *, changes: bool = True) -> AsyncIterator[TierBucket]:
        """Yield a tier's bucket. If it is paused or unreachable, postpone the task; a longer outage waits longer."""
        bucket = await self._tiers.bucket(tier_id)
        if changes and bucket.tier.paused:
            raise TaskPostponed(f"the tier {bucket.tier.name} is paused", MAX_WAIT_SECONDS, priority=WAITING_PRIORITY)
        try:
            if bucket.outage.reason:
                await bucket.check_reads()
            yield bucket
        except TierUnavailable as error:
            if not bucket.outage.reason:
                raise FailedWithPriority(error.detail, priority=WAITING_PRIORITY) from None
            seconds = min(MAX_WAIT_SECONDS, 2 + bucket.outage.seconds / 2)
            raise TaskPostponed(error.detail, seconds, priority=WAITING_PRIORITY) from None

    async def _verified_content(self, blob: BlobRecord) -> AsyncGenerator[bytes]:
        verify, index = self._verifier_of(blob), 0
        async with aclosing(read_content(self._transport, blob)) as segments:
            async for segment in segments:
                verify(index, segment)
                index += 1
                yield segment


def _without_shards(blob: BlobRecord) -> BlobRecord:
    return replace(blob, coded_as=recoded_id(blob.id), stores=())
