"""Deletes an unreferenced blob: first its shards on every store, then its row."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable
from uuid import UUID

from dataplane.contracts.storage import BlobRecord
from dataplane.jobs.cleanup.recovery_window import RecoveryWindow
from dataplane.jobs.packing.compaction import SnapshotPeriod
from dataplane.metadata.redundancy.recode_rows import HELD_PRIORITY
from dataplane.objects.metadata_port import ReleasedBlobs
from dataplane.runtime.backoff import Backoff
from dataplane.runtime.failpoints import hit
from dataplane.tasks.registry import TaskDefinition, TaskPayload, TaskPostponed
from dataplane.tasks.rules import RetryPolicy
from dataplane.telemetry import metrics
from dataplane.transport.base import ShardTransport

KIND = "DeleteObject"

GRACE_SECONDS = 60.0
"""The time for which shards outlive their object, so that reads that began before its deletion can finish."""

HELD_SECONDS = 60.0
"""The delay before retrying a blob that a backup is still reading."""
MAX_SNAPSHOT_WAIT_SECONDS = 3600.0

IsHeld = Callable[[UUID], Awaitable[bool]]


class ShardDeletionError(Exception):
    """Some stores were unreachable or failed to delete their shards. The task is retried until all succeed."""


class DeleteObjectHandler:
    """The task handler that deletes a blob. It is idempotent and skips blobs that are gone or still referenced."""

    def __init__(
        self,
        blobs: ReleasedBlobs,
        transport: ShardTransport,
        *,
        grace_seconds: float = GRACE_SECONDS,
        is_held: IsHeld | None = None,
        snapshot_period: SnapshotPeriod | None = None,
        window: RecoveryWindow | None = None,
    ) -> None:
        """Create the handler. `is_held` reports whether an unreferenced blob's shards are still needed."""
        self._blobs = blobs
        self._transport = transport
        self._grace_seconds = grace_seconds
        self._is_held = is_held
        self._snapshot_period = snapshot_period
        self._window = window

    def task_kind(self) -> TaskDefinition:
        # Retry forever, because a store may be unavailable for a long time and giving up would leak its space.
        return TaskDefinition(
            KIND,
            self.run,
            retry=RetryPolicy(Backoff(first_seconds=2.0), max_attempts=None),
            concurrency=8,
            settle_seconds=self._grace_seconds,
        )

    async def run(self, payload: TaskPayload) -> None:
        """Delete the blob given by the payload {"blob_id": ...}. Raises `ShardDeletionError` or `TaskPostponed`."""
        if "in_use" in payload:  # The hold must last even if the blob still has a reference.
            await self._require_unused_by_snapshots(*payload["in_use"])
        blob = await self._blobs.released_blob(UUID(payload["blob_id"]))
        if blob is None:
            return
        if self._is_held is not None and await self._is_held(blob.id):
            raise TaskPostponed("a backup still reads the blob", HELD_SECONDS)
        if self._window is not None:
            await self._window.admit_removal(blob.id)
        await self._remove_shards(blob)
        hit("jobs.shards_removed")
        await self._blobs.delete_blob_row(blob.id)
        hit("jobs.blob_forgotten")

    async def _require_unused_by_snapshots(self, created: float, moved: float) -> None:
        """Postpone the task if a metadata snapshot dates from the time in which the blob was at this location."""
        if self._snapshot_period is None:
            return
        start, end = await self._snapshot_period()
        # A blob that seems to have been created after it moved dates from a time when the clock was ahead.
        if start <= moved + self._grace_seconds and (created <= end or (moved < created and start <= end)):
            # The delay grows with the wait, because the snapshots of a large region are hours apart.
            seconds = min(MAX_SNAPSHOT_WAIT_SECONDS, max(1.0, (time.time() - moved) / 4))
            reason = "a metadata snapshot still refers to the blob's previous location"
            raise TaskPostponed(reason, seconds, priority=HELD_PRIORITY)

    async def _remove_shards(self, blob: BlobRecord) -> None:
        failures = await self._transport.delete(blob.shards_id, dict(enumerate(blob.stores)))
        metrics.SHARD_DELETES_DONE.inc(len(blob.stores) - len(failures))
        if failures:
            metrics.SHARD_DELETES_FAILED.inc(len(failures))
            reasons = "; ".join(sorted({str(failure) for failure in failures.values()}))
            raise ShardDeletionError(f"{len(failures)} of {len(blob.stores)} shards of {blob.id} remain: {reasons}")
