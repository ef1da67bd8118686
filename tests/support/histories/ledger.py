"""Records what users wrote, and checks that none of it is lost or misplaced. Every written value is unique."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Any

Rows = Mapping[str, list[dict[str, Any]]]
"""The rows of a file, by the identities of their tables and columns."""


class Ledger:
    def __init__(self) -> None:
        self._places: dict[str, tuple[str, str]] = {}
        """The row's mark and the column for each value."""
        self._removed: set[str] = set()
        self.parents: dict[str, str] = {}
        self.sales = 0

    def new_value(self, column: str, mark: str = "") -> str:
        """Return a value for a row. Without a `mark` it is the mark of a new row."""
        value = f"w{len(self._places)}"
        self._places[value] = (mark or value, column)
        return value

    def note_removals(self, before: Rows, after: Rows) -> None:
        """Excuse the values that a user had in the file and then overwrote, deleted or dropped."""
        self._removed |= _values(before) - _values(after)

    def check(self, rows: Rows, parent_tables: Mapping[str, str], dropped: Iterable[Any]) -> Counter[str]:
        """Raise `AssertionError` if a rule is broken. `dropped` is what the conflict lists of all devices keep."""
        listed = {value for one in dropped for value in (one.values() if isinstance(one, dict) else [one])}
        owed, present = self._places.keys() - self._removed, _values(rows)
        lost = {value: self._places[value] for value in sorted(owed - present - listed)}
        assert not lost, f"values are neither in the file nor in a conflict list: {lost}"
        marked = [row for table in rows.values() for row in table if "mark" in row]
        twice = [mark for mark, count in Counter(row["mark"] for row in marked).items() if count > 1]
        assert not twice, f"rows are there twice: {twice}"
        self._check_places(marked, owed)
        self._check_parents(rows, parent_tables, listed)
        return Counter({"values in the file": len(owed & present), "values in conflict lists": len(owed - present)})

    def _check_places(self, rows: list[dict[str, Any]], owed: set[str]) -> None:
        """A conflict list is no excuse for a value whose place exists and was not given to another written value."""
        written = {self._places[value] for value in owed}
        for row in rows:
            for column, value in row.items():
                place = (row["mark"], column)
                assert self._places.get(value, place) == place, f"{value} moved from {self._places[value]} to {place}"
                is_computed = value == row["mark"].upper()  # a device cannot tell that from an edit
                if place in written and not is_computed and not {row["mark"], column} & self._removed:
                    assert value in self._places, f"the value of {place} gave way to {value!r}, which nobody wrote"

    def _check_parents(self, rows: Rows, parent_tables: Mapping[str, str], listed: set[Any]) -> None:
        for table, parent_table in parent_tables.items():
            parents = {row["id"]: row for row in rows[parent_table]}
            for row in rows[table]:
                if row["owner"] is None and self.parents.get(row["mark"]) in listed:
                    continue  # The parent has lost a unique conflict.
                assert row["owner"] in parents, f"the parent is missing for {row}"
                assert parents[row["owner"]].get("mark") == self.parents.get(row["mark"]), f"wrong parent for {row}"
        assert len(rows["sales"]) == self.sales, f"equal rows: {self.sales} were written, {len(rows['sales'])} are left"
        assert len({row["owner"] for row in rows["receipts"]}) == len(rows["receipts"]), "two receipts share a parent"


def _values(rows: Rows) -> set[str]:
    """Return all texts of a file, and the identities of the columns that hold them."""
    return {one for table in rows.values() for row in table for one in (*row, *row.values()) if isinstance(one, str)}
