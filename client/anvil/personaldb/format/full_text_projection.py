"""Adds full-text tables to projections, which are copies of a shared database with selected rows and columns.

An index is built from the projection's own rows, so it reveals no others.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import closing
from typing import Any

import apsw

from anvil.personaldb.format.entries import READER
from anvil.personaldb.format.errors import NotShareable
from anvil.personaldb.format.full_text import VIRTUAL_TABLE, create_full_text
from anvil.personaldb.format.full_text_links import find_copied_columns
from anvil.personaldb.format.schema import SqliteSchema, tables_of
from anvil.personaldb.format.values import quote_identifier
from anvil.personaldb.format.virtual_tables import CopiedColumn, VirtualTable, parse_virtual_table

ProjectionTables = Mapping[str, Mapping[str, Any]]
"""The `columns` and `where` of each table in a projection."""


def ordinary_tables(schema: SqliteSchema, wanted: ProjectionTables) -> ProjectionTables:
    """Return the definition with each full-text table replaced by the table that has its own text, if any."""
    result = dict(wanted)
    for table in _projected_virtual_tables(schema, wanted):
        definition = result.pop(table.name)
        if definition.get("columns") or (definition.get("where") and not table.own_content):
            raise NotShareable(
                f'the full-text table {table.name!r} cannot be limited by "columns", nor by "where" unless it stores '
                "its own text: limit the table that it indexes"
            )
        if table.external_content and table.external_content.lower() not in map(str.lower, wanted):
            raise NotShareable(
                f"the full-text table {table.name!r} indexes {table.external_content!r}, which is not a table of this "
                "projection"
            )
        if table.own_content:
            where = definition.get("where", {})
            stored = {key if key == READER else table.stored_column(key) or key: where[key] for key in where}
            result[table.own_content] = {"where": stored}
    return result


def with_full_text(database: apsw.Connection, schema: SqliteSchema, wanted: ProjectionTables) -> bytes:
    """Return a projection as the bytes of a SQLite file, with its full-text tables added.

    The attached database `derived` must already hold the tables that `ordinary_tables` selects.
    """
    if not (tables := _projected_virtual_tables(schema, wanted)):
        return database.serialize("derived")
    for table in tables:
        if table.own_content:
            _remove_hidden_rows(database, schema, table, wanted)
    names = {table.name for table in tables}
    with closing(apsw.Connection(":memory:")) as projection:
        projection.deserialize("main", database.serialize("derived"))
        projection.execute("VACUUM")  # the removed rows are still in free pages
        create_full_text(projection, [statement for statement in schema.statements if statement[1] in names])
        return projection.serialize("main")


def _projected_virtual_tables(schema: SqliteSchema, wanted: ProjectionTables) -> list[VirtualTable]:
    return [
        parse_virtual_table(name, sql)
        for kind, name, sql in schema.statements
        if kind == VIRTUAL_TABLE and name in wanted
    ]


def _remove_hidden_rows(
    database: apsw.Connection, schema: SqliteSchema, table: VirtualTable, wanted: ProjectionTables
) -> None:
    """Remove the text that was copied from rows which the projection leaves out."""
    if not any(one.get("where") or one.get("columns") for name, one in wanted.items() if name != table.name):
        return
    triggers = [sql for kind, _, sql in schema.statements if kind == "trigger"]
    copied = find_copied_columns(database, tables_of(database), table, triggers)
    if _identifies_projected_rows(database, table, copied, wanted):
        same = " AND ".join(
            f"o.{quote_identifier(source)} IS c.{quote_identifier(target)}" for _, source, target in copied
        )
        database.execute(
            f"DELETE FROM derived.{quote_identifier(str(table.own_content))} AS c "
            f"WHERE NOT EXISTS (SELECT 1 FROM derived.{quote_identifier(copied[0].table)} o WHERE {same})"
        )
    elif "where" not in wanted[table.name]:
        raise NotShareable(
            f"the full-text table {table.name!r} may have text of rows or columns that this projection leaves out: "
            'select its rows with a "where" of its own, or all of them with "where": {}'
        )


def _identifies_projected_rows(
    database: apsw.Connection, table: VirtualTable, copied: list[CopiedColumn], wanted: ProjectionTables
) -> bool:
    """Return whether the text comes from one projected table, includes its key, and has only projected columns."""
    origins = {one.table for one in copied}
    if len(origins) != 1 or (name := origins.pop()) not in wanted:
        return False
    origin, sources = tables_of(database)[name], {one.source for one in copied}
    projected = {column for (column,) in database.execute("SELECT name FROM pragma_table_info(?, 'derived')", (name,))}
    is_all_copied = {table.stored_column(column) for column in table.columns} <= {one.target for one in copied}
    has_key = {origin.columns[index] for index in origin.key} <= sources
    return has_key and sources <= projected and (is_all_copied or not wanted[name].get("columns"))
