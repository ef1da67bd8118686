"""Finds the incoming row with which a local row would break a unique constraint."""

from __future__ import annotations

from collections.abc import Mapping
from itertools import count

import apsw

from anvil.personaldb.format.changesets import ROW_ERRORS, delete_row, put_row
from anvil.personaldb.format.layout import TableLayout
from anvil.personaldb.format.schema import SqliteSchema, make_schema
from anvil.personaldb.format.values import Row, bind_values, placeholder, quote_identifier


class UniqueProbe:
    """A temporary table with the incoming rows, in which SQLite applies collations, expressions and partial indexes."""

    def __init__(self, layout: TableLayout, rows: Mapping[int, Row]) -> None:
        self._layout, self._database = layout, apsw.Connection("")
        self._has_constraints = bool(layout.unique_constraints or layout.unique_indexes)
        self._unused = next(number for number in count(1) if number not in rows)
        if self._has_constraints:
            make_schema(self._database, SqliteSchema((("table", layout.name, layout.sql), *layout.indexes), 0, 0))
            self._database.execute("BEGIN")
            for row in rows.values():
                put_row(self._database, layout.name, layout.table, row)

    def conflicting_number(self, row: Row) -> int | None:
        """Return the number of the incoming row that has the same unique value. The row's own number is ignored."""
        if not self._has_constraints:
            return None
        name, table = self._layout.name, self._layout.table
        values = [self._unused if index in table.key else value for index, value in enumerate(row)]
        number = quote_identifier(table.number_column)
        upsert = (
            f"INSERT OR ABORT INTO {quote_identifier(name)} ({', '.join(map(quote_identifier, table.columns))}) "
            f"VALUES ({', '.join(map(placeholder, values))}) ON CONFLICT DO UPDATE SET {number} = "
            f"{number} RETURNING {number}"
        )
        try:
            found = int(self._database.execute(upsert, bind_values(values)).get)
        except ROW_ERRORS:
            return None
        delete_row(self._database, name, table, (self._unused,))
        return None if found == self._unused else found

    def close(self) -> None:
        self._database.close()
