"""Reads the journal of object changes in pages and stores the position of each named reader in the database.

Only rows below the horizon (the oldest transaction that is still writing) are read, so late commits are not skipped.
The position advances in the same transaction as the reader's own writes, and only if it is still at the start of the
page. Each row is therefore processed exactly once, even if several processes read under the same name.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Final, NamedTuple

from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import JOURNAL, JOURNAL_CURSOR, Statement, statement
from dataplane.metadata.journal.horizon import ANY_TIME, POSITION, with_time_bounds
from dataplane.metadata.tasks.lease_guard import Lease, write_under_lease

BRANCH_SEPARATOR: Final = "/"
"""Marks the name of a position that branched off a reader's and follows it. The journal keeps no rows for those."""

CREATE_CURSOR = statement(
    f"""
    INSERT INTO {JOURNAL_CURSOR} (name, position_xid, position_id) VALUES (%(name)s::text, '0'::xid8, 0)
    ON CONFLICT (name) DO NOTHING
    """
)

_AFTER = f"{ANY_TIME} AND (xid, id) > (%(after_xid)s::text::xid8, %(after_id)s::bigint)"

IN_PAGE: Final = f"{_AFTER} AND (xid, id) <= (%(last_xid)s::text::xid8, %(last_id)s::bigint)"
"""The SQL condition that selects the rows of a page.

Use it with `prune_partitions` and the parameters from `page_bounds`.
"""

LAST_OF_PAGE = statement(
    f"""
    SELECT xid::text, id, created FROM {JOURNAL}
    WHERE {_AFTER} AND xid < %(before_xid)s::text::xid8
    ORDER BY {JOURNAL}.xid, id
    OFFSET %(limit)s::bigint - 1 LIMIT 1
    """
)

HAS_ROWS = statement(f"SELECT FROM {JOURNAL} WHERE {IN_PAGE} ORDER BY {JOURNAL}.xid, id LIMIT 1")

MOVE = statement(
    f"""
    UPDATE {JOURNAL_CURSOR}
    SET position_xid = %(last_xid)s::text::xid8, position_id = %(last_id)s::bigint,
        position_created = %(last_created)s::timestamptz, updated = clock_timestamp()
    WHERE name = %(name)s::text AND position_xid = %(after_xid)s::text::xid8 AND position_id = %(after_id)s::bigint
    """
)


@dataclass(frozen=True, slots=True)
class JournalPosition:
    """A journal position. All rows up to and including it have been processed."""

    xid: str
    id: int
    created: datetime | None = field(compare=False)
    """The approximate creation time of the row at this position, or None if it is unknown."""


class JournalRange(NamedTuple):
    """A readable range of the journal, from `after` (exclusive) to `last` (inclusive)."""

    after: JournalPosition
    last: JournalPosition

    @property
    def empty(self) -> bool:
        return self.after == self.last


class JournalReader:
    def __init__(self, pool: MetadataPool, name: str) -> None:
        self._pool = pool
        self._name = name

    async def stretch(self) -> JournalRange:
        """Return the range from the reader's position to the horizon."""
        found = await self._pool.read(POSITION, {"name": self._name})
        if not found:
            await self._pool.execute(CREATE_CURSOR, {"name": self._name})
            found = await self._pool.read(POSITION, {"name": self._name})
        [(xid, number, created, now, horizon)] = found
        after = JournalPosition(xid, number, created)
        # As a position, the horizon precedes all rows of the oldest running transaction.
        return JournalRange(after, after if horizon == xid else JournalPosition(horizon, 0, now))

    async def first_page(self, stretch: JournalRange, *, limit: int) -> JournalRange:
        """Return the part of the range that holds its first `limit` rows, or the whole range if it has fewer."""
        parameters = {
            "after_xid": stretch.after.xid,
            "after_id": stretch.after.id,
            "before_xid": stretch.last.xid,
            "limit": limit,
        }
        found = await self._pool.read(prune_partitions(LAST_OF_PAGE, stretch), parameters)
        return JournalRange(stretch.after, JournalPosition(*found[0])) if found else stretch

    async def has_rows(self, stretch: JournalRange) -> bool:
        """Return whether the range contains any rows, so that an idle reader can avoid writing its position."""
        return not stretch.empty and bool(
            await self._pool.read(prune_partitions(HAS_ROWS, stretch), page_bounds(stretch))
        )

    async def move(
        self, lease: Lease, page: JournalRange, work: Callable[[Connection], Awaitable[None]] | None = None
    ) -> bool:
        """Advance the position past `page` and run `work` in the same transaction.

        `work` should be short, because other transactions wait for it. Return False if the position is no longer at the
        start of the page. Nothing is changed in that case, or if `LeaseLostError` is raised.
        """

        async def change(connection: Connection) -> bool:
            # Update the cursor first, because renumbering a restored journal locks cursors before rows.
            moved = await connection.execute(
                MOVE, {**page_bounds(page), "last_created": page.last.created, "name": self._name}
            )
            if moved.rowcount and work is not None:
                await work(connection)
            return bool(moved.rowcount)

        return await write_under_lease(self._pool, lease, change, what=f"the place of {self._name} in the journal")


def page_bounds(page: JournalRange) -> dict[str, Any]:
    return {
        "after_xid": page.after.xid,
        "after_id": page.after.id,
        "last_xid": page.last.xid,
        "last_id": page.last.id,
    }


def prune_partitions(query: Statement, page: JournalRange) -> bytes:
    """Return `query` restricted to the partitions that can contain rows of the page."""
    return with_time_bounds(query, page.after.created, page.last.created)
