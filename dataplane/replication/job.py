"""Bucket replication: turns journal events into one task for each key, and runs those tasks.

A replica is marked in the transaction that writes it and is never replicated again, so two buckets can replicate to
each other. `key_task.py` does the work of a task.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field

from dataplane.metadata.journal.event_rows import EventRows
from dataplane.metadata.tasks.kinds import JournalEvent, JournalKind
from dataplane.metadata.tasks.kinds import TaskKind as Kind
from dataplane.metadata.tasks.task_enqueue import NewTask
from dataplane.metadata.versions.updates.row_updates import REPLICATED_CHANGES
from dataplane.replication.key_task import KeyReplication, ReplicationDependencies
from dataplane.replication.rows import ReplicationRows
from dataplane.replication.rules import read_replication
from dataplane.runtime.backoff import Backoff
from dataplane.tasks.journal_tasks import JournalTaskProducer
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.registry import PeriodicJob, TaskDefinition, TaskPayload
from dataplane.tasks.rules import RetryPolicy

NAME = "replication"
CONCURRENCY = 8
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
    bucket_id: int, key: str, changed: Collection[str] = (), *, undeleted: bool = False, priority: int = 0
) -> NewTask:
    """Return the task for a key. `changed` has the ids of the versions whose tags, lock or ACL changed."""
    payload: dict[str, object] = {"bucket": bucket_id, "key": key}
    if changed:  # Older releases know this field as "tags". It is an object so that the queue merges it.
        payload["tags"] = dict.fromkeys(changed, True)
    if undeleted:
        payload["undeleted"] = True
    return NewTask(Kind.REPLICATE_OBJECT, payload, key=f"{bucket_id}/{key}", priority=priority)


@dataclass(slots=True)
class _KeyEvents:
    changed: set[str] = field(default_factory=set)
    undeleted: bool = False


class Replicator:
    def __init__(self, ports: ReplicationDependencies, rows: ReplicationRows) -> None:
        self._ports = ports
        self._rows = rows

    def periodic_job(self, keeper: LeaseManager, events: EventRows) -> PeriodicJob:
        return JournalTaskProducer(NAME, events, self._ports.buckets.bucket_ids, self.tasks).periodic_job(keeper)

    def task_kind(self) -> TaskDefinition:
        return TaskDefinition(
            Kind.REPLICATE_OBJECT, self.run, retry=RETRY, concurrency=CONCURRENCY, longest_seconds=TIMEOUT_SECONDS
        )

    async def tasks(self, events: Sequence[JournalEvent]) -> list[NewTask]:
        """Return one task for each key that the events concern."""
        by_key: dict[tuple[int, str], _KeyEvents] = {}
        for event in events:
            removes_marker = event.kind == JournalKind.DELETE and not event.etag
            if event.kind in _WRITES or event.kind in REPLICATED_CHANGES or removes_marker:
                found = by_key.setdefault((event.bucket_id, event.key), _KeyEvents())
                found.undeleted |= removes_marker
                if event.kind in REPLICATED_CHANGES:
                    found.changed.add(event.version_id)
        buckets = await self._ports.buckets.of({bucket_id for bucket_id, _ in by_key})
        replications = {bucket.id: read_replication(text) for bucket, text in buckets}
        return [
            key_task(bucket_id, key, found.changed, undeleted=found.undeleted)
            for (bucket_id, key), found in by_key.items()
            if (replication := replications.get(bucket_id)) is not None and replication.concerns(key)
        ]

    async def run(self, payload: TaskPayload) -> None:
        """Run a `key_task`. Raise `ReplicationError` or `TaskPostponed` if it has to run again."""
        key = str(payload["key"])
        for bucket, text in await self._ports.buckets.of([int(payload["bucket"])]):
            replication = read_replication(text)
            if replication is None:
                return
            rows = self._rows.of_key(bucket.id, key)
            if changed := list(payload.get("tags", ())):
                await rows.mark_changed(changed)
            if payload.get("undeleted"):
                await rows.mark_undeleted()
            await KeyReplication(self._ports, rows, bucket, key, replication).run()
