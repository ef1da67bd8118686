"""Finds the columns that refer to other rows: foreign keys, declared references, and those known by their names."""

from __future__ import annotations

import enum
from collections.abc import Iterator, Mapping

import apsw

from anvil.personaldb.engine.merging.implicit_references import named_references
from anvil.personaldb.format.changesets import RowReference, Tables, references
from anvil.personaldb.format.full_text_links import full_text_references
from anvil.personaldb.format.schema import SqliteSchema, tables_of


class ReferenceBasis(enum.StrEnum):
    """Why a column counts as a reference."""

    FOREIGN_KEY = "foreign key"
    DECLARED = "declared"
    NAME = "name"
    FULL_TEXT = "full-text copy"


References = Mapping[RowReference, ReferenceBasis]


def find_references(database: apsw.Connection, schema: SqliteSchema) -> References:
    """Return the references of the main file. A foreign key overrides a declaration, which overrides a name."""
    tables = tables_of(database)
    found = dict.fromkeys(_foreign_keys(database, tables), ReferenceBasis.FOREIGN_KEY)
    known = referring_columns(found)
    for name, column, parent in schema.references:
        exists = name in tables and column in tables[name].columns and parent in tables
        if exists and (name, column) not in known and tables[parent].integer_key:
            found[RowReference(name, parent, ((column, tables[parent].number_column),))] = ReferenceBasis.DECLARED
        known.add((name, column))
    found |= dict.fromkeys(named_references(tables, known), ReferenceBasis.NAME)
    return found | dict.fromkeys(full_text_references(database, tables, list(found)), ReferenceBasis.FULL_TEXT)


def referring_columns(found: References) -> set[tuple[str, str]]:
    """Return the table and the name of each column that is part of a reference."""
    return {(reference.child, source) for reference in found for source, _ in reference.columns}


def parents_first(tables: Tables, found: References) -> Iterator[str]:
    """Yield each table after those that it refers to, as far as cycles allow."""
    parents = {name: {one.parent for one in found if one.child == name} for name in tables}
    waiting = list(tables)
    while waiting:
        free = [name for name in waiting if not parents[name].intersection(waiting) - {name}] or waiting[:1]
        yield from free
        waiting = [name for name in waiting if name not in free]


def _foreign_keys(database: apsw.Connection, tables: Tables) -> Iterator[RowReference]:
    """Yield the foreign keys between stored columns, spelled as the tables spell them."""
    names = {(name, column.lower()): column for name, table in tables.items() for column in table.columns}
    for child, parent, columns in references(database, tables):
        pairs = [((child, source.lower()), (parent, target.lower())) for source, target in columns]
        if all(source in names and target in names for source, target in pairs):
            yield RowReference(child, parent, tuple((names[source], names[target]) for source, target in pairs))
