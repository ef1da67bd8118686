"""The schema entries of PersonalDB and their SQL: any writer of a group sends them to the node and to all devices."""

from __future__ import annotations

from contextlib import closing, suppress

from anvil.personaldb.engine.schema_changes.schema_comparison import compare
from anvil.personaldb.format.errors import NotShareable
from anvil.personaldb.format.layout import definitions, layout_of
from anvil.personaldb.format.lineage import TableSource
from anvil.personaldb.format.migration import FillValue, Migration, read_migration
from anvil.personaldb.format.schema import SqliteSchema, tables_of
from dataplane.personaldb.validation import check_migration, create_database
from tests.fuzz.target import Target

_OLD = SqliteSchema((("table", "n", "CREATE TABLE n (id INTEGER PRIMARY KEY, a TEXT)"),), 0, 0)
_COLUMNS = (
    b"id INTEGER PRIMARY KEY AUTOINCREMENT, b TEXT NOT NULL DEFAULT 'x''y' CHECK (b != ')'), c AS (b) /* , */",
    b"[a b] INT DEFAULT -1 REFERENCES n ON DELETE SET NULL, \"c\" DEFAULT (1 + 2), d DEFAULT x'00', PRIMARY KEY (c, d)",
)
_WORDS = (b" DEFAULT ", b" COLLATE NOCASE", b" UNIQUE", b" DESC", b"--", b"\n", b"`", b"\\u0000", b"\\ud800", b"1e999")


def _schema(columns: bytes) -> SqliteSchema:
    return SqliteSchema((("table", "n", f"CREATE TABLE n ({columns.decode(errors='replace')})"),), 0, 0)


def run_entry(data: bytes) -> None:
    with suppress(NotShareable), closing(create_database(_OLD)) as database:
        migration = read_migration(data)
        create_database(migration.schema).close()
        database.execute("INSERT INTO n VALUES (1, NULL)")
        if not migration.changes:  # SQLite parses those
            check_migration(database, _OLD, migration)


def run_table(data: bytes) -> None:
    """A table that the node accepts can be compared, and has the same columns and key without its constraints."""
    schema = _schema(data)
    definitions(schema.statements[0][2])
    try:
        database = create_database(read_migration(schema.document()).schema)
    except NotShareable:
        return
    with closing(database):
        compare(_OLD, schema, _OLD, {}, {})
        layout = layout_of(schema)["n"]
        database.execute(f"DROP TABLE n; {layout.relaxed_sql(volatile_defaults=True)}")
        relaxed = tables_of(database)["n"]
        assert (relaxed.columns, relaxed.key) == (layout.table.columns, layout.table.key)


def _entries() -> list[bytes]:
    lineage, fills = {"n": TableSource("n", {"id": "id", "b": "a"})}, {("n", "b"): FillValue(b"\1", is_certain=True)}
    return [_OLD.document(), Migration(_schema(_COLUMNS[0]), lineage, fills).document()]


TARGETS = (
    Target("schema_entry", run_entry, _entries, _WORDS),
    Target("table_sql", run_table, lambda: _COLUMNS, _WORDS),
)
