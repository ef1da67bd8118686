"""Compares the rows of a table before and after a schema change, to find out what the change did to them."""

from __future__ import annotations

import enum
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final, NamedTuple

import apsw

from anvil.personaldb.format.layout import SchemaLayout, TableLayout
from anvil.personaldb.format.lineage import Lineage, QualifiedName
from anvil.personaldb.format.migration import FillValue
from anvil.personaldb.format.values import RawText, quote_identifier, select_rows

_SAMPLE_ROWS: Final = 2_000


class RenameVerdict(enum.Enum):
    """Whether a new table or column is an old one under another name."""

    RENAMED = enum.auto()
    UNRELATED = enum.auto()
    UNKNOWN = enum.auto()


class AttachedFile(NamedTuple):
    alias: str
    layout: SchemaLayout

    def table(self, name: str) -> str:
        return f"{self.alias}.{quote_identifier(name)}"


class ColumnOverlap(NamedTuple):
    """Counts over the rows that are in both tables and have a value in the old column."""

    rows: int
    equal: int
    equal_values: int
    """The number of distinct values among the equal rows."""
    old_values: int
    new_values: int
    texts: int

    @property
    def is_mostly_equal(self) -> bool:
        return self.equal * 2 > self.rows

    @property
    def shares_distinct_texts(self) -> bool:
        """Whether both columns hold text without duplicates, and are equal in at least half of two or more rows."""
        return 1 < self.rows == self.texts == self.old_values == self.new_values <= self.equal * 2


@dataclass(frozen=True, slots=True)
class TablePair:
    """An old table `o` and a new table `n`, whose rows are matched by their keys."""

    database: apsw.Connection
    old_file: AttachedFile
    new_file: AttachedFile
    old: TableLayout
    new: TableLayout
    key: Mapping[str, str]
    """The old name of each column of the new primary key."""

    @property
    def joined(self) -> str:
        same = " AND ".join(f"n.{quote_identifier(new)} = o.{quote_identifier(old)}" for new, old in self.key.items())
        return f"{self.old_file.table(self.old.name)} o CROSS JOIN {self.new_file.table(self.new.name)} n ON {same}"

    def row_counts(self) -> tuple[int, int, int]:
        """Return the sizes of samples of the old rows, the new rows, and the rows that are in both."""
        sources = (self.old_file.table(self.old.name), self.new_file.table(self.new.name), self.joined)
        old, new, shared = (
            self.database.execute(f"SELECT count(*) FROM (SELECT 1 FROM {source} LIMIT {_SAMPLE_ROWS})").get
            for source in sources
        )
        return old, new, shared

    def overlap(self, old: str, new: str) -> ColumnOverlap:
        a, b = f"o.{quote_identifier(old)}", f"n.{quote_identifier(new)}"
        ((*counts,),) = self.database.execute(
            "SELECT count(*), count(*) FILTER (WHERE same), count(DISTINCT a) FILTER (WHERE same), count(DISTINCT a), "
            "count(DISTINCT b), count(*) FILTER (WHERE typeof(a) IN ('text', 'blob') AND length(a)) FROM ("
            f"SELECT {a} AS a, {b} AS b, {a} = {b} AS same FROM {self.joined} "
            f"WHERE {a} IS NOT NULL LIMIT {_SAMPLE_ROWS})"
        )
        return ColumnOverlap(*counts)

    def column_verdict(self, old: str, new: str) -> RenameVerdict:
        found = self.overlap(old, new)
        if found.shares_distinct_texts:
            return RenameVerdict.RENAMED
        if found.is_mostly_equal and (found.equal_values > 1 or self._is_renamed_in_place(old, new, found)):
            return RenameVerdict.RENAMED
        is_blank = found.rows > 1 and (not found.new_values or found.new_values == 1 < found.old_values)
        has_other_type = not found.equal and self.old.columns[old].affinity != self.new.columns[new].affinity
        return RenameVerdict.UNRELATED if is_blank or has_other_type else RenameVerdict.UNKNOWN

    def _is_renamed_in_place(self, old: str, new: str, found: ColumnOverlap) -> bool:
        """Return whether a column with only one distinct value was renamed.

        A single value proves little, because it may be the default of both columns. It suffices if the column also kept
        its definition and its position, unless an added column would be there too.
        """
        old_names, new_names = list(self.old.columns), list(self.new.columns)
        index = old_names.index(old)
        if found.equal < found.rows or (index, self.old.columns[old]) != (new_names.index(new), self.new.columns[new]):
            return False
        is_followed = any(name in self.old.columns for name in new_names[index + 1 :])
        return is_followed or (found.rows == found.texts == 1 and self.new.columns[new].default is None)

    def table_verdict(self) -> RenameVerdict:
        old_rows, _, shared = self.row_counts()
        old_names, new_names = self.old.value_columns, self.new.value_columns
        pairs = [(name, name) for name in old_names if name in new_names]
        has_similar_names = len(pairs) * 2 >= max(len(old_names), len(new_names))
        others = ([name for name in old_names if name not in new_names], [n for n in new_names if n not in old_names])
        if not shared:
            old_types, new_types = ([one.affinity for one in t.columns.values()] for t in (self.old, self.new))
            is_similar = has_similar_names or (not old_rows and old_types == new_types)
            return RenameVerdict.UNKNOWN if is_similar else RenameVerdict.UNRELATED
        overlaps = [found for pair in (*pairs, *zip(*others, strict=False)) if (found := self.overlap(*pair)).rows]
        equal, compared = sum(found.equal for found in overlaps), sum(found.rows for found in overlaps)
        if shared * 2 >= old_rows and (equal * 2 > compared or (not overlaps and has_similar_names)):
            return RenameVerdict.RENAMED
        return (
            RenameVerdict.UNKNOWN
            if has_similar_names or any(one.is_mostly_equal for one in overlaps)
            else RenameVerdict.UNRELATED
        )

    def common_value(self, new: str, old: str | None) -> FillValue | None:
        """Return the value that most rows have in a new column, among those that had none in the old one.

        The value of a single row may be computed or entered by a user, so it counts only if it is zero or empty.
        """
        rows = self.joined + ("" if old is None else f" WHERE o.{quote_identifier(old)} IS NULL")
        counted = (
            f"SELECT n.{quote_identifier(new)} AS value, count(*) AS size FROM {rows} GROUP BY value COLLATE BINARY"
        )
        source = f"FROM (SELECT value, size, sum(size) OVER () AS total FROM ({counted})) ORDER BY size DESC LIMIT 1"
        for value, size, total in select_rows(self.database, ("value", "size", "total"), source):
            if size * 2 > total and (size > 1 or not value) and value is not None and not isinstance(value, RawText):
                return FillValue(value, is_certain=size == total > 1)
        return None


def infer_fills(
    database: apsw.Connection, old: AttachedFile, new: AttachedFile, lineage: Lineage
) -> dict[QualifiedName, FillValue]:
    """Return the values that a migration gave to existing rows in columns that have become NOT NULL."""
    result = {}
    for name, (source, columns) in lineage.items():
        before, after = old.layout[source], new.layout[name]
        pair = TablePair(database, old, new, before, after, {column: columns[column] for column in after.key})
        for column in after.value_columns:
            definition, former = after.columns[column], columns.get(column)
            may_lack_value = definition.default is None if former is None else not before.columns[former].not_null
            is_unique = (column,) in (*after.unique_constraints, *after.unique_indexes)
            if definition.not_null and may_lack_value and not is_unique and (fill := pair.common_value(column, former)):
                result[name, column] = fill
    return result
