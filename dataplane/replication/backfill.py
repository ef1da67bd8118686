"""Scans a bucket, a page of keys at a time, and enqueues a task for each key that has versions to replicate.

The scan keeps its position in its own task, so a worker that dies repeats at most one page.
"""

from __future__ import annotations

from dataplane.metadata.tasks.kinds import TaskKind as Kind
from dataplane.metadata.tasks.task_enqueue import NewTask
from dataplane.metadata.tasks.task_rows import TaskRows
from dataplane.replication.bucket_context import ReplicatedBuckets
from dataplane.replication.job import key_task
from dataplane.replication.rows import ReplicationRows
from dataplane.replication.rules import read_replication
from dataplane.tasks.registry import TaskDefinition, TaskPayload, TaskPostponed

MAX_QUEUED = 20_000
"""The number of a bucket's queued keys at which its scan pauses. The backlog of other buckets does not count."""
QUEUE_FULL_DELAY_SECONDS = 5.0
_BACKFILL_PRIORITY = 1


def bucket_task(bucket_id: int, after: str = "", keys: int = 0, *, verify: bool = False) -> NewTask:
    """Return the task that scans the keys after `after`. `keys` counts the keys that it has enqueued so far.

    `verify` also checks the replicas of completed versions. A scan that verifies keeps doing so when it is restarted.
    """
    payload = {"bucket": bucket_id, "after": after, "keys": keys, **({"verify": True} if verify else {})}
    return NewTask(Kind.REPLICATE_BUCKET, payload, key=str(bucket_id))


class ReplicationBackfill:
    def __init__(self, buckets: ReplicatedBuckets, rows: ReplicationRows, queue: TaskRows) -> None:
        self._buckets = buckets
        self._rows = rows
        self._queue = queue

    def task_kind(self) -> TaskDefinition:
        return TaskDefinition(Kind.REPLICATE_BUCKET, self.run, concurrency=1)

    async def run(self, payload: TaskPayload) -> None:
        """Handle one page. Enqueuing the next page changes this task, which makes it run again."""
        for bucket, text in await self._buckets.of([int(payload["bucket"])]):
            replication = read_replication(text)
            keys = await self._rows.keys(bucket.id, str(payload["after"]))
            if replication is None or not keys:
                return
            if await self._rows.has_queued(bucket.id, MAX_QUEUED):
                raise TaskPostponed("Enough keys are waiting to be replicated.", QUEUE_FULL_DELAY_SECONDS)
            covered = [key for key in keys if replication.concerns(key)]
            if payload.get("verify") or payload.get("again"):  # Older releases wrote "again".
                await self._rows.mark_for_verification(bucket.id, covered)
            waiting = await self._rows.pending_keys(bucket.id, covered, replication.since)
            following = bucket_task(bucket.id, keys[-1], int(payload["keys"]) + len(waiting))
            tasks = [key_task(bucket.id, key, priority=_BACKFILL_PRIORITY) for key in waiting]
            await self._queue.make_due(Kind.REPLICATE_OBJECT, [task.key for task in tasks if task.key])
            await self._queue.enqueue([*tasks, following])
