"""Creates journal partitions in advance and drops those that exceed the retention period or the size limit.

Both limits yield to the readers that store a position: a row stays until all of them have passed it.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Sequence
from datetime import datetime, timedelta
from functools import partial

from psycopg import errors as pg
from psycopg import sql

from dataplane.errors import OperationAborted
from dataplane.metadata.database.arrays import TextArray
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import JOURNAL, JOURNAL_CURSOR, JOURNAL_SEQUENCE, statement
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
from dataplane.metadata.journal.journal_reader import BRANCH_SEPARATOR, CREATE_CURSOR
from dataplane.metadata.journal.restored_journal import RECOUNT
from dataplane.metadata.tasks.lease_guard import Lease, write_under_lease
from dataplane.telemetry import metrics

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

_SLOWEST_READER = f"""
    SELECT * FROM {JOURNAL_CURSOR} WHERE name <> ALL (%(ignored)s::text[]) AND strpos(name, '{BRANCH_SEPARATOR}') = 0
    ORDER BY position_xid, position_id LIMIT 1
    """

_WAITING_READER = sql.SQL(
    f"""
    SELECT name FROM ({_SLOWEST_READER}) reader
    WHERE (position_xid, position_id) < (SELECT xid, id FROM {{}} ORDER BY xid DESC, id DESC LIMIT 1)
    """
)

TRIM_DEFAULT_PARTITION = statement(
    f"""
    DELETE FROM {DEFAULT_PARTITION} WHERE ctid = ANY (ARRAY(
        SELECT ctid FROM {DEFAULT_PARTITION}
        WHERE created < %(before)s::timestamptz
            AND ((xid, id) > (SELECT position_xid, position_id FROM ({_SLOWEST_READER}) reader)) IS NOT TRUE
        LIMIT %(limit)s::bigint
    ))
    """
)


class Journal:
    def __init__(
        self,
        pool: MetadataPool,
        *,
        retention: timedelta = RETENTION,
        max_bytes: int = MAX_BYTES,
        readers: Sequence[str] = (),
        rebuilding_readers: Sequence[str] = (),
    ) -> None:
        """Rows are kept for `readers` even before their first run.

        No rows are kept for `rebuilding_readers`, which notice a gap and then start again from the objects.
        """
        self._readers = readers
        self._pool = pool
        self._ignored = TextArray([RECOUNT, *rebuilding_readers])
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
        for name in self._readers:
            await self._pool.execute(CREATE_CURSOR, {"name": name})
        old = expired_periods(now, self._retention, [each.period for each in existing])
        excess = excess_periods(now, self._max_bytes, [each for each in existing if each.period not in old])
        for period in sorted([*old, *excess]):
            # Watches assume that the journal is complete from its oldest partition on, so no gap may open.
            if not await self._change(lease, partial(self._drop_if_read, period=period), period):
                break
            if period in excess:
                logger.warning(
                    "Journal over its size limit: dropping the oldest partition early",
                    extra={"partition": period.name, "max_bytes": self._max_bytes},
                )
        trim = partial(self._trim_default_partition, before=now - self._retention)
        while await write_under_lease(self._pool, lease, trim, what="the journal"):
            pass

    async def _drop_if_read(self, connection: Connection, period: Period) -> bool:
        """Drop a partition unless a reader still needs it, and return whether it is gone."""
        if not await _exists_under_lock(connection, period):
            return True
        # The first check blocks no writer. The second sees the transactions for which the lock has waited.
        if await self._is_needed(connection, period):
            return False
        await _lock_journal(connection)
        if await self._is_needed(connection, period):
            return False
        await connection.execute(sql.SQL("DROP TABLE {}").format(sql.Identifier(period.name)))
        return True

    async def _is_needed(self, connection: Connection, period: Period) -> bool:
        name = sql.Identifier(period.name)
        cursor = await connection.execute(_WAITING_READER.format(name), {"ignored": self._ignored})
        if waiting := await cursor.fetchone():
            metrics.JOURNAL_DROPS_DEFERRED.inc()
            logger.warning(
                "The journal grows beyond its limits, because a job has not read its oldest changes",
                extra={"job": waiting[0], "partition": period.name},
            )
        return waiting is not None

    async def _trim_default_partition(self, connection: Connection, before: datetime) -> int:
        parameters = {"before": before, "limit": 10_000, "ignored": self._ignored}
        return (await connection.execute(TRIM_DEFAULT_PARTITION, parameters)).rowcount

    async def _partitions(self) -> list[Partition]:
        found = [(parse_period(name), size) for name, size in await self._pool.fetch(PARTITIONS, {})]
        return [Partition(period, size) for period, size in found if period is not None]

    async def _change(
        self, lease: Lease, work: Callable[[Connection], Awaitable[bool | None]], period: Period
    ) -> bool | None:
        """Apply a partition change and return its result, or leave it to the next run if a transaction blocks it.

        The lock timeout is short, because writers queue behind the change.
        """
        try:
            return await write_under_lease(self._pool, lease, work, what="the journal")
        except OperationAborted:
            logger.warning("Journal partition is in use; retrying", extra={"partition": period.name})
            return False


async def _exists_under_lock(connection: Connection, period: Period) -> bool:
    """Exclude other changes of partitions until the transaction ends, and return whether this one exists."""
    await connection.execute("SET LOCAL lock_timeout = '2s'")
    await connection.execute(ADVISORY_LOCK)
    cursor = await connection.execute(EXISTS, {"name": period.name})
    return await cursor.fetchone() != (None,)


async def _lock_journal(connection: Connection) -> None:
    """Keep readers and writers out of the journal until the transaction ends."""
    await connection.execute(sql.SQL("LOCK TABLE ONLY {} IN ACCESS EXCLUSIVE MODE").format(sql.Identifier(JOURNAL)))


async def _add(connection: Connection, period: Period, now: datetime) -> None:
    """Create a table and attach it as a partition. This blocks writers only if the period is current or imminent.

    A statement that overlaps ATTACH PARTITION keeps the old list of partitions. It would route a row of the new period
    to the default partition, which no longer accepts it.
    """
    name, journal = sql.Identifier(period.name), sql.Identifier(JOURNAL)
    if await _exists_under_lock(connection, period):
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


async def _drop_if_empty(connection: Connection, period: Period) -> None:
    if not await _exists_under_lock(connection, period):
        return
    await _lock_journal(connection)
    name = sql.Identifier(period.name)
    cursor = await connection.execute(sql.SQL("SELECT EXISTS (SELECT FROM {})").format(name))
    if await cursor.fetchone() == (False,):
        await connection.execute(sql.SQL("DROP TABLE {}").format(name))
