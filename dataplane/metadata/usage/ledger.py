"""Adds request counts and changes of the stored bytes to the region's ledger, and reads its changed rows.

Every change happens under the lock of the ledger's row, so revisions become visible in ascending order. A region in
which nothing happens writes only around midnight.
"""

from __future__ import annotations

from datetime import UTC, date, datetime, timedelta
from typing import Final, NamedTuple
from uuid import UUID, uuid4

from dataplane.contracts.usage import COUNTERS, NO_BUCKET, VECTORS
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import (
    BUCKET_STATE,
    BUCKET_USAGE,
    CLASS_CHANGE,
    JOURNAL,
    JOURNAL_CURSOR,
    PERSONALDB_GROUP,
    UPLOAD,
    UPLOAD_PART,
    USAGE_BATCH,
    USAGE_DAY,
    USAGE_LEDGER,
    USAGE_WRITER,
    VECTOR_BUCKET,
    VECTOR_INDEX,
    Statement,
    statement,
)
from dataplane.metadata.journal.horizon import ANY_TIME, with_time_bounds
from dataplane.metadata.journal.usage_rows import SINCE
from dataplane.metadata.models.vector import SYNTHETIC_TENANT_BASE
from dataplane.metadata.records.rows import STANDARD
from dataplane.metadata.usage.class_totals import COMPACT

RETAINED_DAYS: Final = 92
"""The days that a region can publish again. They also bound what it fills in after a standstill or a wrong date."""
CLOSING_TIME: Final = timedelta(seconds=30)
"""The time after midnight by which the workers have written the counts of the past day."""
MIN_INTERVAL: Final = timedelta(seconds=5)
"""The least time between two changes of the ledger, however many nodes look at it."""
DAY_SECONDS: Final = 86_400
PAGE_ROWS: Final = 5_000
_BATCHES_PER_UPDATE: Final = 2_000

KEY: Final = ("day", "tenant_id", "bucket_id", "storage_class")
LEVELS: Final = ("versions", "bytes", "byte_seconds")
COLUMNS: Final = (*KEY, "tenant", "bucket", *LEVELS, *COUNTERS)
_INSERT: Final = f"INSERT INTO {USAGE_DAY} AS d ({', '.join(KEY)}, tenant, bucket"
_UPDATE: Final = f"ON CONFLICT ({', '.join(KEY)}) DO UPDATE SET id = excluded.id"
_TODAY: Final = "%(today)s::text::date"

READ_STATE = statement(f"SELECT ledger_id, started, measured FROM {USAGE_LEDGER}")
REVISION = statement(f"SELECT pg_sequence_last_value(pg_get_serial_sequence('{USAGE_DAY}', 'id')::regclass)")
LOCK = statement(f"SELECT measured FROM {USAGE_LEDGER} FOR UPDATE")
START = statement(
    f"""
    INSERT INTO {USAGE_LEDGER} (id, ledger_id, started, measured)
    VALUES (1, %(new_id)s::uuid, %(now)s::timestamptz, %(now)s::timestamptz) ON CONFLICT DO NOTHING
    """
)
RESTART = statement(
    f"""
    UPDATE {USAGE_LEDGER} SET ledger_id = %(new_id)s::uuid, started = %(now)s::timestamptz,
        measured = %(now)s::timestamptz
    WHERE ledger_id = %(ledger_id)s::uuid
    """
)
CLEAR = statement(f"DELETE FROM {USAGE_DAY}")
MARK = statement(f"UPDATE {USAGE_LEDGER} SET measured = %(now)s::timestamptz")
HAS_BACKLOG = statement(f"SELECT FROM {USAGE_BATCH} WHERE day < %(today)s::text::date LIMIT 1")
HAS_BATCHES = statement(f"SELECT FROM {USAGE_BATCH} LIMIT 1")

CARRY_OVER = statement(
    f"""
    {_INSERT}, versions, bytes, byte_seconds)
    SELECT %(day)s::text::date, tenant_id, bucket_id, storage_class, tenant, bucket, versions, bytes,
        bytes::numeric * {DAY_SECONDS}
    FROM {USAGE_DAY} WHERE day = %(last_day)s::text::date AND (bytes > 0 OR versions > 0)
    """
)

