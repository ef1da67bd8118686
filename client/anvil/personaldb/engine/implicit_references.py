"""Columns that refer to rows of other tables though no foreign key says so, as most programs have them.

Such a column is named after the table: `note_id` refers to `notes`, or `app_note`. What browsers name otherwise is
listed. Must not know: files, groups.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Final

from anvil.personaldb.format.tables import Reference, Tables

_OF_BROWSERS: Final[Mapping[tuple[str, str], str]] = {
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


def named_references(tables: Tables, declared: Collection[Reference]) -> list[Reference]:
    """Besides those that are declared."""
    known = {(reference.child, source) for reference in declared for source, _ in reference.columns}
    return [
        Reference(name, parent, ((column, tables[parent].columns[tables[parent].key[0]]),))
        for name, table in tables.items()
        for column in table.columns
        if (name, column) not in known
        and (parent := _OF_BROWSERS.get((name, column)) or _named_after(column, tables)) in tables
        and tables[parent].integer_key
        and (name, column) != (parent, tables[parent].columns[tables[parent].key[0]])
    ]


def parents_first(tables: Tables, references: Sequence[Reference]) -> Iterator[str]:
    """As far as they do not refer to each other."""
    parents = {name: {one.parent for one in references if one.child == name} for name in tables}
    waiting = list(tables)
    while waiting:
        free = [name for name in waiting if not parents[name].intersection(waiting) - {name}] or waiting[:1]
        yield from free
        waiting = [name for name in waiting if name not in free]


def _named_after(column: str, tables: Tables) -> str:
    """The table whose name is the column's, or ends with it; empty where there is none, or where several may be."""
    lower = column.lower()
    if not lower.endswith("_id"):
        return ""
    words = lower.removesuffix("_id").split("_")
    for start in range(len(words)):
        one = "_".join(words[start:])
        names = {one, f"{one}s", f"{one}es", f"{one.removesuffix('y')}ies"}
        exact = [name for name in tables if name.lower() in names]
        found = exact or [name for name in tables if name.lower().endswith(tuple(f"_{each}" for each in names))]
        if found:
            return found[0] if len(found) == 1 else ""
    return ""
