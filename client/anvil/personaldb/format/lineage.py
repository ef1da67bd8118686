"""Maps the tables and columns of a later schema to those of an earlier schema from which they descend."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from anvil.personaldb.format.layout import SchemaLayout, TableLayout

QualifiedName = tuple[str, str]
"""A table and a column. The empty column stands for the table itself."""


class TableSource(NamedTuple):
    table: str
    columns: Mapping[str, str]
    """The earlier name of each column that is not new."""


Lineage = Mapping[str, TableSource]
"""The source of each table that is not new. An earlier table or column that is not a source has been dropped."""


def lineage_by_name(old: SchemaLayout, new: SchemaLayout, *, ignore_case: bool = False) -> Lineage:
    """Return the lineage in which nothing is renamed."""
    fold = str.lower if ignore_case else str
    tables = {fold(name): table for name, table in old.items()}
    result = {}
    for name, table in new.items():
        if (source := tables.get(fold(name))) is not None:
            columns = {fold(column): column for column in source.columns}
            kept = {column: columns[fold(column)] for column in table.columns if fold(column) in columns}
            result[name] = TableSource(source.name, kept)
    return result


def added_volatile_columns(old: SchemaLayout, new: SchemaLayout) -> list[QualifiedName]:
    """Return the new columns whose default would give the existing rows other values on each device."""
    return [
        (table, name)
        for table, source in lineage_by_name(old, new).items()
        for name, column in new[table].columns.items()
        if column.has_volatile_default and name not in source.columns
    ]


def compose(first: Lineage, *others: Lineage) -> Lineage:
    """Return the lineage of several changes in a row."""
    for second in others:
        result = {}
        for name, (middle, columns) in second.items():
            if (source := first.get(middle)) is not None:
                kept = {new: source.columns[old] for new, old in columns.items() if old in source.columns}
                result[name] = TableSource(source.table, kept)
        first = result
    return first


def invert(lineage: Lineage) -> Lineage:
    return {
        table: TableSource(name, {old: new for new, old in columns.items()})
        for name, (table, columns) in lineage.items()
    }


def keeps_key(old: TableLayout, new: TableLayout, columns: Mapping[str, str]) -> bool:
    """Return whether the new table identifies its rows by the same values as the old one."""
    if {columns.get(column) for column in new.key} != set(old.key):
        return False
    return not new.table.integer_key or old.columns[old.key[0]].affinity == "INT"


def with_same_keys(lineage: Lineage, old: SchemaLayout, new: SchemaLayout) -> Lineage:
    """Leave out the tables that have a different primary key. Their old and new rows cannot be matched."""
    return {name: one for name, one in lineage.items() if keeps_key(old[one.table], new[name], one.columns)}


def new_names(lineage: Lineage) -> dict[QualifiedName, QualifiedName]:
    """Return the later name of each table and column that is not dropped."""
    result = {}
    for name, (table, columns) in lineage.items():
        result[table, ""] = (name, "")
        result |= {(table, old): (name, new) for new, old in columns.items()}
    return result


def rename_keys[Value](values: Mapping[QualifiedName, Value], lineage: Lineage) -> dict[QualifiedName, Value]:
    """Return the values under the later names of their keys, without those of dropped tables and columns."""
    names = new_names(lineage)
    return {names[name]: value for name, value in values.items() if name in names}
