"""Finds the changes of a table whose primary key is not the rowid, without comparing all rows.

Rowids differ from file to file. New and changed rows are found by their rowids in the live file, and the row counts
show whether any row was deleted.
"""

from __future__ import annotations

from collections.abc import Sequence

import apsw

from anvil.personaldb.format.changesets import Range, scratch
from anvil.personaldb.format.schema import Table
from anvil.personaldb.format.values import Row, name_of


def difference_by_keys(
    database: apsw.Connection, name: str, table: Table, ranges: Sequence[Range], keys: Sequence[Row]
) -> bytes:
    """Return the changeset. Only rows with a live rowid in `ranges` or a primary key in `keys` are new or changed."""
    number = next(one for one in ("rowid", "_rowid_", "oid") if one not in map(str.lower, table.columns))
    of_key = " AND ".join(f"r.{name_of(table.columns[place])} = ?" for place in table.key)
    copied = ", ".join(f"o.{name_of(column)}" for column in table.columns)
    named = name_of(name)

    def count(rows: str) -> int:
        ((found,),) = list(database.execute(f"SELECT count(*) FROM {rows}"))
        return int(found)

    rows = scratch(database, name, table)
    new = rows.differing("scratch_new", "main", "agreed")
    database.executemany(f"{new} AND r.{number} BETWEEN ? AND ?", ranges)
    database.executemany(f"{new} AND {of_key}", keys)
    former = f"scratch_new.{named} r CROSS JOIN agreed.{named} o ON {rows.same_key}"
    database.execute(f"INSERT INTO scratch_old.{named} SELECT {copied} FROM {former}")
    came = count(f"scratch_new.{named}") - count(f"scratch_old.{named}")
    if count(f"main.{named}") - came < count(f"agreed.{named}"):
        database.execute(rows.differing("scratch_old", "agreed", "main"))
    return rows.difference()
