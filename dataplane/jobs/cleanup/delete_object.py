"""Deletes unreferenced blobs: first their shards on every store, then their rows.

Blobs are deleted in batches, which share their commits and the syncs of their directories.

Without those syncs, deleted data could return after a power loss, and outlast its row until the next sweep.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Collection, Sequence
from itertools import islice
from uuid import UUID

from anvil.s3.backoff import Backoff
from dataplane.contracts.storage import BlobRecord
from dataplane.jobs.cleanup.recovery_window import RecoveryWindow
from dataplane.jobs.cleanup.snapshot_holds import Lifetime, SnapshotHolds
from dataplane.jobs.redundancy.repair_throttle import DRIVE_SHARE
from dataplane.objects.metadata_port import ReleasedBlobs
from dataplane.runtime.failpoints import hit
from dataplane.tasks.registry import TaskBatching, TaskDefinition, TaskPayload, TaskPostponed
from dataplane.tasks.rules import RetryPolicy
from dataplane.tasks.worker import PERMANENT_ERRORS
from dataplane.telemetry import metrics
from dataplane.transport.base import ShardTransport

KIND = "DeleteObject"

GRACE_SECONDS = 60.0
"""The time for which shards outlive their object, so that reads that began before its deletion can finish."""

HELD_SECONDS = 60.0
"""The delay before retrying a blob that a backup is still reading."""

BATCH_TASKS = 256
MAX_GATHER_SECONDS = 5.0
MAX_PAUSE_SECONDS = 5.0
"""The longest pause for clients after a batch. It bounds how far deletions can fall behind."""

HeldBlobs = Callable[[Sequence[UUID]], Awaitable[Collection[UUID]]]


class ShardDeletionError(Exception):
    """Some stores were unreachable or failed to delete their shards. The task is retried until all succeed."""


class DeleteObjectHandler:
    """The task handler that deletes blobs. It is idempotent and skips blobs that are gone or still referenced."""

    def __init__(
        self,
        blobs: ReleasedBlobs,
        transport: ShardTransport,
        *,
        grace_seconds: float = GRACE_SECONDS,
        held: HeldBlobs | None = None,
        snapshots: SnapshotHolds | None = None,
        window: RecoveryWindow | None = None,
        should_yield: Callable[[float], Awaitable[bool]] | None = None,
    ) -> None:
        """Create the handler.

        `held` returns the unreferenced blobs whose shards are still needed. While `should_yield` is true, a backlog
        takes only a share of the drives' time. It receives the number of blobs per second that this share deletes.
        """
        self._blobs = blobs
        self._transport = transport
        self._grace_seconds = grace_seconds
        self._held = held
        self._snapshots = snapshots
        self._window = window
        self._should_yield = should_yield

    def task_kind(self) -> TaskDefinition:
        # Retry forever, because a store may be unavailable for a long time and giving up would leak its space.
        return TaskDefinition(
            KIND,
            self.run,
            retry=RetryPolicy(Backoff(first_seconds=2.0), max_attempts=None),
            concurrency=1,
            settle_seconds=self._grace_seconds,
            batching=TaskBatching(self.run_batch, BATCH_TASKS, min(MAX_GATHER_SECONDS, self._grace_seconds / 10)),
        )

    async def run(self, payload: TaskPayload) -> None:
        """Delete the blob given by the payload {"blob_id": ...}. Raises `ShardDeletionError` or `TaskPostponed`."""
        [error] = await self.run_batch([payload])
        if error is not None:
            raise error

    async def run_batch(self, payloads: Sequence[TaskPayload]) -> list[Exception | None]:
        """Run several tasks, and return for each the exception that `run` would raise, or None."""
        batch_began = time.monotonic()
        checked, required = _parse(payloads)
        blobs = await self._blobs.released_blobs([each for each in checked if isinstance(each, UUID)])
        errors: dict[UUID, Exception] = {}
        if (blobs or required) and self._snapshots is not None:  # A required hold lasts even if the blob is referenced.
            errors |= await self._snapshots.postponements(blobs, required)
            blobs = [blob for blob in blobs if blob.id not in errors]
        if blobs and self._held is not None:
            held = await self._held([blob.id for blob in blobs])
            errors |= dict.fromkeys(held, TaskPostponed("a backup still reads the blob", HELD_SECONDS))
        if blobs and self._window is not None:
            errors |= await self._window.admit_removals([blob.id for blob in blobs if blob.id not in errors])
        began = time.monotonic()
        errors |= await self._remove([blob for blob in blobs if blob.id not in errors])
        if len(payloads) >= BATCH_TASKS and self._should_yield is not None:
            seconds = time.monotonic() - began
            pause_seconds = min(MAX_PAUSE_SECONDS, seconds * (1 / DRIVE_SHARE - 1))
            if await self._should_yield(len(payloads) / (time.monotonic() - batch_began + pause_seconds)):
                await asyncio.sleep(pause_seconds)
        return [errors.get(each) if isinstance(each, UUID) else each for each in checked]

    async def _remove(self, blobs: Sequence[BlobRecord]) -> dict[UUID, ShardDeletionError]:
        """Remove the blobs' shards and rows, and return the errors of those with remaining shards."""
        blobs = sorted(blobs, key=lambda blob: blob.shards_id)  # This is also the order of their directories.
        names = [(blob.shards_id, index, store) for blob in blobs for index, store in enumerate(blob.stores)]
        results, errors = iter(await self._transport.delete_shards(names) if names else ()), {}
        for blob in blobs:
            failures = [failure for failure in islice(results, len(blob.stores)) if failure is not None]
            metrics.SHARD_DELETES_DONE.inc(len(blob.stores) - len(failures))
            if failures:
                metrics.SHARD_DELETES_FAILED.inc(len(failures))
                reasons = "; ".join(sorted({str(failure) for failure in failures}))
                message = f"{len(failures)} of {len(blob.stores)} shards of {blob.id} remain: {reasons}"
                errors[blob.id] = ShardDeletionError(message)
        if removed := [blob.id for blob in blobs if blob.id not in errors]:
            hit("jobs.shards_removed")
            await self._blobs.delete_blob_rows(removed)
            hit("jobs.blob_forgotten")
        return errors


def _parse(payloads: Sequence[TaskPayload]) -> tuple[list[UUID | Exception], dict[UUID, Lifetime]]:
    """Return each task's blob ID or the reason why it cannot run, and the lifetimes that the tasks name."""
    checked: list[UUID | Exception] = []
    required: dict[UUID, Lifetime] = {}
    for payload in payloads:
        try:
            blob_id = UUID(payload["blob_id"])
            if "in_use" in payload:
                created, released = payload["in_use"]
                required[blob_id] = float(created), float(released)
            checked.append(blob_id)
        except PERMANENT_ERRORS as error:
            checked.append(error)
    return checked, required
