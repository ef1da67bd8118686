"""Returns the space of deleted rows to the file system, while the tables stay in use.

PostgreSQL reuses such space for new rows of the same table, but truncates only the empty end of a file. VACUUM FULL
would block all requests, and needs room for a second copy. Instead, the rows at the end are updated without any change
until they have moved into gaps further ahead, and an ordinary vacuum then truncates the file.

To other sessions, a move is a concurrent update that changes nothing and fires no trigger, which needs a superuser.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final

import psycopg
from psycopg import errors, sql

from dataplane.metadata.database.tables import BLOB, OBJECT_VERSION, PERSONALDB_ENTRY, VERSION_PART

logger = logging.getLogger("anvil_durability.databases.table_shrinking")

Connection = psycopg.Connection[Any]

TABLES: Final = (OBJECT_VERSION, BLOB, VERSION_PART, PERSONALDB_ENTRY)
"""The tables that hold what users store. A table must not be listed if any statement finds its rows by `ctid`."""
MIN_TABLE_BYTES: Final = 1 << 20
MIN_CHANGED_SHARE: Final = 0.02
"""The share of a table's rows that must have been deleted or updated before it is examined again."""
BATCH_PAGES: Final = 32
MAX_REINDEXED_BYTES: Final = 32 << 20
"""The size up to which a table's indexes are rebuilt. That blocks the table, for less than a second at this size."""
_PAGE_BYTES: Final = 8192
_CHUNK_BYTES_PER_PAGE: Final = 7500
"""Somewhat less than a page of a TOAST table holds, because values do not fill their pages exactly."""
_CHUNK_OVERHEAD_BYTES: Final = 40
_CHUNK_IDS_SINCE: Final = 170000
"""The first version of PostgreSQL that has `pg_column_toast_chunk_id`."""

_STATISTICS: Final = """
    SELECT n_tup_del + n_tup_upd, n_live_tup, n_dead_tup, pg_table_size(relid)
    FROM pg_stat_user_tables WHERE relid = %s::regclass
    """
_LOCK: Final = "SELECT pg_try_advisory_lock(hashtextextended(%s, 0))"
_SIZES: Final = "SELECT pg_relation_size(t), pg_indexes_size(t) FROM CAST(%s AS regclass) t"
_SMALL_TABLES_INDEXES: Final = """
    SELECT indexrelid::regclass::text FROM pg_class t JOIN pg_index ON indrelid IN (t.oid, t.reltoastrelid)
    WHERE t.oid = %s::regclass AND pg_relation_size(indrelid) <= %s
    """
_TOAST_TABLE: Final = "SELECT reltoastrelid::regclass::text FROM pg_class WHERE oid = %s::regclass"
_COLUMNS: Final = """
    SELECT attname::text, atttypid = 'bytea'::regtype FROM pg_attribute
    WHERE attrelid = %s::regclass AND attnum > 0 AND NOT attisdropped AND attidentity = '' AND attgenerated = ''
    ORDER BY attnum
    """
# Locked rows are left for a later run, so a move never waits for a request and cannot deadlock with one.
_UPDATE: Final = sql.SQL(
    """
    UPDATE {table} SET {column} = {value} WHERE ctid = ANY (ARRAY(
        SELECT ctid FROM {table} WHERE ctid >= %(start)s::tid AND ctid < %(stop)s::tid AND {condition}
        FOR NO KEY UPDATE SKIP LOCKED
    ))
    RETURNING ctid >= %(stop)s::tid
    """
)
_HAS_CHUNK_BEYOND: Final = sql.SQL(
    "(SELECT bool_or(c.ctid >= {end}::tid) FROM {toast} c WHERE c.chunk_id = pg_column_toast_chunk_id({column}))"
)


