"""Reads a bucket's state row and changes its versioning and Object Lock settings for the data plane."""

from __future__ import annotations

from collections.abc import Sequence

from dataplane.contracts.buckets import BucketState, DefaultRetention, Versioning
from dataplane.errors import InvalidArgument, NoSuchBucket, VersioningImmutable, VersioningRequired
from dataplane.metadata.database.arrays import Int8Array
from dataplane.metadata.database.executor import StatementExecutor
from dataplane.metadata.database.replica import DatabaseReader
from dataplane.metadata.database.tables import BUCKET_STATE, OBJECT_VERSION, columns, statement
from dataplane.metadata.models import BucketStateRow
from dataplane.metadata.models.object_version import PUBLIC_ACL_PATTERN
from dataplane.metadata.records.rows import DEFAULT_RETENTION_FIELDS, read_default_retention

GET_STATES = statement(
    f"""
    SELECT bucket_id, versioning, object_lock, deleted, epoch, {columns(BucketStateRow, *DEFAULT_RETENTION_FIELDS)}
    FROM {BUCKET_STATE} WHERE bucket_id = ANY (%(bucket_ids)s::bigint[])
    """
)

FIND_PUBLIC_VERSION = statement(
    f"""
    SELECT 1 FROM {OBJECT_VERSION} WHERE bucket_id = %(bucket_id)s::bigint AND acl ~ '{PUBLIC_ACL_PATTERN}' LIMIT 1
    """
)

# FOR UPDATE is needed to wait for the commits that read the old state, which hold the row FOR KEY SHARE.
LOCK_STATE = statement(
    f"""
    SELECT versioning, object_lock, deleted FROM {BUCKET_STATE} WHERE bucket_id = %(bucket_id)s::bigint FOR UPDATE
    """
)

SET_VERSIONING = statement(
    f"""
    UPDATE {BUCKET_STATE} SET versioning = %(versioning)s::bigint, epoch = epoch + 1
    WHERE bucket_id = %(bucket_id)s::bigint
    """
)

SET_OBJECT_LOCK = statement(
    f"""
    UPDATE {BUCKET_STATE} SET object_lock = true, default_lock_mode = %(mode)s::text,
        default_lock_days = %(days)s::integer, default_lock_years = %(years)s::integer, epoch = epoch + 1
    WHERE bucket_id = %(bucket_id)s::bigint
    """
)


async def bucket_state(pool: DatabaseReader, bucket_id: int) -> BucketState | None:
    return (await bucket_states(pool, [bucket_id]))[0]


async def bucket_states(pool: DatabaseReader, bucket_ids: Sequence[int]) -> list[BucketState | None]:
    """Return the state of each bucket in input order, with None for unknown buckets."""
    rows = await pool.read(GET_STATES, {"bucket_ids": Int8Array(list(set(bucket_ids)))})
    found = {
        bucket_id: BucketState(bucket_id, Versioning(versioning), lock, deleted, epoch, read_default_retention(default))
        for bucket_id, versioning, lock, deleted, epoch, *default in rows
    }
    return [found.get(bucket_id) for bucket_id in bucket_ids]


async def has_public_versions(pool: DatabaseReader, bucket_id: int) -> bool:
    return bool(await pool.read(FIND_PUBLIC_VERSION, {"bucket_id": bucket_id}))


async def set_versioning(connection: StatementExecutor, bucket_id: int, versioning: Versioning) -> None:
    """Enable or suspend versioning. Must be called inside a transaction."""
    current, object_lock = await _lock_state(connection, bucket_id)
    if current is versioning:
        return
    if versioning is Versioning.UNVERSIONED:
        raise InvalidArgument("versioning", versioning.name, "versioning can be suspended, but not switched off again")
    if object_lock and versioning is not Versioning.ENABLED:
        raise VersioningImmutable(str(bucket_id))
    await connection.execute(SET_VERSIONING, {"bucket_id": bucket_id, "versioning": int(versioning)})


async def set_object_lock(connection: StatementExecutor, bucket_id: int, default: DefaultRetention | None) -> None:
    """Enable Object Lock permanently and replace the default retention. Must be called inside a transaction."""
    versioning, _ = await _lock_state(connection, bucket_id)
    if versioning is not Versioning.ENABLED:
        raise VersioningRequired(str(bucket_id))
    parameters = {
        "bucket_id": bucket_id,
        "mode": default.mode.value if default else None,
        "days": default.days or None if default else None,
        "years": default.years or None if default else None,
    }
    await connection.execute(SET_OBJECT_LOCK, parameters)


async def _lock_state(connection: StatementExecutor, bucket_id: int) -> tuple[Versioning, bool]:
    """Lock the bucket's state row and return its versioning and Object Lock settings.

    The lock blocks other state changes and object commits until the transaction ends.
    """
    cursor = await connection.execute(LOCK_STATE, {"bucket_id": bucket_id}, binary=True)
    row = await cursor.fetchone()
    if row is None or row[2]:
        raise NoSuchBucket(str(bucket_id))
    return Versioning(row[0]), row[1]
