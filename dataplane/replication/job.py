"""Bucket replication: turns journal events into one task for each key, and runs those tasks.

A replica is marked in the transaction that writes it and is never replicated again, so two buckets can replicate to
each other. `batch.py` runs a bucket's tasks together, and `key_task.py` does the work of each.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field

from anvil.s3.backoff import Backoff
from dataplane.metadata.journal.event_rows import EventRows
from dataplane.metadata.tasks.kinds import JournalEvent, JournalKind
from dataplane.metadata.tasks.kinds import TaskKind as Kind
from dataplane.metadata.tasks.subqueues import UNBATCHED
from dataplane.metadata.tasks.task_enqueue import NewTask
from dataplane.metadata.tasks.task_rows import TaskRows
from dataplane.metadata.versions.updates.row_updates import REPLICATED_CHANGES
from dataplane.replication.batch import MAX_KEY_BYTES, ReplicationBatch
from dataplane.replication.bucket_context import BucketContext, ReplicationDependencies
from dataplane.replication.key_task import PAUSED_PRIORITY
from dataplane.replication.rows import ReplicationRows
from dataplane.replication.rules import read_replication
from dataplane.tasks.journal_tasks import JournalTaskProducer
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.registry import PeriodicJob, TaskBatching, TaskDefinition, TaskPayload, TaskPostponed
from dataplane.tasks.rules import RetryPolicy

NAME = "replication"
CONCURRENCY = 8
BATCH_KEYS = 64
RETRY = RetryPolicy(Backoff(first_seconds=1.0, factor=3.0, max_seconds=900.0), max_attempts=700)
"""The retry policy, which lasts a week. A destination that recovers is retried within 15 minutes."""
TIMEOUT_SECONDS = 86_400.0
"""The limit for one attempt. Large objects take a long time on slow links."""
_WRITES = frozenset(
    (JournalKind.PUT, JournalKind.COPY, JournalKind.FORM, JournalKind.COMPLETE_UPLOAD, JournalKind.DELETE_MARKER)
)
"""The journal events that create versions to replicate.

As in AWS, lifecycle deletions are left to the destination's own rules.
"""


def key_task(
    bucket_id: int,
    key: str,
    changed: Collection[str] = (),
    *,
    undeleted: bool = False,
    unbatched: bool = False,
    priority: int = 0,
) -> NewTask:
    """Return the task for a key. `changed` has the ids of the versions whose tags, lock or ACL changed."""
    payload: dict[str, object] = {"bucket": bucket_id, "key": key}
    if changed:  # Older releases know this field as "tags". It is an object so that the queue merges it.
        payload["tags"] = dict.fromkeys(changed, True)
    if undeleted:
        payload["undeleted"] = True
    if unbatched:
        payload[UNBATCHED] = True
    return NewTask(Kind.REPLICATE_OBJECT, payload, key=f"{bucket_id}/{key}", priority=priority)


@dataclass(slots=True)
class _KeyEvents:
    changed: set[str] = field(default_factory=set)
    undeleted: bool = False
    size: int = 0


class Replicator:
    def __init__(self, ports: ReplicationDependencies, rows: ReplicationRows, queue: TaskRows) -> None:
        self._queue = queue
        self._ports = ports
        self._rows = rows

    def periodic_job(self, keeper: LeaseManager, events: EventRows) -> PeriodicJob:
        return JournalTaskProducer(NAME, events, self._ports.buckets.bucket_ids, self.tasks).periodic_job(keeper)

    def task_kind(self) -> TaskDefinition:
        return TaskDefinition(
            Kind.REPLICATE_OBJECT,
            self.run,
            retry=RETRY,
            concurrency=CONCURRENCY,
            longest_seconds=TIMEOUT_SECONDS,
            batching=TaskBatching(self.run_batch, BATCH_KEYS, gather_seconds=0.0, one_bucket=True),
        )

    async def tasks(self, events: Sequence[JournalEvent]) -> list[NewTask]:
        """Return one task for each key that the events concern."""
        by_key: dict[tuple[int, str], _KeyEvents] = {}
        for event in events:
            removes_marker = event.kind == JournalKind.DELETE and not event.etag
            if event.kind in _WRITES or event.kind in REPLICATED_CHANGES or removes_marker:
                found = by_key.setdefault((event.bucket_id, event.key), _KeyEvents())
                found.undeleted |= removes_marker
                found.size += event.size
                if event.kind in REPLICATED_CHANGES:
                    found.changed.add(event.version_id)
        buckets = await self._ports.buckets.of({bucket_id for bucket_id, _ in by_key})
        replications = {bucket.id: read_replication(text) for bucket, text in buckets}
        return [
            key_task(bucket_id, key, found.changed, undeleted=found.undeleted, unbatched=found.size > MAX_KEY_BYTES)
            for (bucket_id, key), found in by_key.items()
            if (replication := replications.get(bucket_id)) is not None and replication.concerns(key)
        ]

    async def run(self, payload: TaskPayload) -> None:
        """Run a `key_task`. Raise `ReplicationError` or `TaskPostponed` if it has to run again."""
        [error] = await self.run_batch([payload])
        if error is not None:
            raise error

    async def run_batch(self, payloads: Sequence[TaskPayload]) -> list[Exception | None]:
        """Run tasks of one bucket, and return the error of each that has to run again."""
        [bucket_id] = {int(payload["bucket"]) for payload in payloads}
        found = await self._ports.buckets.of([bucket_id])
        if not found or (replication := read_replication(found[0][1])) is None:
            return [None] * len(payloads)
        keys = [str(payload["key"]) for payload in payloads]
        for key, payload in zip(keys, payloads, strict=True):
            if changed := list(payload.get("tags", ())):
                await self._rows.of_key(bucket_id, key).mark_changed(changed)
            if payload.get("undeleted"):
                await self._rows.of_key(bucket_id, key).mark_undeleted()
        batch = ReplicationBatch(BucketContext(self._ports, self._rows, found[0][0], replication), self._rows)
        await batch.run(keys)
        # These merge into the running tasks, which keep their own priority and run again.
        again = [key_task(bucket_id, key, unbatched=True, priority=PAUSED_PRIORITY) for key in batch.oversized]
        await self._queue.enqueue(again)
        outcomes = batch.outcomes | dict.fromkeys(batch.oversized)
        return [outcomes.get(key, TaskPostponed("", 0.0)) for key in keys]
