"""Applies the default Object Lock retention to new versions, and changes a version's retention or legal hold.

Locks are enforced by `key_lock.LockedKey.require_removable`. Every delete and overwrite either calls it or uses a
statement that does not touch locked versions.
"""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime

from dataplane.contracts.buckets import BucketRecord, DefaultRetention, Retention
from dataplane.contracts.guards import import_of
from dataplane.contracts.objects import NO_CONDITIONS, NULL_VERSION, NewVersion, WriteConditions
from dataplane.errors import ObjectLockDisabled, ObjectLocked
from dataplane.metadata.database.pool import Connection
from dataplane.metadata.journal.event_details import (
    origin_parameter,
)
from dataplane.metadata.tasks.kinds import JournalKind
from dataplane.metadata.versions.key_lock import LockedKey, LockedRow, lock_key
from dataplane.metadata.versions.updates.row_updates import require_object, update_statement

SET_RETENTION = update_statement(
    "retain_until = %(retain_until)s::timestamptz, lock_mode = %(lock_mode)s::text", JournalKind.LOCK
)

SET_LEGAL_HOLD = update_statement("legal_hold = %(legal_hold)s::boolean", JournalKind.LOCK)


def with_default_retention(
    new: NewVersion, default: DefaultRetention | None, now: datetime, conditions: WriteConditions = NO_CONDITIONS
) -> NewVersion:
    """Return `new` with the bucket's default retention, unless it has its own or is imported without one."""
    if default is None or new.attributes.retain_until is not None:
        return new
    if (imported := import_of(conditions)) is not None and imported.skips_default_retention:
        return new
    retention = default.starting(now)
    attributes = replace(new.attributes, lock_mode=retention.mode, retain_until=retention.until)
    return replace(new, attributes=attributes)


async def put_retention(
    connection: Connection,
    bucket: BucketRecord,
    key: str,
    version_id: str | None,
    retention: Retention | None,
    *,
    bypass_governance: bool,
) -> None:
    """Set or remove a version's retention. Must be called inside a transaction.

    An active retention can be extended. Any other change requires the governance bypass.
    """
    locked, row = await _lock_version(connection, bucket, key, version_id)
    if row.is_retained(locked.now, bypass_governance=bypass_governance) and not _extends(retention, row):
        raise ObjectLocked(key, row.version_id)
    parameters = {
        "row_id": row.id,
        "retain_until": retention.until if retention else None,
        "lock_mode": retention.mode.value if retention else None,
    }
    await connection.execute(SET_RETENTION, parameters | origin_parameter())


async def put_legal_hold(
    connection: Connection, bucket: BucketRecord, key: str, version_id: str | None, *, on: bool
) -> None:
    """Set or clear a version's legal hold. Must be called inside a transaction."""
    _, row = await _lock_version(connection, bucket, key, version_id)
    await connection.execute(SET_LEGAL_HOLD, {"row_id": row.id, "legal_hold": on, **origin_parameter()})


async def _lock_version(
    connection: Connection, bucket: BucketRecord, key: str, version_id: str | None
) -> tuple[LockedKey, LockedRow]:
    locked = await lock_key(connection, bucket, key, version_id or NULL_VERSION)
    if not locked.object_lock:
        raise ObjectLockDisabled(bucket.name)
    return locked, require_object(locked, version_id)


def _extends(retention: Retention | None, row: LockedRow) -> bool:
    return (
        retention is not None
        and row.retain_until is not None
        and retention.mode == row.lock_mode
        and retention.until >= row.retain_until
    )
