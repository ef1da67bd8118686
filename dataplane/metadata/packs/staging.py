"""Reads the queue of versions that wait to be packed, and adds those that predate packing."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from dataplane.contracts.packs import (
    MAX_DEFERRED_BODIES,
    MAX_PACKED_BYTES,
    MAX_UNPACKED_BYTES,
    MIN_DAILY_PACK_BYTES,
    MIN_PACK_BYTES,
    PACK_BYTES,
    PACK_LEASES,
    PACK_WEIGHT_SQL,
)
from dataplane.metadata.database.arrays import Int8Array
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import OBJECT_VERSION, PACK_STATE, STAGED_VERSION, statement
from dataplane.metadata.records.rows import STANDARD

BACKFILL_ROWS = 2000
MAX_PACK_ROWS = PACK_BYTES // MAX_UNPACKED_BYTES
SLICE_ROWS = 256
"""The number of consecutive row IDs in a slice of a group, so that objects that were written together stay together."""

_SECTION = "CASE WHEN is_deferred THEN 2 WHEN is_inline THEN 1 ELSE 0 END"
"""The first column of the index `staged_version_by_bucket`."""
_IN_BLOBS, _INLINE, _DEFERRED = (f"{STAGED_VERSION} WHERE {_SECTION} = {number}" for number in range(3))

STATE = statement(
    f"SELECT extract(epoch FROM now() - started)::float8, backfill_below > 0 FROM {PACK_STATE} WHERE id = 1"
)
START = statement(f"INSERT INTO {PACK_STATE} (id) VALUES (1) ON CONFLICT DO NOTHING")
STOP = statement(f"DELETE FROM {PACK_STATE} WHERE id = 1")

SLOWED_BUCKETS = statement(f"SELECT slowed_buckets FROM {PACK_STATE} WHERE id = 1")
SLOW_BUCKETS = statement(
    f"""
    UPDATE {PACK_STATE} SET slowed_buckets = to_jsonb(%(bucket_ids)s::bigint[])
    WHERE id = 1 AND coalesce(slowed_buckets, '[]') <> to_jsonb(%(bucket_ids)s::bigint[])
    """
)

BACKLOG = statement(f"SELECT count(*), coalesce(sum(size), 0) FROM {_INLINE} AND since <= now()")
COUNT_IN_BLOBS = statement(f"SELECT count(*) FROM (SELECT FROM {_IN_BLOBS} LIMIT %(limit)s::bigint) found")

_TOTALS = "count(*), sum(size), extract(epoch FROM now() - min(since))::float8, max(since)"
INLINE_GROUPS = statement(
    f"""
    SELECT bucket_id, storage_class, true, {_TOTALS}, bool_or(is_deferred IS FALSE) FROM {_INLINE} AND since <= now()
    GROUP BY bucket_id, storage_class ORDER BY min(since)
    """
)

# Nothing limits the number of waiting blobs, so this skips from group to group, and reads only the start of each.
BLOB_GROUPS = statement(
    f"""
    WITH RECURSIVE head (bucket, class, oldest) AS (
        (SELECT bucket_id, storage_class, since FROM {_IN_BLOBS} ORDER BY 1, 2, 3 LIMIT 1)
        UNION ALL
        SELECT following.* FROM head, LATERAL (
            (SELECT bucket_id, storage_class, since FROM {_IN_BLOBS} AND bucket_id = bucket AND storage_class > class
                ORDER BY 1, 2, 3 LIMIT 1)
            UNION ALL
            (SELECT bucket_id, storage_class, since FROM {_IN_BLOBS} AND bucket_id > bucket ORDER BY 1, 2, 3 LIMIT 1)
            LIMIT 1
        ) following
    )
    SELECT bucket, class, false, totals.* FROM head, LATERAL (
        SELECT {_TOTALS} FROM (
            SELECT size, since FROM {_IN_BLOBS} AND bucket_id = bucket AND storage_class = class AND since <= now()
            ORDER BY since LIMIT {MAX_PACK_ROWS}
        ) found
    ) totals
    WHERE oldest <= now() - make_interval(secs => %(waited_seconds)s::float8) ORDER BY oldest
    """
)

_OF_GROUP = f"""
    bucket_id = %(bucket_id)s::bigint AND storage_class = %(storage_class)s::text AND since <= %(newest)s::timestamptz
        AND (mod(version_row_id / {SLICE_ROWS}, {PACK_LEASES}) = %(slice)s::bigint) IS NOT FALSE
    ORDER BY since LIMIT %(limit)s::bigint
    """
OLDEST_IN_BLOBS = statement(f"SELECT version_row_id, size FROM {_IN_BLOBS} AND {_OF_GROUP}")
OLDEST_INLINE = statement(
    f"""
    (SELECT version_row_id, size FROM {_DEFERRED} AND {_OF_GROUP})
    UNION ALL (SELECT version_row_id, size FROM {_INLINE} AND {_OF_GROUP})
    """
)


def _set_deferred(value: str, row_ids: str) -> str:
    return f"""
        UPDATE {STAGED_VERSION} SET is_deferred = {value} WHERE version_row_id = ANY (ARRAY(
            SELECT version_row_id FROM {STAGED_VERSION} WHERE version_row_id = ANY (ARRAY({row_ids}))
            FOR UPDATE SKIP LOCKED
        ))
        RETURNING 1
        """


# The smallest buckets stay, because they would make the worst packs. One marked row makes its whole group due.
DEFER = statement(
    f"""
    WITH buckets AS (
        SELECT bucket_id, count(*) AS bodies, sum(size) AS size, min(since) AS since,
            array_agg(version_row_id) FILTER (WHERE is_deferred) AS deferred,
            array_agg(version_row_id) FILTER (WHERE is_deferred IS NOT TRUE) AS added
        FROM (
            SELECT * FROM {_DEFERRED}
            UNION ALL
            SELECT found.* FROM unnest(%(bucket_ids)s::bigint[]) AS bucket, LATERAL (
                SELECT * FROM {_INLINE} AND bucket_id = bucket AND storage_class = '{STANDARD}'
                ORDER BY since LIMIT {MIN_PACK_BYTES // MAX_UNPACKED_BYTES}
            ) found
        ) waiting
        GROUP BY bucket_id
    )
    , decided AS (
        SELECT deferred, added,
            size < {MIN_PACK_BYTES} AND (size <= {MIN_DAILY_PACK_BYTES} OR since > now() - interval '1 day')
                AND sum(size) OVER smaller <= %(limit_bytes)s::bigint
                AND sum(bodies) OVER smaller <= {MAX_DEFERRED_BODIES} AS stays
        FROM buckets WINDOW smaller AS (ORDER BY size, bucket_id)
    )
    , kept AS ({_set_deferred("true", "SELECT unnest(added) FROM decided WHERE stays")})
    , marked AS ({_set_deferred("false", "SELECT unnest(deferred || added[:1]) FROM decided WHERE NOT stays")})
    SELECT EXISTS (TABLE kept) OR EXISTS (TABLE marked)
    """
)

_UNLOCKED = f"""
    version_row_id = ANY (ARRAY(
        SELECT version_row_id FROM {STAGED_VERSION}
        WHERE version_row_id = ANY (%(row_ids)s::bigint[]) AND since <= %(newest)s::timestamptz
        FOR UPDATE SKIP LOCKED
    ))
    """
POSTPONE = statement(
    f"UPDATE {STAGED_VERSION} SET since = now() + make_interval(secs => %(seconds)s::float8) WHERE {_UNLOCKED}"
)
REMOVE = statement(f"DELETE FROM {STAGED_VERSION} WHERE {_UNLOCKED}")

_IS_PACKABLE = f"""
    size > {MAX_UNPACKED_BYTES} AND size <= {MAX_PACKED_BYTES} AND (body IS NOT NULL OR blob_id IS NOT NULL)
    """
# Waiting for a locked row could deadlock with a client. The cursor stays above such a row instead.
BACKFILL = statement(
    f"""
    WITH state AS MATERIALIZED (SELECT * FROM {PACK_STATE} WHERE id = 1 FOR UPDATE SKIP LOCKED)
    , page AS MATERIALIZED (
        SELECT id, {_IS_PACKABLE} AS is_packable FROM {OBJECT_VERSION}
        WHERE id < (SELECT backfill_below FROM state) ORDER BY id DESC LIMIT {BACKFILL_ROWS}
    )
    , locked AS MATERIALIZED (
        SELECT id, bucket_id, {PACK_WEIGHT_SQL}, body IS NOT NULL AS is_inline, coalesce(storage_class, '{STANDARD}')
        FROM {OBJECT_VERSION} WHERE id = ANY (ARRAY(SELECT id FROM page WHERE is_packable)) AND {_IS_PACKABLE}
        FOR SHARE SKIP LOCKED
    )
    , staged AS (
        INSERT INTO {STAGED_VERSION} (version_row_id, bucket_id, size, is_inline, storage_class, since)
        SELECT *, (SELECT started FROM state) FROM locked ON CONFLICT DO NOTHING
    )
    UPDATE {PACK_STATE} SET backfill_below = coalesce(
        (SELECT max(id) + 1 FROM (SELECT id FROM page WHERE is_packable EXCEPT SELECT id FROM locked) skipped),
        (SELECT min(id) FROM page),
        0
    )
    WHERE id = (SELECT id FROM state)
    RETURNING backfill_below < (SELECT backfill_below FROM state)
    """
)


@dataclass(frozen=True, slots=True)
class PackingState:
    running_seconds: float
    needs_backfill: bool


@dataclass(frozen=True, slots=True)
class StagedGroup:
    """Waiting versions that can share a pack."""

    bucket_id: int
    storage_class: str
    is_inline: bool
    count: int
    size: int
    waited_seconds: float
    newest: datetime
    must_pack: bool = False
    """Whether the group has been refused a deferral."""
    slice: int | None = None
    """Selects one of `PACK_LEASES` parts of a large group by row ID. The totals remain those of the whole group."""


class StagingRows:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def state(self) -> PackingState | None:
        """Return the state of packing, or None if it is off."""
        rows = await self._pool.read(STATE, {})
        return PackingState(*rows[0]) if rows else None

    async def start(self) -> None:
        await self._pool.execute(START, {})

    async def stop(self) -> None:
        await self._pool.execute(STOP, {})

    async def backfill(self) -> bool:
        """Stage the next page of versions that predate packing. Return whether the scan advanced."""
        return any(advanced for (advanced,) in await self._pool.fetch(BACKFILL, {}))

    async def backlog(self) -> tuple[int, int]:
        """Return the number and the size of the bodies that wait in their rows and are not deferred."""
        [(count, size)] = await self._pool.read(BACKLOG, {})
        return count, size

    async def count_in_blobs(self, limit: int) -> int:
        [(count,)] = await self._pool.read(COUNT_IN_BLOBS, {"limit": limit})
        return int(count)

    async def inline_groups(self) -> list[StagedGroup]:
        """Return the groups of the backlog, oldest first."""
        return [StagedGroup(*row) for row in await self._pool.read(INLINE_GROUPS, {})]

    async def blob_groups(self, waited_seconds: float) -> list[StagedGroup]:
        """Return the groups of versions with shards that have waited this long, with up to `MAX_PACK_ROWS` each."""
        return [StagedGroup(*row) for row in await self._pool.read(BLOB_GROUPS, {"waited_seconds": waited_seconds})]

    async def defer(self, bucket_ids: Sequence[int], limit_bytes: int) -> bool:
        """Decide for these buckets, and again for all deferred ones, whether to wait. Return whether a row changed."""
        parameters = {"bucket_ids": Int8Array(bucket_ids), "limit_bytes": limit_bytes}
        [(has_changed,)] = await self._pool.fetch(DEFER, parameters)
        return bool(has_changed)

    async def oldest(self, group: StagedGroup) -> list[tuple[int, int]]:
        """Return the row IDs and sizes of the group's oldest versions, deferred or not, typically enough for a pack."""
        parameters = {
            "bucket_id": group.bucket_id,
            "storage_class": group.storage_class,
            "slice": group.slice,
            "newest": group.newest,
            "limit": 2 * PACK_BYTES * group.count // group.size,
        }
        query = OLDEST_INLINE if group.is_inline else OLDEST_IN_BLOBS
        return [(row_id, size) for row_id, size in await self._pool.read(query, parameters)]

    async def postpone(self, group: StagedGroup, row_ids: Sequence[int], seconds: float) -> None:
        if row_ids:
            parameters = {"row_ids": Int8Array(row_ids), "newest": group.newest, "seconds": seconds}
            await self._pool.execute(POSTPONE, parameters)

    async def remove(self, group: StagedGroup, row_ids: Sequence[int]) -> None:
        """Leave versions unpacked, unless they were overwritten after the group was read."""
        if row_ids:
            await self._pool.execute(REMOVE, {"row_ids": Int8Array(row_ids), "newest": group.newest})

    async def slow_buckets(self, bucket_ids: Sequence[int]) -> None:
        await self._pool.execute(SLOW_BUCKETS, {"bucket_ids": Int8Array(bucket_ids)})

    async def slowed_buckets(self) -> frozenset[int]:
        rows = await self._pool.read(SLOWED_BUCKETS, {})
        return frozenset(bucket_id for (bucket_ids,) in rows for bucket_id in bucket_ids or ())