ADD_BATCHES = statement(
    f"""
    WITH taken AS (
        DELETE FROM {USAGE_BATCH}
        WHERE id = ANY (ARRAY(SELECT id FROM {USAGE_BATCH} ORDER BY id LIMIT {_BATCHES_PER_UPDATE}))
        RETURNING least(day, {_TODAY}) AS day, counts
    )
    {_INSERT}, {", ".join(COUNTERS)})
    SELECT taken.day, tenant_id, bucket_id, '{STANDARD}', max(tenant), max(bucket),
        {", ".join(f"coalesce(sum({name}), 0)" for name in COUNTERS)}
    FROM taken, jsonb_populate_recordset(NULL::{USAGE_DAY}, counts) AS given
    GROUP BY 1, 2, 3
    {_UPDATE}, {", ".join(f"{name} = d.{name} + excluded.{name}" for name in COUNTERS)}
    """
)

# All terms come from one snapshot. The vectors' rows do not know their tenant's name.
_CHANGED_LEVELS: Final = f"""
    WITH classed AS (
        SELECT bucket_id, storage_class, sum(bytes) AS bytes FROM {CLASS_CHANGE} GROUP BY 1, 2
    ), terms (bucket_id, storage_class, versions, bytes) AS (
        SELECT bucket_id, '{STANDARD}', versions, bytes FROM {BUCKET_USAGE} WHERE versions <> 0 OR bytes <> 0
        UNION ALL
        SELECT bucket_id, '{STANDARD}', versions_delta, bytes_delta FROM {JOURNAL}
        WHERE {ANY_TIME} AND (xid, id) > (
            coalesce((SELECT position_xid FROM {JOURNAL_CURSOR} WHERE name = 'usage'), '0'::xid8),
            coalesce((SELECT position_id FROM {JOURNAL_CURSOR} WHERE name = 'usage'), 0)
        )
        UNION ALL SELECT bucket_id, storage_class, 0, bytes FROM classed
        UNION ALL SELECT bucket_id, '{STANDARD}', 0, -bytes FROM classed
        UNION ALL
        SELECT bucket_id, coalesce(storage_class, '{STANDARD}'), 0,
            (SELECT sum(size) FROM {UPLOAD_PART} WHERE upload_row_id = u.id)
        FROM {UPLOAD} u WHERE completed IS NULL
        UNION ALL SELECT bucket_id, '{STANDARD}', 0, held_bytes FROM {PERSONALDB_GROUP}
    ), stored (tenant_id, bucket_id, storage_class, tenant, bucket, versions, bytes) AS (
        SELECT tenant_id, bucket_id, storage_class, tenant_name, name, versions, bytes
        FROM (
            SELECT bucket_id, storage_class, greatest(sum(versions), 0) AS versions, greatest(sum(bytes), 0) AS bytes
            FROM terms GROUP BY 1, 2
        ) sums JOIN {BUCKET_STATE} USING (bucket_id)
        WHERE NOT deleted AND name IS NOT NULL
        UNION ALL
        SELECT b.tenant_id, {NO_BUCKET}, '{VECTORS}', '', '', 0, sum(i.stored_bytes)
        FROM {VECTOR_BUCKET} b JOIN {VECTOR_INDEX} i ON i.bucket_id = b.id
        WHERE b.tenant_id < {SYNTHETIC_TENANT_BASE} GROUP BY 1
    ), changed AS (
        SELECT tenant_id, bucket_id, storage_class, coalesce(stored.tenant, known.tenant) AS tenant,
            coalesce(stored.bucket, known.bucket) AS bucket, coalesce(stored.versions, 0) AS versions,
            coalesce(stored.bytes, 0) AS bytes, coalesce(stored.bytes, 0) - coalesce(known.bytes, 0) AS growth
        FROM stored FULL JOIN (SELECT * FROM {USAGE_DAY} WHERE day = {_TODAY}) known
            USING (tenant_id, bucket_id, storage_class)
        WHERE (coalesce(stored.versions, 0), coalesce(stored.bytes, 0))
            <> (coalesce(known.versions, 0), coalesce(known.bytes, 0)) OR stored.bucket <> known.bucket
    )
    """
HAS_CHANGED = statement(f"{_CHANGED_LEVELS} SELECT FROM changed LIMIT 1")
MEASURE = statement(
    f"""
    {_CHANGED_LEVELS}
    {_INSERT}, versions, bytes, byte_seconds)
    SELECT {_TODAY}, tenant_id, bucket_id, storage_class, tenant, bucket, versions, bytes,
        growth * %(seconds_left)s::bigint
    FROM changed
    {_UPDATE}, bucket = excluded.bucket, versions = excluded.versions, bytes = excluded.bytes,
        byte_seconds = d.byte_seconds + excluded.byte_seconds
    """
)

