"""Replication of buckets: new versions and delete markers are copied to where the rules of their bucket say.

Events of the journal become a task for each key, which copies all versions that wait, in their order and with their
ids. A copy is marked in the transaction that makes it, so it is never replicated again, and two buckets can replicate
to each other. Must not know: who stores rules.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from functools import partial
from typing import Protocol

from dataplane import metrics
from dataplane.contracts import BucketRecord, DeleteItem, ObjectAttributes, ObjectVersion, Versioning
from dataplane.errors import DomainError, MarkerNotAllowed, NotFound
from dataplane.guards import Guards
from dataplane.jobs.journal_tasks import JournalTasks
from dataplane.jobs.leased import LeaseKeeper
from dataplane.lifecycle.replication import Replication, ReplicationRule, read_replication
from dataplane.metadata.journal.event_rows import EventRows
from dataplane.metadata.redundancy.replication_rows import ReplicationRows, WaitingVersion
from dataplane.metadata.tasks.kinds import JournalEvent, JournalKind, ReplicationStatus
from dataplane.metadata.tasks.kinds import TaskKind as Kind
from dataplane.metadata.tasks.task_enqueue import NewTask
from dataplane.metadata.versions.version_ids import replica_id
from dataplane.objects.store import ObjectStore
from dataplane.tasks.registry import Payload, PeriodicJob, TaskKind
from dataplane.tasks.rules import Backoff, RetryPolicy
from dataplane.usage.quotas import QuotaKeeper

NAME = "replication"
CONCURRENCY = 8
RETRY = RetryPolicy(Backoff(first_seconds=1.0, factor=3.0, most_seconds=900.0), max_attempts=700)
"""For a week; a destination that is back has what it missed within 15 minutes."""
LONGEST_SECONDS = 86_400.0
"""Of one attempt: large objects take their time on slow lines."""
_TAGS = (JournalKind.TAGS, JournalKind.NO_TAGS)
_WANTED = frozenset(
    (
        JournalKind.PUT,
        JournalKind.COPY,
        JournalKind.FORM,
        JournalKind.COMPLETE_UPLOAD,
        JournalKind.DELETE_MARKER,
        *_TAGS,
    )
)
"""What lifecycle rules delete is left to the rules of the destination, as at AWS."""


class ReplicatedBuckets(Protocol):
    """The region's buckets, never from a cache."""

    async def bucket_ids(self) -> Sequence[int]:
        """Of all that have a replication configuration."""
        ...

    async def of(self, bucket_ids: Collection[int]) -> Sequence[tuple[BucketRecord, str]]:
        """Those of them, with the configuration."""
        ...

    async def named(self, name: str) -> BucketRecord | None: ...


class RemoteCopies(Protocol):
    """Copies at S3 endpoints elsewhere. Raises `NotReplicatedError`."""

    async def put(
        self,
        bucket: BucketRecord,
        source: ObjectVersion,
        rule: ReplicationRule,
        read: Callable[[int, int], AsyncGenerator[bytes | memoryview, None]],
    ) -> None:
        """`read` gives the bytes [start, stop)."""
        ...

    async def delete(self, bucket: BucketRecord, key: str, version_id: str, rule: ReplicationRule) -> None:
        """Puts a delete marker there."""
        ...

    async def tag(self, bucket: BucketRecord, source: ObjectVersion, rule: ReplicationRule) -> None:
        """Gives the copy the tags that `source` has now."""
        ...


class NotReplicatedError(Exception):
    """Why a version is not at its destination. It is tried again."""


def key_task(bucket_id: int, key: str, tagged: Mapping[str, bool], priority: int = 0) -> NewTask:
    payload = {"bucket": bucket_id, "key": key, **({"tags": tagged} if tagged else {})}
    return NewTask(Kind.REPLICATE_OBJECT, payload, key=f"{bucket_id}/{key}", priority=priority)


def _id_of(bucket: BucketRecord, key: str, version_id: str, created: datetime) -> str:
    """The copy's. A null version has none of its own, and is one among others there."""
    return replica_id(version_id, created, f"{bucket.name}/{key}")


