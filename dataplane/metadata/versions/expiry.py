"""Pages through versions for lifecycle rules, and expires or transitions those that have not changed since.

A client may replace, tag or restore an object between the scan and the delete. Each change therefore identifies the
version as it was scanned, and its transaction checks that again under the key's lock.
"""

from __future__ import annotations

import enum
from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from itertools import compress
from typing import Any

from psycopg.rows import TupleRow

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import DeleteItem
from dataplane.lifecycle.rules import Candidates
from dataplane.metadata.database.arrays import Int8Array, TextArray
from dataplane.metadata.database.deadline_guard import write_before
from dataplane.metadata.database.key_locks import LOCK_KEYS
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import OBJECT_VERSION, TASK, columns, statement
from dataplane.metadata.listings.inventory import PAGE_OF_VERSIONS, InventoryCursor, page_parameters
from dataplane.metadata.models import ObjectVersionRow
from dataplane.metadata.records.rows import WRITTEN
from dataplane.metadata.tasks.kinds import JournalKind, ReplicationStatus, TaskKind
from dataplane.metadata.tiers.lookups import tier_ids
from dataplane.metadata.versions.key_lock import LockedRow, lock_versions
from dataplane.metadata.versions.removal import Delete, delete_versions, next_batch
from dataplane.metadata.versions.updates.row_updates import update_statement
from dataplane.telemetry.metrics import DATABASE_LIST

MAX_SKIPPED_KEYS = 50_000
"""The most current versions that one statement examines for a candidate."""
SINGLE_CHANGES = 32
"""The number of changes per transaction, if each needs statements of its own."""

_SCANNED_FIELDS = (
    "id",
    "change",
    "key",
    "version_id",
    "is_current",
    "delete_marker",
    "size",
    "created",
    "tags",
    "storage_class",
)

# Older releases set no status on lifecycle delete markers, which are never replicated. A marker without a status
# therefore counts as pending only while its key has a task, or while it is new enough to still get one.
_UNREPLICATED = f"""
    CASE
        WHEN v.replication IS NOT NULL
            THEN v.replication IN ('{ReplicationStatus.PENDING}', '{ReplicationStatus.FAILED}')
        WHEN NOT v.delete_marker OR {WRITTEN} > now() - interval '1 hour' THEN true
        ELSE (
            SELECT true FROM {TASK} t
            WHERE t.kind = '{TaskKind.REPLICATE_OBJECT}' AND NOT t.dead
                AND t.key = v.bucket_id || '/' || v.key COLLATE "default"
        ) IS NOT NULL
    END
"""

SCAN_VERSIONS = statement(
    f"""
    SELECT {columns(ObjectVersionRow, *_SCANNED_FIELDS, prefix="v.")},
        v.legal_hold IS TRUE OR coalesce(v.retain_until > now(), false),
        v.delete_marker AND v.is_current AND NOT EXISTS (
            SELECT FROM {OBJECT_VERSION} p WHERE p.bucket_id = v.bucket_id AND p.key = v.key AND NOT p.is_current
        ),
        {_UNREPLICATED},
        {WRITTEN}
    FROM {PAGE_OF_VERSIONS}
    ORDER BY page.key, page.id DESC
    """
)

_IN_RANGE = "bucket_id = %(bucket_id)s::bigint AND key >= %(start)s::text AND key < %(stop)s::text"

FIRST_NONCURRENT_KEY = statement(
    f"SELECT key FROM {OBJECT_VERSION} WHERE {_IN_RANGE} AND NOT is_current ORDER BY key LIMIT 1"
)

FIRST_CURRENT_CANDIDATE = statement(
    f"""
    SELECT key FROM (
        SELECT key, created, delete_marker, row_number() OVER (ORDER BY key ROWS CURRENT ROW) AS place
        FROM {OBJECT_VERSION} WHERE {_IN_RANGE} AND is_current
    ) v
    WHERE created <= %(created_until)s::timestamptz OR (delete_marker AND %(markers)s::bool)
        OR place > %(max_skipped)s::bigint
    ORDER BY key LIMIT 1
    """
)

KEY_AFTER = statement(
    f"""
    SELECT key FROM {OBJECT_VERSION} WHERE bucket_id = %(bucket_id)s::bigint AND key >= %(start)s::text AND is_current
    ORDER BY key OFFSET %(count)s::bigint LIMIT 1
    """
)

HAS_NONCURRENT = statement(
    f"""
    SELECT FROM {OBJECT_VERSION}
    WHERE bucket_id = %(bucket_id)s::bigint AND key = %(key)s::text AND NOT is_current
    LIMIT 1
    """
)