READ_PAGE = statement(
    f"""
    SELECT max(id), jsonb_agg(page)::text FROM (
        SELECT * FROM {USAGE_DAY} WHERE id > %(after)s::bigint
            AND (SELECT ledger_id FROM {USAGE_LEDGER}) = %(ledger_id)s::uuid
        ORDER BY id LIMIT {PAGE_ROWS}
    ) page
    """
)
PRUNE = statement(
    f"""
    WITH writers AS (DELETE FROM {USAGE_WRITER} WHERE updated < now() - interval '{RETAINED_DAYS} days')
    DELETE FROM {USAGE_DAY} WHERE day < {_TODAY} - {RETAINED_DAYS} AND id <= %(published)s::bigint
    """
)


class LedgerState(NamedTuple):
    id: UUID
    started: datetime
    measured: datetime


class LedgerPage(NamedTuple):
    revision: int
    """The highest revision in the page."""
    rows: str
    """A JSON array of objects with the `COLUMNS`."""


def day_of(moment: datetime) -> date:
    return moment.astimezone(UTC).date()


def first_open_day(measured: datetime) -> date:
    """Return the first day whose counts may still grow in a ledger that was measured at this time."""
    return day_of(measured - CLOSING_TIME)


def seconds_left(moment: datetime) -> int:
    """Return the seconds until the end of the day in UTC."""
    return DAY_SECONDS - int(moment.timestamp()) % DAY_SECONDS


class UsageLedgerRows:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def now(self) -> datetime:
        return await self._pool.now()

    async def update(self, now: datetime) -> LedgerState:
        """Bring the ledger up to date, or start it, and return its state."""
        if not (found := await self._pool.read(READ_STATE, {})):
            await self._pool.execute(START, {"new_id": uuid4(), "now": now})
        elif not await self._is_due(state := LedgerState(*found[0]), now):
            return state
        measure = await self._bounded(MEASURE)

        async def change(connection: Connection) -> None:
            [(measured,)] = await (await connection.execute(LOCK)).fetchall()
            await _update(connection, measure, measured, max(now, measured))

        await self._pool.transaction(change, what="the usage ledger")
        return LedgerState(*(await self._pool.read(READ_STATE, {}))[0])

    async def _is_due(self, state: LedgerState, now: datetime) -> bool:
        if timedelta() <= now - state.measured < MIN_INTERVAL:
            return False
        now = max(now, state.measured)
        return (
            (day_of(now), first_open_day(now)) != (day_of(state.measured), first_open_day(state.measured))
            or bool(await self._pool.read(HAS_BATCHES, {}))
            or bool(await self._pool.read(await self._bounded(HAS_CHANGED), {"today": str(day_of(now))}))
        )

    async def _bounded(self, query: Statement) -> bytes:
        found = await self._pool.read(SINCE, {})
        return with_time_bounds(query, *found[0]) if found else query

    async def revision(self) -> int:
        """Return the highest revision that has been issued."""
        [(revision,)] = await self._pool.read(REVISION, {})
        return int(revision or 0)

    async def page(self, state: LedgerState, after: int) -> LedgerPage | None:
        """Return the next rows that have changed since a revision, or None if there are none."""
        [(revision, rows)] = await self._pool.read(READ_PAGE, {"ledger_id": state.id, "after": after})
        return None if revision is None else LedgerPage(revision, rows)

    async def prune(self, state: LedgerState, published: int) -> None:
        await self._pool.execute(PRUNE, {"today": str(day_of(state.measured)), "published": published})

    async def restart(self, state: LedgerState, now: datetime) -> None:
        """Replace the ledger by an empty one, unless another node has. The global database keeps what it has."""

        async def change(connection: Connection) -> None:
            replaced = await connection.execute(RESTART, {"ledger_id": state.id, "new_id": uuid4(), "now": now})
            if replaced.rowcount:
                await connection.execute(CLEAR)
                await _update(connection, MEASURE, now, now)

        await self._pool.transaction(change, what="the usage ledger")


async def _update(connection: Connection, measure: bytes, measured: datetime, now: datetime) -> None:
    last_day, today = day_of(measured), day_of(now)
    for days_ago in reversed(range(min((today - last_day).days, RETAINED_DAYS))):
        await connection.execute(CARRY_OVER, {"last_day": str(last_day), "day": str(today - timedelta(days_ago))})
    await connection.execute(COMPACT)
    await connection.execute(ADD_BATCHES, {"today": str(today)})
    while (await connection.execute(HAS_BACKLOG, {"today": str(today)})).rowcount:  # This update may close their day.
        await connection.execute(ADD_BATCHES, {"today": str(today)})
    await connection.execute(measure, {"today": str(today), "seconds_left": seconds_left(now)})
    await connection.execute(MARK, {"now": now})
