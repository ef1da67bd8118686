"""Pages through versions for lifecycle rules, and expires or transitions those that have not changed since.

A client may replace, tag or restore an object between the scan and the delete. Each change therefore identifies the
version as it was scanned, and its transaction checks that again under the key's lock.
"""

from __future__ import annotations

import enum
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from typing import Any

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import DeleteItem
from dataplane.errors import ObjectLocked
from dataplane.lifecycle.rules import Candidates
from dataplane.metadata.database.arrays import Int8Array, TextArray
from dataplane.metadata.database.key_locks import LOCK_KEYS
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import OBJECT_VERSION, TASK, columns, statement
from dataplane.metadata.listings.inventory import PAGE_OF_VERSIONS, InventoryCursor, page_parameters
from dataplane.metadata.models import ObjectVersionRow
from dataplane.metadata.tasks.kinds import JournalKind, ReplicationStatus, TaskKind
from dataplane.metadata.tasks.lease_guard import Lease, write_under_lease
from dataplane.metadata.tiers.lookups import tier_ids
from dataplane.metadata.versions.key_lock import LockedRow, lock_key
from dataplane.metadata.versions.removal import delete_locked
from dataplane.metadata.versions.removal_batch import delete_many, is_plain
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
        WHEN NOT v.delete_marker OR v.created > now() - interval '1 hour' THEN true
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
        {_UNREPLICATED}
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

HAS_NONCURRENT = statement(
    f"""
    SELECT FROM {OBJECT_VERSION}
    WHERE bucket_id = %(bucket_id)s::bigint AND key = %(key)s::text AND NOT is_current
    LIMIT 1
    """
)

SET_STORAGE_CLASS = update_statement("storage_class = %(storage_class)s::text", JournalKind.STORAGE_CLASS)
ASSIGN_TIER = update_statement("storage_class = %(storage_class)s::text", JournalKind.TIER_ASSIGNED)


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
    is_unreplicated: bool = False
    """Whether replication is pending or has failed. This is meaningful only if a replication rule applies."""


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
        self, bucket_id: int, *, prefix: str, place: InventoryCursor | None, limit: int, wanted: Candidates
    ) -> list[ScannedVersion]:
        """Return the versions after `place`, by key and then newest first, or an empty list at the end.

        Keys without a `wanted` version may be left out, but only with all their versions.
        """
        parameters = page_parameters(bucket_id, prefix, place, limit)
        parameters["start"] = await self._skip(parameters, wanted)
        return [
            ScannedVersion(*row) for row in await self._pool.read(SCAN_VERSIONS, parameters, timed_as=DATABASE_LIST)
        ]

    async def _skip(self, page: dict[str, Any], wanted: Candidates) -> str:
        """Return a key before which the page's range has no candidate."""
        stop: str = page["stop"]
        if wanted.noncurrent:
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

    async def change(
        self, lease: Lease, bucket: BucketRecord, changes: Sequence[LifecycleChange]
    ) -> list[LifecycleOutcome]:
        """Apply the changes, the plain expirations first, and return one outcome for each, in order.

        Raises NoSuchBucket, OperationAborted or `LeaseLostError`, in which case some changes may have been applied.
        """
        outcomes = dict.fromkeys(await self._expire_together(lease, bucket, changes), LifecycleOutcome.DONE)
        rest = [place for place in range(len(changes)) if place not in outcomes]
        for start in range(0, len(rest), SINGLE_CHANGES):
            places = rest[start : start + SINGLE_CHANGES]
            outcomes |= zip(places, await self._change_each(lease, bucket, [changes[at] for at in places]), strict=True)
        return [outcomes[place] for place in range(len(changes))]

    async def _expire_together(
        self, lease: Lease, bucket: BucketRecord, changes: Sequence[LifecycleChange]
    ) -> Collection[int]:
        """Return the places of the changes that one batch has applied."""
        items = {
            place: item
            for place, change in enumerate(changes)
            if not (change.storage_class or change.purged_with) and is_plain(item := change.delete_item)
        }

        def is_expected(place: int, row: LockedRow | None) -> bool:
            return row is not None and _is_unchanged(row, changes[place].seen)

        work = partial(delete_many, bucket=bucket, items=items, expired=True, is_expected=is_expected)
        return await write_under_lease(self._pool, lease, work, what=f"the bucket {bucket.name!r}") if items else ()

    async def _change_each(
        self, lease: Lease, bucket: BucketRecord, changes: Sequence[LifecycleChange]
    ) -> list[LifecycleOutcome]:
        tiers = await tier_ids(self._pool) if any(change.storage_class for change in changes) else {}

        async def work(connection: Connection) -> list[LifecycleOutcome]:
            # Lock the keys in the same order as batched puts do. Locking each one again later costs nothing.
            keys = [change.seen.key for change in changes]
            locks = {"bucket_id": Int8Array([bucket.id] * len(keys)), "key": TextArray(keys)}
            await connection.execute(LOCK_KEYS, locks)
            return [await _change(connection, bucket, change, tiers) for change in changes]

        return await write_under_lease(self._pool, lease, work, what=f"the bucket {bucket.name!r}")


async def _change(
    connection: Connection, bucket: BucketRecord, change: LifecycleChange, tiers: Collection[str]
) -> LifecycleOutcome:
    seen = change.seen
    locked = await lock_key(connection, bucket, seen.key, seen.version_id)
    row = locked.version(seen.version_id)
    if row is None or not _is_unchanged(row, seen):
        return LifecycleOutcome.CHANGED
    if change.purged_with is not None:
        if locked.current is None or not _is_unchanged(locked.current, change.purged_with):
            return LifecycleOutcome.CHANGED
        of_key = {"bucket_id": bucket.id, "key": seen.key}
        if row.is_current and (await connection.execute(HAS_NONCURRENT, of_key)).rowcount:
            return LifecycleOutcome.LOCKED  # Deleting it would make a version that had to be kept current again.
    if change.storage_class:
        await connection.execute(
            ASSIGN_TIER if change.storage_class in tiers else SET_STORAGE_CLASS,
            {"row_id": row.id, "storage_class": change.storage_class, "origin": None},
        )
        return LifecycleOutcome.DONE
    try:
        await delete_locked(connection, locked, change.delete_item, expired=True)
    except ObjectLocked:
        return LifecycleOutcome.LOCKED
    return LifecycleOutcome.DONE


def _is_unchanged(row: LockedRow, seen: ScannedVersion) -> bool:
    return (row.id, row.change, row.is_current) == (seen.row_id, seen.change, seen.is_current)
