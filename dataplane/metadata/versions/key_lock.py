"""Starts a transaction on one key by locking it and then reading the bucket's state and the key's rows.

Batched puts into unversioned buckets are single atomic statements and do not take the key's lock. The rows read here
are locked against them, but an insert can still find that such a put came first.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from uuid import UUID

from dataplane.contracts.buckets import BucketRecord, DefaultRetention, LockMode, Versioning
from dataplane.contracts.objects import NULL_VERSION
from dataplane.errors import NoSuchBucket, ObjectLocked
from dataplane.metadata.database.pool import Connection
from dataplane.metadata.database.tables import BUCKET_STATE, INDEXED_BY_ID, OBJECT_VERSION, columns, statement
from dataplane.metadata.models import BucketStateRow, ObjectVersionRow
from dataplane.metadata.records.rows import DEFAULT_RETENTION_FIELDS, read_default_retention

TICK = timedelta(microseconds=1)
"""The minimum time between consecutive versions of a key, so that `created` orders them."""

_FIELDS = (
    "id",
    "version_id",
    "is_current",
    "delete_marker",
    "etag",
    "size",
    "created",
    "blob_id",
    "part_count",
    "retain_until",
    "lock_mode",
    "legal_hold",
    "change",
)
LOCKED_COLUMNS = columns(ObjectVersionRow, *_FIELDS)
_OF_KEY = "bucket_id = %(bucket_id)s::bigint AND key = %(key)s::text"

LOCK_KEY = statement("SELECT pg_advisory_xact_lock(hashtextextended(%(key)s::text, %(bucket_id)s::bigint))")

LOCK_BUCKET = statement(
    f"""
    SELECT versioning, object_lock, clock_timestamp(), {columns(BucketStateRow, *DEFAULT_RETENTION_FIELDS)}
    FROM {BUCKET_STATE}
    WHERE bucket_id = %(bucket_id)s::bigint AND NOT deleted
    FOR KEY SHARE
    """
)

LOCK_ROWS = statement(
    f"""
    WITH current AS (
        SELECT {LOCKED_COLUMNS} FROM {OBJECT_VERSION} WHERE {_OF_KEY} AND is_current FOR UPDATE
    )
    , past_null AS (
        SELECT {LOCKED_COLUMNS} FROM {OBJECT_VERSION} WHERE {_OF_KEY} AND version_id = '' AND {INDEXED_BY_ID} FOR UPDATE
    )
    , named AS (
        SELECT {LOCKED_COLUMNS} FROM {OBJECT_VERSION}
        WHERE {_OF_KEY} AND version_id = %(version_id)s::text AND version_id <> '' AND {INDEXED_BY_ID}
        FOR UPDATE
    )
    SELECT * FROM current UNION ALL SELECT * FROM past_null UNION ALL SELECT * FROM named WHERE NOT is_current
    """
)


@dataclass(frozen=True, slots=True)
class LockedRow:
    """A version whose row is locked until the transaction ends."""

    id: int
    version_id: str
    is_current: bool
    delete_marker: bool
    etag: str
    size: int
    created: datetime
    blob_id: UUID | None
    part_count: int
    retain_until: datetime | None
    lock_mode: str | None
    legal_hold: bool | None
    change: int

    def is_protected(self, now: datetime, *, bypass_governance: bool) -> bool:
        """Return whether Object Lock forbids deleting this version."""
        return bool(self.legal_hold) or self.is_retained(now, bypass_governance=bypass_governance)

    def is_retained(self, now: datetime, *, bypass_governance: bool) -> bool:
        """Return whether the retention still applies to the caller. Only GOVERNANCE mode can be bypassed."""
        if self.retain_until is None or self.retain_until <= now:
            return False
        return not (bypass_governance and self.lock_mode == LockMode.GOVERNANCE)


@dataclass(frozen=True, slots=True)
class LockedKey:
    """A locked key, with its bucket's state and its relevant rows. `now` is the database's time."""

    bucket_id: int
    key: str
    versioning: Versioning
    object_lock: bool
    now: datetime
    default_retention: DefaultRetention | None
    rows: tuple[LockedRow, ...]

    @property
    def current(self) -> LockedRow | None:
        return next((row for row in self.rows if row.is_current), None)

    @property
    def null_version(self) -> LockedRow | None:
        return self.version(NULL_VERSION)

    def require_removable(self, row: LockedRow, *, bypass_governance: bool = False) -> None:
        """Raise ObjectLocked if a legal hold or a retention protects `row`."""
        if row.is_protected(self.now, bypass_governance=bypass_governance):
            raise ObjectLocked(self.key, row.version_id)

    def version(self, version_id: str) -> LockedRow | None:
        """Return the row with this id, or None. `lock_key` loads only the current, null and requested versions."""
        return next((row for row in self.rows if row.version_id == version_id), None)


async def lock_key(connection: Connection, bucket: BucketRecord, key: str, version_id: str = NULL_VERSION) -> LockedKey:
    """Lock a key and load its current, null and requested versions.

    Call this first in a transaction. Raises NoSuchBucket.
    """
    parameters = {"bucket_id": bucket.id, "key": key, "version_id": version_id}
    # Each statement has a snapshot of its own, so those after the lock see what its last holder did.
    async with connection.pipeline():
        await connection.execute(LOCK_KEY, parameters)
        state = await connection.execute(LOCK_BUCKET, parameters, binary=True)
        rows = await connection.execute(LOCK_ROWS, parameters, binary=True)
    bucket_row = await state.fetchone()
    if bucket_row is None:
        raise NoSuchBucket(bucket.name)
    versioning, object_lock, now, *default = bucket_row
    return LockedKey(
        bucket.id,
        key,
        Versioning(versioning),
        object_lock,
        now,
        read_default_retention(default),
        tuple(LockedRow(*row) for row in await rows.fetchall()),
    )
