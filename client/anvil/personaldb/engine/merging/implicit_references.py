"""Recognizes references by their names, because most programs declare no foreign keys.

`note_id` and `noteId` refer to `notes` or `app_note`, and `parent_id` refers to its own table. The columns that
browsers name differently are listed.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import Final

from anvil.personaldb.engine.schema_changes.column_names import referred_words, snake_case
from anvil.personaldb.format.changesets import RowReference, Tables
from anvil.personaldb.format.lineage import QualifiedName
from anvil.personaldb.format.schema import SqliteSchema

_BROWSER_REFERENCES: Final[Mapping[tuple[str, str], str]] = {
    ("downloads_url_chains", "id"): "downloads",
    ("favicon_bitmaps", "icon_id"): "favicons",
    ("icon_mapping", "icon_id"): "favicons",
    ("visit_source", "id"): "visits",
    ("visits", "from_visit"): "visits",
    ("visits", "opener_visit"): "visits",
    ("visits", "url"): "urls",
    ("moz_bookmarks", "fk"): "moz_places",
    ("moz_bookmarks", "parent"): "moz_bookmarks",
    ("moz_historyvisits", "from_visit"): "moz_historyvisits",
}


def named_references(tables: Tables, known: Collection[QualifiedName]) -> list[RowReference]:
    """Return the references that names imply, except for the columns that are `known`."""
    names = {name: snake_case(name) for name in tables}
    return [
        RowReference(name, parent, ((column, tables[parent].number_column),))
        for name, table in tables.items()
        for column in table.columns
        if (name, column) not in known
        and (
            parent := _BROWSER_REFERENCES.get((name, column))
            or _table_for_column(column, names)
            or _self_reference(name, column, tables)
        )
        in tables
        and tables[parent].integer_key
        and (name, column) != (parent, tables[parent].number_column)
    ]


def unexplained_columns(
    tables: Tables, schema: SqliteSchema, referring: Collection[QualifiedName]
) -> Iterator[QualifiedName]:
    """Yield the columns that are named like references, but whose table is neither known nor declared."""
    names = {name: snake_case(name) for name in tables}
    known = {*referring, *((name, column) for name, column, _ in schema.references)}
    for name, table in tables.items():
        for index, column in enumerate(table.columns):
            is_likely = snake_case(column).endswith("_id") or _table_for_column(f"{column}_id", names) not in ("", name)
            if (name, column) not in known and table.key != (index,) and is_likely:
                yield name, column


def _self_reference(name: str, column: str, tables: Tables) -> str:
    """Return the column's own table for `parent_id`, unless another column says which kind of row the parent is."""
    if snake_case(column) != "parent_id":
        return ""
    return "" if {"parent_type", "parent_kind", "parent_table"} & set(map(snake_case, tables[name].columns)) else name


def _table_for_column(column: str, tables: Mapping[str, str]) -> str:
    """Return the one table whose name is the column's or ends with it, or "". `tables` has the names in snake case."""
    words = referred_words(column)
    for start in range(len(words)):
        stems = {separator.join(words[start:]) for separator in ("_", "")}
        forms = {form for one in stems for form in (one, f"{one}s", f"{one}es", f"{one.removesuffix('y')}ies")}
        endings = tuple(f"_{form}" for form in forms)
        exact = [name for name, snake in tables.items() if snake in forms or name.lower() in forms]
        if found := exact or [name for name, snake in tables.items() if snake.endswith(endings)]:
            return found[0] if len(found) == 1 else ""
    return ""