class TableShrinker:
    """Shrinks the tables of a regional database. It remembers which have not changed since. Its methods block."""

    def __init__(self, url: str, may_continue: Callable[[], bool]) -> None:
        """`may_continue` is asked before each batch. Moves need some space for index entries until the vacuum."""
        self._url = url
        self._may_continue = may_continue
        self._finished_at: dict[str, int] = {}
        """The count of changed rows at which each table had nothing more to return."""

    def run(self) -> None:
        """Shrink the changed tables, unless another node does. This may be interrupted. Raises `psycopg.Error`."""
        with psycopg.connect(self._url, autocommit=True, prepare_threshold=None) as connection:
            if _row(connection, _LOCK, "table-shrinking") != (True,):
                return
            connection.execute("SET session_replication_role = replica")
            connection.execute("SET statement_timeout = 0")
            connection.execute("SET vacuum_cost_delay = '2ms'")  # Checkpoints must keep up, or the WAL grows.
            connection.execute("SET vacuum_cost_limit = 1000")
            for table in TABLES:
                changes, live, _, size_bytes = _row(connection, _STATISTICS, table)
                # A crash resets the counts.
                is_changed = abs(changes - self._finished_at.get(table, 0)) > MIN_CHANGED_SHARE * live
                if size_bytes >= MIN_TABLE_BYTES and (is_changed or table not in self._finished_at):
                    self._shrink(connection, table, size_bytes)

    def _shrink(self, connection: Connection, table: str, size_bytes: int) -> None:
        vacuum = sql.SQL("VACUUM (INDEX_CLEANUP ON) {}").format(sql.Identifier(table))
        connection.execute(vacuum)
        columns = connection.execute(_COLUMNS, [table]).fetchall()
        if moved := self._move_values(connection, table, [name for name, is_binary in columns if is_binary]):
            connection.execute(vacuum)
        moved += self._move_rows(connection, table, columns[0][0])
        connection.execute(vacuum)
        _rebuild_small_indexes(connection, table)
        connection.execute("SELECT pg_stat_force_next_flush()")
        changes, live, dead, new_bytes = _row(connection, _STATISTICS, table)
        # An older transaction, such as that of a snapshot, keeps the vacuum from removing rows. Moved values then
        # find no gaps, so only a run that moves nothing shows that the table is finished.
        if moved or dead > MIN_CHANGED_SHARE * live or not self._may_continue():
            self._finished_at.pop(table, None)
        else:
            self._finished_at[table] = changes
        if new_bytes < size_bytes:
            logger.info("Returned the space of deleted rows", extra={"table": table, "bytes": size_bytes - new_bytes})

    def _move_rows(self, connection: Connection, table: str, column: str) -> int:
        """Move rows away from the end until no gap is left before them, and return their number."""
        name = sql.Identifier(column)
        update = _UPDATE.format(table=sql.Identifier(table), column=name, value=name, condition=sql.SQL("true"))
        moved = 0
        for stop in range(_pages(connection, table), BATCH_PAGES, -BATCH_PAGES):
            if not self._may_continue() or (count := _empty_pages(connection, update, stop)) is None:
                break
            moved += count
        return moved

    def _move_values(self, connection: Connection, table: str, columns: list[str]) -> int:
        """Store again the large values that lie beyond the size that the TOAST table needs, and return their number."""
        [toast] = _row(connection, _TOAST_TABLE, table)
        if not columns or connection.info.server_version < _CHUNK_IDS_SINCE:
            return 0
        chunks = sql.Identifier(*toast.split("."))
        total = sql.SQL("SELECT coalesce(sum(length(chunk_data) + {}), 0) FROM {}").format(
            _CHUNK_OVERHEAD_BYTES, chunks
        )
        [(used_bytes,)] = connection.execute(total).fetchall()
        needed_pages = used_bytes // _CHUNK_BYTES_PER_PAGE + BATCH_PAGES
        heap_pages = _pages(connection, table)
        if _pages(connection, toast) - needed_pages < max(needed_pages // 4, heap_pages * MIN_CHANGED_SHARE):
            return 0
        moved = 0
        for column in map(sql.Identifier, columns):
            condition = _HAS_CHUNK_BEYOND.format(toast=chunks, column=column, end=f"({needed_pages},0)")
            value = sql.SQL("{} || ''::bytea").format(column)
            update = _UPDATE.format(table=sql.Identifier(table), column=column, value=value, condition=condition)
            # One page can refer to megabytes of values.
            for page in range(heap_pages):
                if not self._may_continue():
                    return moved
                moved += connection.execute(update, _page_range(page, page + 1)).rowcount
        return moved


def _empty_pages(connection: Connection, update: sql.Composed, stop: int) -> int | None:
    """Move the rows of the batch that ends before page `stop`. Return their number, or None if no gaps take them."""
    pages, count = _page_range(stop - BATCH_PAGES, stop), 0
    with connection.transaction():
        # A new row version stays on its page while that has room, which the old versions use up.
        while went_behind := [each for (each,) in connection.execute(update, pages)]:
            if any(went_behind):
                raise psycopg.Rollback
            count = count or len(went_behind)
        return count
    return None


def _rebuild_small_indexes(connection: Connection, table: str) -> None:
    """Rebuild the indexes of a table that has lost most of its rows, unless requests are holding it."""
    heap_bytes, index_bytes = _row(connection, _SIZES, table)
    if heap_bytes <= MAX_REINDEXED_BYTES and index_bytes > 2 * heap_bytes + MIN_TABLE_BYTES:
        with suppress(errors.LockNotAvailable), connection.transaction():
            connection.execute("SET LOCAL lock_timeout = '200ms'")
            connection.execute(sql.SQL("LOCK TABLE {}").format(sql.Identifier(table)))
            # REINDEX TABLE would also read the TOAST table, which can have gigabytes.
            for (index,) in connection.execute(_SMALL_TABLES_INDEXES, [table, MAX_REINDEXED_BYTES]).fetchall():
                connection.execute(sql.SQL("REINDEX INDEX {}").format(sql.Identifier(*index.split("."))))


def _row(connection: Connection, query: str, name: str) -> tuple[Any, ...]:
    [row] = connection.execute(query.encode(), [name]).fetchall()
    return tuple(row)


def _pages(connection: Connection, table: str) -> int:
    return int(_row(connection, "SELECT pg_relation_size(%s::regclass)", table)[0]) // _PAGE_BYTES


def _page_range(start: int, stop: int) -> dict[str, str]:
    return {"start": f"({start},0)", "stop": f"({stop},0)"}
