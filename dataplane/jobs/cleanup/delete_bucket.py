"""Aborts the remaining multipart uploads of a deleted bucket, which cannot contain anything else."""

from __future__ import annotations

from typing import Protocol

from anvil.s3.backoff import Backoff
from dataplane.tasks.registry import TaskDefinition, TaskPayload, TaskPostponed
from dataplane.tasks.rules import RetryPolicy

KIND = "DeleteBucket"
BATCH_SIZE = 100
BATCHES_PER_TURN = 5


class BucketUploads(Protocol):
    async def abort_for_deleted_bucket(self, bucket_id: int, *, limit: int) -> int:
        """Abort up to `limit` uploads and return their number, which is 0 if none remain or the bucket is not
        deleted.
        """
        ...


class DeleteBucketHandler:
    """The task handler that cleans up a deleted bucket. It is idempotent, because the bucket accepts no new data."""

    def __init__(self, uploads: BucketUploads) -> None:
        self._uploads = uploads

    def task_kind(self) -> TaskDefinition:
        # Retry forever, because giving up would leak the parts' space.
        retry = RetryPolicy(Backoff(first_seconds=2.0), max_attempts=None)
        return TaskDefinition(KIND, self.run, retry=retry, concurrency=1)

    async def run(self, payload: TaskPayload) -> None:
        """Abort the uploads of the bucket in the payload {"bucket_id": ...}. Raises `TaskPostponed` after a turn."""
        for _ in range(BATCHES_PER_TURN):
            if not await self._uploads.abort_for_deleted_bucket(int(payload["bucket_id"]), limit=BATCH_SIZE):
                return
        raise TaskPostponed("the bucket has more uploads, which are aborted in its next turn", 0)