class Replicator:
    def __init__(
        self,
        buckets: ReplicatedBuckets,
        objects: ObjectStore,
        rows: ReplicationRows,
        quotas: QuotaKeeper,
        remote: RemoteCopies,
    ) -> None:
        """`quotas`: those of destinations count here too."""
        self._remote = remote
        self._buckets = buckets
        self._quotas = quotas
        self._objects = objects
        self._rows = rows

    def periodic_job(self, keeper: LeaseKeeper, events: EventRows) -> PeriodicJob:
        return JournalTasks(NAME, events, self._buckets.bucket_ids, self.tasks).periodic_job(keeper)

    def task_kind(self) -> TaskKind:
        return TaskKind(
            Kind.REPLICATE_OBJECT, self.run, retry=RETRY, concurrency=CONCURRENCY, longest_seconds=LONGEST_SECONDS
        )

    async def tasks(self, events: Sequence[JournalEvent]) -> list[NewTask]:
        """One for each key."""
        wanted: dict[tuple[int, str], dict[str, bool]] = {}
        for event in events:
            if event.kind in _WANTED:
                tagged = wanted.setdefault((event.bucket_id, event.key), {})
                if event.kind in _TAGS:
                    tagged[event.version_id] = True
        found = await self._buckets.of({bucket_id for bucket_id, _ in wanted})
        replications = {bucket.id: read_replication(text) for bucket, text in found}
        return [
            key_task(bucket_id, key, tagged)
            for (bucket_id, key), tagged in wanted.items()
            if (replication := replications.get(bucket_id)) is not None and replication.concerns(key)
        ]

    async def run(self, payload: Payload) -> None:
        """`payload`: {"bucket": <id>, "key": "...", "tags": {"<id of a version whose tags changed>": true}}.

        Raises `NotReplicatedError`.
        """
        key = str(payload["key"])
        for bucket, text in await self._buckets.of([int(payload["bucket"])]):
            replication, after = read_replication(text), 0
            while replication is not None and (
                versions := await self._rows.waiting(bucket.id, key, replication.since, after)
            ):
                for version in versions:
                    rules = replication.rules_for(
                        key, version.created, version.tags or {}, marker=version.delete_marker
                    )
                    if rules:
                        await self._replicate(bucket, key, version, rules)
                after = versions[-1].row_id
            if replication is not None:
                for version_id in payload.get("tags", ()):
                    await self._tag(bucket, key, version_id, replication)

    async def _replicate(
        self, bucket: BucketRecord, key: str, version: WaitingVersion, rules: Sequence[ReplicationRule]
    ) -> None:
        """To all destinations. The versions behind one that fails wait with it, since their order counts."""
        try:
            for rule in rules:
                await (self._send if rule.remote else self._copy)(bucket, key, version, rule)
        except (DomainError, NotReplicatedError) as error:
            metrics.REPLICATED.labels("failed").inc()
            await self._rows.note(bucket.id, key, version.version_id, ReplicationStatus.FAILED)
            raise NotReplicatedError(f"{bucket.name}/{key}, version {version.version_id}: {error}") from error
        metrics.REPLICATED.labels("replicated").inc()
        await self._rows.note(bucket.id, key, version.version_id, ReplicationStatus.COMPLETED)

    async def _tag(self, bucket: BucketRecord, key: str, version_id: str, replication: Replication) -> None:
        """What waits is copied with its tags; those of a replica are changed where its original is."""
        try:
            source = await self._objects.head(bucket, key, version_id)
        except (NotFound, MarkerNotAllowed):
            return
        if source.replication != ReplicationStatus.COMPLETED:
            return
        copy = replace(source, version_id=_id_of(bucket, key, version_id, source.last_modified))
        for rule in replication.rules_for(key, source.last_modified, source.tags):
            if rule.remote:
                await self._remote.tag(bucket, copy, rule)
            elif (target := await self._buckets.named(rule.bucket)) is not None:
                with suppress(NotFound):
                    await self._objects.put_tags(target, key, copy.version_id, source.tags)

    async def _send(self, bucket: BucketRecord, key: str, version: WaitingVersion, rule: ReplicationRule) -> None:
        identifier = _id_of(bucket, key, version.version_id, version.created)
        if version.delete_marker:
            await self._remote.delete(bucket, key, identifier, rule)
            return
        try:
            source = await self._objects.open(bucket, key, version.version_id)
        except NotFound:
            return  # it was deleted meanwhile
        copy = replace(source, version_id=identifier)
        await self._remote.put(bucket, copy, rule, partial(self._objects.read, source))

    async def _copy(self, bucket: BucketRecord, key: str, version: WaitingVersion, rule: ReplicationRule) -> None:
        target = await self._buckets.named(rule.bucket)
        if target is None:
            raise NotReplicatedError(f"there is no bucket {rule.bucket!r} in this region; create it")
        state = await self._objects.bucket_state(target)
        if state.versioning is not Versioning.ENABLED:
            raise NotReplicatedError(f"versioning is not enabled in the bucket {rule.bucket!r}; enable it")
        identifier = _id_of(bucket, key, version.version_id, version.created)
        if await self._has(target, key, identifier):
            return
        guards = Guards(replica_of=identifier)
        if version.delete_marker:
            [outcome] = await self._objects.delete(target, [DeleteItem(key, conditions=guards)])
            if isinstance(outcome, DomainError):
                raise outcome
            return
        try:
            source = await self._objects.open(bucket, key, version.version_id)
        except NotFound:
            return  # it was deleted meanwhile
        locked = state.object_lock
        attributes = ObjectAttributes(
            headers=source.headers,
            user_metadata=source.user_metadata,
            tags=source.tags,
            storage_class=rule.storage_class or source.storage_class,
            owner=source.owner,
            retain_until=source.retain_until if locked else None,
            lock_mode=source.lock_mode if locked else "",
            legal_hold=source.legal_hold if locked else None,
            acl=source.acl,
        )
        async with self._quotas.room(target, objects=1, size=source.size):
            await self._objects.copy(bucket, source, target, key, attributes, guards)

    async def _has(self, bucket: BucketRecord, key: str, version_id: str) -> bool:
        """An earlier attempt may have ended before it could say so."""
        try:
            await self._objects.head(bucket, key, version_id)
        except MarkerNotAllowed:
            return True
        except NotFound:
            return False
        return True
