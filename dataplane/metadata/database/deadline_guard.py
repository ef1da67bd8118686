"""Fences writes by the database's clock, so that a process that was paused cannot act on what it read long ago."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from datetime import datetime

from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import statement

IS_IN_TIME = statement("SELECT WHERE clock_timestamp() < %(deadline)s::timestamptz")


class DeadlinePassedError(Exception):
    """A transaction began too late. It wrote nothing."""


async def write_before[Result](
    pool: MetadataPool, deadline: datetime, work: Callable[[Connection], Awaitable[Result]], *, what: str
) -> Result:
    """Run `work` in a transaction that begins before `deadline`, or raise `DeadlinePassedError`."""

    async def guarded(connection: Connection) -> Result:
        if not (await connection.execute(IS_IN_TIME, {"deadline": deadline})).rowcount:
            raise DeadlinePassedError(f"a change of {what} had to begin before {deadline}; nothing was written")
        return await work(connection)

    return await pool.transaction(guarded, what=what)
