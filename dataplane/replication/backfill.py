"""Scans a bucket, a page of keys at a time, and enqueues a task for each key that has versions to replicate.

The scan keeps its position in its own task, so a worker that dies repeats at most one page.
"""

from __future__ import annotations

from uuid import uuid4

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


def bucket_task(bucket_id: int, *, verify: bool = False) -> NewTask:
    """Return the task that scans a bucket from its first key.

    `verify` also checks the replicas of completed versions. A scan that verifies keeps doing so when it is restarted.
    """
    return _scan_task(bucket_id, after="", keys=0, requested=uuid4().hex, **({"verify": True} if verify else {}))


def _scan_task(bucket_id: int, **fields: object) -> NewTask:
    """Return a task whose fields replace those of the bucket's queued scan.

    `after` is the last key that was scanned, and `keys` counts those enqueued. A page that is under way overwrites
    both, so they are valid only while `running` names the scan that was last `requested`.
    """
    return NewTask(Kind.REPLICATE_BUCKET, {"bucket": bucket_id, **fields}, key=str(bucket_id))


class ReplicationBackfill:
    def __init__(self, buckets: ReplicatedBuckets, rows: ReplicationRows, queue: TaskRows) -> None:
        self._buckets = buckets
        self._rows = rows
        self._queue = queue

    def task_kind(self) -> TaskDefinition:
        return TaskDefinition(Kind.REPLICATE_BUCKET, self.run, concurrency=1)

    async def run(self, payload: TaskPayload) -> None:
        """Handle one page. Enqueuing the next page changes this task, which makes it run again."""
        requested = payload.get("requested")
        after, count = (str(payload["after"]), int(payload["keys"])) if payload.get("running") == requested else ("", 0)
        for bucket, text in await self._buckets.of([int(payload["bucket"])]):
            replication = read_replication(text)
            keys = await self._rows.keys(bucket.id, after)
            if replication is None or not keys:
                return
            if await self._rows.has_queued(bucket.id, MAX_QUEUED):
                raise TaskPostponed("Enough keys are waiting to be replicated.", QUEUE_FULL_DELAY_SECONDS)
            covered = [key for key in keys if replication.concerns(key)]
            if payload.get("verify") or payload.get("again"):  # Older releases wrote "again".
                await self._rows.mark_for_verification(bucket.id, covered)
            waiting = await self._rows.pending_keys(bucket.id, covered, replication.since)
            following = _scan_task(bucket.id, after=keys[-1], keys=count + len(waiting), running=requested)
            tasks = [key_task(bucket.id, key, priority=_BACKFILL_PRIORITY) for key in waiting]
            await self._queue.make_due(Kind.REPLICATE_OBJECT, [task.key for task in tasks if task.key])
            await self._queue.enqueue([*tasks, following])
