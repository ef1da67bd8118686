"""The tables in which Django, Rails and Alembic record the migrations that a file has had."""

from __future__ import annotations

from typing import Final

import apsw

from anvil.personaldb.engine.schema_changes.table_comparison import AttachedFile
from anvil.personaldb.format.layout import SchemaLayout
from anvil.personaldb.format.values import Row, select_rows

DJANGO: Final = "django_migrations"
ALEMBIC: Final = "alembic_version"
"""The name of Alembic's table, which holds only the newest revision of each branch."""
_IDENTIFYING_COLUMNS: Final = {DJANGO: ("app", "name"), "schema_migrations": ("version",), ALEMBIC: ("version_num",)}
MIGRATION_TABLES: Final = frozenset(_IDENTIFYING_COLUMNS)


def has_records(layout: SchemaLayout, table: str) -> bool:
    return table in layout and set(_IDENTIFYING_COLUMNS[table]) <= layout[table].columns.keys()


def recorded_migrations(database: apsw.Connection, file: AttachedFile, table: str) -> frozenset[Row]:
    """Return the migrations that one of the tables lists."""
    if not has_records(file.layout, table):
        return frozenset()
    return frozenset(select_rows(database, _IDENTIFYING_COLUMNS[table], f"FROM {file.table(table)}"))


def applied_migrations(database: apsw.Connection, file: AttachedFile) -> frozenset[Row]:
    """Return all migrations that Django or Rails has applied to a file."""
    return frozenset(
        row for table in _IDENTIFYING_COLUMNS if table != ALEMBIC for row in recorded_migrations(database, file, table)
    )
