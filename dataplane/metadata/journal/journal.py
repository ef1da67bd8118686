"""Creates journal partitions in advance and drops those that exceed the retention period or the size limit.

A reader that falls behind by the whole retention period loses the dropped rows.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable
from datetime import datetime, timedelta
from functools import partial

from psycopg import errors as pg
from psycopg import sql

from dataplane.errors import OperationAborted
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import JOURNAL, JOURNAL_SEQUENCE, statement
from dataplane.metadata.journal.journal_periods import (
    Partition,
    Period,
    excess_periods,
    expired_periods,
    missing_periods,
    parse_period,
    width_for,
    wrong_width_periods,
)
from dataplane.metadata.tasks.lease_guard import Lease, write_under_lease

logger = logging.getLogger("dataplane.metadata.journal.journal")

RETENTION = timedelta(days=7)
MAX_BYTES = 8 << 30
MAX_EVERY_SECONDS = 3600.0

_ATTACH_MARGIN = timedelta(minutes=10)
"""A period that begins within this time may receive rows from statements that overlap the creation of its partition."""

DEFAULT_PARTITION = f"{JOURNAL}_rest"
"""The default partition, which holds the rows of periods for which no partition was created in time."""

NOW = statement("SELECT now()")

PARTITIONS = statement(
    f"""
    SELECT c.relname::text, pg_total_relation_size(c.oid)
    FROM pg_inherits i JOIN pg_class c ON c.oid = i.inhrelid
    WHERE i.inhparent = '{JOURNAL}'::regclass
    ORDER BY 1
    """
)

ADVISORY_LOCK = statement(f"SELECT pg_advisory_xact_lock(hashtextextended('{JOURNAL}', 0))")

EXISTS = statement("SELECT to_regclass(%(name)s::text)::text")

LATEST_NUMBER = statement(f"SELECT coalesce(pg_sequence_last_value('{JOURNAL_SEQUENCE}'::regclass), 0)")

TRIM_DEFAULT_PARTITION = statement(
    f"""
    DELETE FROM {DEFAULT_PARTITION} WHERE ctid = ANY (ARRAY(
        SELECT ctid FROM {DEFAULT_PARTITION} WHERE created < %(before)s::timestamptz LIMIT %(limit)s::bigint
    ))
    """
)


class Journal:
    def __init__(self, pool: MetadataPool, *, retention: timedelta = RETENTION, max_bytes: int = MAX_BYTES) -> None:
        self._pool = pool
        self._retention = retention
        self._max_bytes = max_bytes
        self._width = width_for(retention)

    @property
    def every_seconds(self) -> float:
        """The interval at which `maintain` should run."""
        return min(MAX_EVERY_SECONDS, self._width.total_seconds() / 2)

    async def latest_number(self) -> int:
        """Return the last sequence number. It approximates the number of changes, because some numbers go unused."""
        [(number,)] = await self._pool.read(LATEST_NUMBER, {})
        return int(number)

    async def maintain(self, lease: Lease) -> None:
        """Create upcoming partitions, and drop those beyond the retention period or the size limit.

        This is idempotent. Raises `LeaseLostError` if the lease was lost.
        """
        [(now,)] = await self._pool.fetch(NOW, {})
        for period in wrong_width_periods(now, self._width, [each.period for each in await self._partitions()]):
            await self._change(lease, partial(_drop_if_empty, period=period), period)
        existing = await self._partitions()
        for period in missing_periods(now, self._width, [each.period for each in existing]):
            await self._change(lease, partial(_add, period=period, now=now), period)
        old = expired_periods(now, self._retention, [each.period for each in existing])
        for period in old:
            await self._change(lease, partial(_drop, period=period), period)
        for period in excess_periods(now, self._max_bytes, [each for each in existing if each.period not in old]):
            logger.warning(
                "Journal over its size limit: dropping the oldest partition early",
                extra={"partition": period.name, "max_bytes": self._max_bytes},
            )
            await self._change(lease, partial(_drop, period=period), period)
        before = now - self._retention
        while await write_under_lease(
            self._pool, lease, partial(_trim_default_partition, before=before), what="the journal"
        ):
            pass

    async def _partitions(self) -> list[Partition]:
        found = [(parse_period(name), size) for name, size in await self._pool.fetch(PARTITIONS, {})]
        return [Partition(period, size) for period, size in found if period is not None]

    async def _change(self, lease: Lease, work: Callable[[Connection], Awaitable[None]], period: Period) -> None:
        """Apply a partition change, or leave it to the next run if a long transaction blocks it.

        The lock timeout is short, because writers queue behind the change.
        """
        try:
            await write_under_lease(self._pool, lease, work, what="the journal")
        except OperationAborted:
            logger.warning("Journal partition is in use; retrying", extra={"partition": period.name})


async def _lock_partitions(connection: Connection) -> None:
    await connection.execute("SET LOCAL lock_timeout = '2s'")
    await connection.execute(ADVISORY_LOCK)


async def _lock_journal(connection: Connection) -> None:
    """Keep readers and writers out of the journal until the transaction ends."""
    await connection.execute(sql.SQL("LOCK TABLE ONLY {} IN ACCESS EXCLUSIVE MODE").format(sql.Identifier(JOURNAL)))


async def _add(connection: Connection, period: Period, now: datetime) -> None:
    """Create a table and attach it as a partition. This blocks writers only if the period is current or imminent.

    A statement that overlaps ATTACH PARTITION keeps the old list of partitions. It would route a row of the new period
    to the default partition, which no longer accepts it.
    """
    name, journal = sql.Identifier(period.name), sql.Identifier(JOURNAL)
    await _lock_partitions(connection)
    cursor = await connection.execute(EXISTS, {"name": period.name})
    if await cursor.fetchone() != (None,):
        return
    await connection.execute(
        sql.SQL("CREATE TABLE {} (LIKE {} INCLUDING DEFAULTS INCLUDING CONSTRAINTS)").format(name, journal)
    )
    if period.begin < now + _ATTACH_MARGIN:
        await _lock_journal(connection)
    try:
        async with connection.transaction():
            await connection.execute(
                sql.SQL("ALTER TABLE {} ATTACH PARTITION {} FOR VALUES FROM ({}) TO ({})").format(
                    journal, name, sql.Literal(period.begin), sql.Literal(period.end)
                )
            )
    except pg.CheckViolation:
        # The default partition already has rows of this period, so it continues to hold the whole period.
        await connection.execute(sql.SQL("DROP TABLE {}").format(name))


async def _drop(connection: Connection, period: Period) -> None:
    await _lock_partitions(connection)
    await connection.execute(sql.SQL("DROP TABLE IF EXISTS {}").format(sql.Identifier(period.name)))


async def _drop_if_empty(connection: Connection, period: Period) -> None:
    """Drop a partition if it is empty. Writers are locked out during the check."""
    await _lock_partitions(connection)
    cursor = await connection.execute(EXISTS, {"name": period.name})
    if await cursor.fetchone() == (None,):
        return
    await _lock_journal(connection)
    name = sql.Identifier(period.name)
    cursor = await connection.execute(sql.SQL("SELECT EXISTS (SELECT FROM {})").format(name))
    if await cursor.fetchone() == (False,):
        await connection.execute(sql.SQL("DROP TABLE {}").format(name))


async def _trim_default_partition(connection: Connection, before: datetime) -> int:
    return (await connection.execute(TRIM_DEFAULT_PARTITION, {"before": before, "limit": 10_000})).rowcount