SET_STORAGE_CLASS = update_statement("storage_class = %(storage_class)s::text", JournalKind.STORAGE_CLASS, many=True)
ASSIGN_TIER = update_statement("storage_class = %(storage_class)s::text", JournalKind.TIER_ASSIGNED, many=True)


@dataclass(frozen=True, slots=True)
class ScannedVersion:
    row_id: int
    change: int
    """The journal id of the version's last change. Replacing or tagging the version changes it."""
    key: str
    version_id: str
    is_current: bool
    delete_marker: bool
    size: int
    created: datetime
    tags: Mapping[str, str] | None
    storage_class: str | None
    is_protected: bool
    """Whether Object Lock forbids deleting the version."""
    is_alone: bool
    """Whether this is a delete marker with no other versions of its key."""
    is_unreplicated: bool
    """Whether replication is pending or has failed. This is meaningful only if a replication rule applies."""
    written: datetime
    """See `ObjectVersion.written`."""


@dataclass(frozen=True, slots=True)
class LifecycleChange:
    """A lifecycle action. With `permanent`, it deletes this version permanently. Otherwise it deletes the key."""

    seen: ScannedVersion
    permanent: bool = False
    storage_class: str = ""
    """The target storage class of a transition. If it is set, a PlaceBlob task moves the version's data."""
    purged_with: ScannedVersion | None = None
    """The current version that made all versions of the key due. It must be unchanged, and is itself deleted last."""

    @property
    def delete_item(self) -> DeleteItem:
        return DeleteItem(self.seen.key, self.seen.version_id if self.permanent else None)


class LifecycleOutcome(enum.Enum):
    DONE = "done"
    CHANGED = "changed"
    """Nothing was done, because the version has changed since it was scanned."""
    LOCKED = "locked"
    """Nothing was done, because Object Lock protects the version."""


class ExpiryRows:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def now(self) -> datetime:
        """Return the time on the database's clock, which dates versions and uploads."""
        return await self._pool.now()

    async def versions(
        self,
        bucket_id: int,
        *,
        prefix: str,
        place: InventoryCursor | None,
        limit: int,
        wanted: Candidates,
        stop: str | None = None,
    ) -> list[ScannedVersion]:
        """Return the versions between `place` and the key `stop`, by key and then newest first, or [] at the end.

        Keys without a `wanted` version may be left out, but only with all their versions.
        """
        parameters = page_parameters(bucket_id, prefix, place, limit)
        if stop is not None:
            parameters["stop"] = min(stop, parameters["stop"])
        parameters["start"] = await self._skip(parameters, wanted)
        return [
            ScannedVersion(*row) for row in await self._pool.read(SCAN_VERSIONS, parameters, timed_as=DATABASE_LIST)
        ]

    async def _skip(self, page: dict[str, Any], wanted: Candidates) -> str:
        """Return a key before which the page's range has no candidate."""
        stop: str = page["stop"]
        if wanted.noncurrent_until:
            [(stop,)] = await self._pool.read(FIRST_NONCURRENT_KEY, page) or [(stop,)]
        if wanted.created_until or wanted.current_markers:
            parameters = {
                **page,
                "stop": stop,
                "created_until": wanted.created_until,
                "markers": wanted.current_markers,
                "max_skipped": MAX_SKIPPED_KEYS,
            }
            [(stop,)] = await self._pool.read(FIRST_CURRENT_CANDIDATE, parameters) or [(stop,)]
        return stop

    async def key_after(self, bucket_id: int, start: str, count: int) -> str | None:
        """Return the key that follows the first `count` keys from `start` on, or None if there is none."""
        rows = await self._pool.read(KEY_AFTER, {"bucket_id": bucket_id, "start": start, "count": count})
        return str(rows[0][0]) if rows else None

    async def change(
        self, deadline: datetime, bucket: BucketRecord, changes: Sequence[LifecycleChange]
    ) -> AsyncIterator[list[tuple[LifecycleChange, LifecycleOutcome]]]:
        """Apply the changes, the plain expirations first, and yield the outcomes of each committed transaction.

        Raises NoSuchBucket, OperationAborted or `DeadlinePassedError`.
        """
        pool, what = self._pool, f"the bucket {bucket.name!r}"
        deletions = [change for change in changes if not change.storage_class]
        expired = await self._expire_together(deadline, bucket, deletions)
        yield [(deletions[place], LifecycleOutcome.DONE) for place in expired]
        rest = [change for place, change in enumerate(deletions) if place not in expired]
        for start in range(0, len(rest), SINGLE_CHANGES):
            work = partial(_expire_each, bucket=bucket, changes=rest[start : start + SINGLE_CHANGES])
            yield await write_before(pool, deadline, work, what=what)
        if transitions := [change for change in changes if change.storage_class]:
            work = partial(_transition, bucket=bucket, changes=transitions, tiers=await tier_ids(pool))
            yield await write_before(pool, deadline, work, what=what)

    async def _expire_together(
        self, deadline: datetime, bucket: BucketRecord, changes: Sequence[LifecycleChange]
    ) -> Collection[int]:
        """Return the places of the changes that one batch has applied."""
        plain = {place: change for place, change in enumerate(changes) if not change.purged_with}

        async def work(connection: Connection) -> list[int]:
            pending = plain
            done: list[int] = []
            # A batch can change what a later one names: with versioning suspended, a marker becomes the null version.
            while pending and (pending := await _lock_unchanged(connection, bucket, pending)):
                places = next_batch({place: change.delete_item for place, change in pending.items()})
                items = [pending.pop(place).delete_item for place in places]
                done += compress(places, await _delete(connection, bucket, items))
            return done

        return await write_before(self._pool, deadline, work, what=f"the bucket {bucket.name!r}") if plain else ()


