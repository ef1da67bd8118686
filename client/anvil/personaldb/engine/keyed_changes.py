"""Finds the changes of a table whose primary key is not the rowid, without comparing all rows.

Rowids differ from file to file. New and changed rows are found by their rowids in the live file, and the row counts
show whether any row was deleted.
"""

from __future__ import annotations

from collections.abc import Sequence

import apsw

from anvil.personaldb.format.changesets import KeyRange, create_scratch
from anvil.personaldb.format.schema import SqliteTable
from anvil.personaldb.format.values import Row, quote_identifier


def difference_by_keys(
    database: apsw.Connection, name: str, table: SqliteTable, ranges: Sequence[KeyRange], keys: Sequence[Row]
) -> bytes:
    """Return the changeset. Only rows with a live rowid in `ranges` or a primary key in `keys` are new or changed."""
    rowid = next(one for one in ("rowid", "_rowid_", "oid") if one not in map(str.lower, table.columns))
    key_match = " AND ".join(f"r.{quote_identifier(table.columns[index])} = ?" for index in table.key)
    copied = ", ".join(f"o.{quote_identifier(column)}" for column in table.columns)
    quoted = quote_identifier(name)

    def count(rows: str) -> int:
        ((found,),) = list(database.execute(f"SELECT count(*) FROM {rows}"))
        return int(found)

    rows = create_scratch(database, name, table)
    new = rows.differing("scratch_new", "main", "agreed")
    database.executemany(f"{new} AND r.{rowid} BETWEEN ? AND ?", ranges)
    database.executemany(f"{new} AND {key_match}", keys)
    former = f"scratch_new.{quoted} r CROSS JOIN agreed.{quoted} o ON {rows.same_key}"
    database.execute(f"INSERT INTO scratch_old.{quoted} SELECT {copied} FROM {former}")
    inserted = count(f"scratch_new.{quoted}") - count(f"scratch_old.{quoted}")
    if count(f"main.{quoted}") - inserted < count(f"agreed.{quoted}"):
        database.execute(rows.differing("scratch_old", "agreed", "main"))
    return rows.difference()
