"""Find the rows of ordinary tables whose text a full-text table keeps a copy of, so that both stay together."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

import apsw

from anvil.personaldb.format.changesets import RowReference, Tables
from anvil.personaldb.format.full_text import virtual_tables
from anvil.personaldb.format.values import quote_identifier
from anvil.personaldb.format.virtual_tables import ROWID_NAMES, CopiedColumn, VirtualTable, copied_columns


def full_text_references(
    database: apsw.Connection, tables: Tables, known: Sequence[RowReference]
) -> list[RowReference]:
    """Return the references from the text of full-text tables to ordinary tables, except those that are `known`.

    A column refers to a table if it is a copy of that table's integer key, or of a column that refers to it.
    """
    triggers = [sql for (sql,) in database.execute("SELECT sql FROM main.sqlite_schema WHERE type = 'trigger'")]
    parents = {(one.child, source): (one.parent, target) for one in known for source, target in one.columns}
    own_keys = {(name, table.columns[table.key[0]]) for name, table in tables.items() if table.integer_key}
    found: dict[tuple[str, str], tuple[str, str]] = {}
    for table in virtual_tables(database):
        if table.own_content is None:
            continue
        for name, source, target in find_copied_columns(database, tables, table, triggers):
            parent = (name, source) if (name, source) in own_keys else parents.get((name, source))
            if parent and (table.own_content, target) not in parents:
                found.setdefault((table.own_content, target), parent)
    return [RowReference(child, parent, ((column, key),)) for (child, column), (parent, key) in found.items()]


def find_copied_columns(
    database: apsw.Connection, tables: Tables, table: VirtualTable, triggers: Iterable[str]
) -> list[CopiedColumn]:
    """Return the columns that are copied to `table.own_content`, with the names that `tables` uses.

    Triggers show what is copied. If the program fills the full-text table itself, the rows show it.
    """
    names = {name.lower(): name for name in tables}
    found = []
    for copied in (copied for sql in triggers for copied in copied_columns(table, sql)):
        if (name := names.get(copied.table.lower())) is None:
            continue
        origin = tables[name]
        source = next((column for column in origin.columns if column.lower() == copied.source.lower()), None)
        if source is None and copied.source.lower() in ROWID_NAMES and origin.integer_key:
            source = origin.columns[origin.key[0]]
        if source and (target := table.stored_column(copied.target)):
            found.append(CopiedColumn(name, source, target))
    return list(dict.fromkeys(found)) or list(_copies_by_rows(database, tables, table))


def _copies_by_rows(database: apsw.Connection, tables: Tables, table: VirtualTable) -> Iterator[CopiedColumn]:
    """Find a table that has most rows of the full-text table under the same number, in columns of the same names."""
    content, rowid = quote_identifier(str(table.own_content)), str(table.stored_column("rowid"))
    for name, origin in tables.items():
        shared = {column: stored for column in origin.columns if (stored := table.stored_column(column))}
        shared = {column: stored for column, stored in shared.items() if stored != rowid}
        if not shared or not origin.integer_key or name == table.own_content:
            continue
        pairs = [(origin.columns[origin.key[0]], rowid), *shared.items()]
        same = " AND ".join(f"o.{quote_identifier(column)} IS c.{quote_identifier(stored)}" for column, stored in pairs)
        query = (
            f"SELECT avg(EXISTS (SELECT 1 FROM main.{quote_identifier(name)} o WHERE {same})) > 0.5 FROM "
            f"main.{content} c"
        )
        if list(database.execute(query)) == [(1,)]:
            yield from (CopiedColumn(name, column, stored) for column, stored in pairs)
            return