async def _lock_unchanged(
    connection: Connection, bucket: BucketRecord, changes: Mapping[int, LifecycleChange]
) -> dict[int, LifecycleChange]:
    """Lock the scanned versions, and return the changes of those that are still as they were scanned."""
    rows = await lock_versions(connection, bucket, [(each.seen.key, each.seen.version_id) for each in changes.values()])
    found = zip(changes.items(), rows, strict=True)
    return {place: change for (place, change), row in found if _is_unchanged(row, change.seen)}


async def _delete(connection: Connection, bucket: BucketRecord, items: Sequence[DeleteItem]) -> list[bool]:
    """Expire locked versions, and return for each whether that was done."""

    async def fetch(query: bytes, parameters: dict[str, Any]) -> list[TupleRow]:
        return await (await connection.execute(query, parameters, binary=True)).fetchall()

    deletes = [Delete(bucket.id, item) for item in items]
    return [decision.refusal is None for decision in await delete_versions(fetch, deletes, expired=True)]


async def _transition(
    connection: Connection, bucket: BucketRecord, changes: Sequence[LifecycleChange], tiers: Collection[str]
) -> list[tuple[LifecycleChange, LifecycleOutcome]]:
    unchanged = await _lock_unchanged(connection, bucket, dict(enumerate(changes)))
    for storage_class in sorted({change.storage_class for change in unchanged.values()}):
        row_ids = [change.seen.row_id for change in unchanged.values() if change.storage_class == storage_class]
        await connection.execute(
            ASSIGN_TIER if storage_class in tiers else SET_STORAGE_CLASS,
            {"row_ids": Int8Array(row_ids), "storage_class": storage_class, "origin": None},
        )
    return [
        (change, LifecycleOutcome.DONE if place in unchanged else LifecycleOutcome.CHANGED)
        for place, change in enumerate(changes)
    ]


async def _expire_each(
    connection: Connection, bucket: BucketRecord, changes: Sequence[LifecycleChange]
) -> list[tuple[LifecycleChange, LifecycleOutcome]]:
    # Lock the keys in the same order as batched puts do. Locking each one again later costs nothing.
    keys = [change.seen.key for change in changes]
    await connection.execute(LOCK_KEYS, {"bucket_id": Int8Array([bucket.id] * len(keys)), "key": TextArray(keys)})
    return [(change, await _expire(connection, bucket, change)) for change in changes]


async def _expire(connection: Connection, bucket: BucketRecord, change: LifecycleChange) -> LifecycleOutcome:
    seen = change.seen
    row, current = await lock_versions(connection, bucket, [(seen.key, seen.version_id), (seen.key, None)])
    if not _is_unchanged(row, seen):
        return LifecycleOutcome.CHANGED
    if change.purged_with is not None:
        if not _is_unchanged(current, change.purged_with):
            return LifecycleOutcome.CHANGED
        of_key = {"bucket_id": bucket.id, "key": seen.key}
        if seen.is_current and (await connection.execute(HAS_NONCURRENT, of_key)).rowcount:
            return LifecycleOutcome.LOCKED  # Deleting it would make a version that had to be kept current again.
    [is_done] = await _delete(connection, bucket, [change.delete_item])
    return LifecycleOutcome.DONE if is_done else LifecycleOutcome.LOCKED


def _is_unchanged(row: LockedRow | None, seen: ScannedVersion) -> bool:
    return row is not None and (row.id, row.change, row.is_current) == (seen.row_id, seen.change, seen.is_current)
