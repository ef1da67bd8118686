"""Changes of a table whose primary key is not its rows' number (a text, for instance), without comparing all rows.

The number of a row differs from file to file. Rows that came or changed are found by their numbers in the live file;
whether others were deleted shows how many there are.
"""

from __future__ import annotations

from collections.abc import Sequence

import apsw

from anvil.personaldb.format.schema import Table
from anvil.personaldb.format.tables import Range, scratch
from anvil.personaldb.format.values import Row, name_of


def difference_by_keys(
    database: apsw.Connection, name: str, table: Table, ranges: Sequence[Range], keys: Sequence[Row]
) -> bytes:
    """`ranges`: of numbers in the live file; `keys`: primary keys. Rows that are in neither are as they were."""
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
