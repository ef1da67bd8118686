"""Creates the copy's tables after the global database's catalog, and moves rows between the two.

The catalog is used instead of the models, because a node of the previous release must copy a newer schema completely.
"""

# ruff: noqa: S608 - the names come from the catalog, which has quoted them

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any, Final, NamedTuple

from psycopg import sql

AUDIT_TABLE: Final = "control_auditentry"
"""The one table that is created without its rows. It takes the entries that are written during a cut."""
_OMITTED: Final = (
    "control_cacheentry", "control_formsubmission", "control_outboxentry", "control_queuedchange",
    "control_regioncopy", "control_relationchange", "control_resttoken", "control_task",
)  # fmt: skip
"""The tables that only the console, REST and changes need."""
_FUNCTIONS: Final = ("control_relation_facts",)
_OURS: Final = (
    "relnamespace = current_schema()::text::regnamespace AND relkind = 'r' AND starts_with(relname, 'control_')"
)

# Only the primary key is kept of the constraints, because GROUP BY depends on it. Sequences stay with the original.
_DESCRIBE: Final = f"""
    SELECT quote_ident(relname),
        ARRAY(SELECT quote_ident(attname) FROM pg_attribute, pg_index
            WHERE attrelid = c.oid AND indrelid = c.oid AND indisprimary AND attnum = ANY (indkey)
            ORDER BY array_position(indkey, attnum)),
        ARRAY(SELECT concat_ws(' ', quote_ident(attname), format_type(atttypid, atttypmod),
                'COLLATE ' || nullif(attcollation, 0)::regcollation,
                'DEFAULT ' || CASE WHEN attidentity <> '' OR strpos(value, '::regclass') > 0 THEN '-random() * 1e18'
                    ELSE value END)
            FROM pg_attribute LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum),
                pg_get_expr(adbin, adrelid) AS value
            WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped ORDER BY attnum),
        ARRAY(SELECT pg_get_indexdef(indexrelid, 0, true) FROM pg_index
            WHERE indrelid = c.oid AND indisvalid AND NOT indisprimary),
        EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND tgname = 'queue_change')
    FROM pg_class c WHERE {_OURS} AND relname <> ALL (%s) ORDER BY relname
    """
_DESCRIBE_FUNCTIONS: Final = """
    SELECT replace(pg_get_functiondef(oid), quote_ident(current_schema()) || '.', '') FROM pg_proc
    WHERE pronamespace = current_schema()::text::regnamespace AND proname = ANY (%s)
    """


class Table(NamedTuple):
    name: str
    key: Sequence[str]
    columns: Sequence[str]
    """The definitions of the columns."""
    indexes: Sequence[str]
    is_followed: bool
    """Whether the original has the triggers that queue its changes."""


def describe(original: Any) -> list[Table]:
    """Return the tables to copy. `original` is a cursor of the global database, as `copy` is of the regional one."""
    original.execute(_DESCRIBE, [list(_OMITTED)])
    return [Table(*row) for row in original.fetchall()]


def follow(original: Any, tables: Sequence[Table]) -> None:
    """Install the missing triggers, and wait for the transactions that have changed a table without queueing that.

    Each table is locked in a transaction of its own and for a second at most, so writers are hardly delayed.
    """
    steps = []
    for table in (each for each in tables if each.name != AUDIT_TABLE):
        triggers = f"""
            CREATE OR REPLACE TRIGGER queue_change AFTER INSERT OR UPDATE OR DELETE ON {table.name}
                FOR EACH ROW EXECUTE FUNCTION control_queue_change({", ".join(table.key)});
            CREATE OR REPLACE TRIGGER queue_truncation AFTER TRUNCATE ON {table.name}
                EXECUTE FUNCTION control_queue_change()
            """
        step = f"LOCK TABLE {table.name} IN SHARE MODE" if table.is_followed else triggers
        steps.append(f"SET LOCAL lock_timeout = '1s'; {step}")
    original.execute("; COMMIT; ".join(steps))


def drop(copy: Any) -> None:
    copy.execute(f"SELECT string_agg(quote_ident(relname), ', ') FROM pg_class WHERE {_OURS}")
    if names := copy.fetchone()[0]:
        copy.execute(f"DROP TABLE {names}")
    copy.execute(f"DROP FUNCTION IF EXISTS {', '.join(_FUNCTIONS)}")


def create(original: Any, copy: Any, tables: Sequence[Table]) -> None:
    """Create the tables with their rows, and the functions that read them."""
    for table in tables:
        copy.execute(f"CREATE TABLE {table.name} ({', '.join(table.columns)})")
        if table.name != AUDIT_TABLE:
            _move(original, copy, table.name, "true")
        primary_key = f"ALTER TABLE {table.name} ADD PRIMARY KEY ({', '.join(table.key)})"
        copy.execute("; ".join([primary_key, *table.indexes, f"ANALYZE {table.name}"]))
    original.execute(_DESCRIBE_FUNCTIONS, [list(_FUNCTIONS)])
    for (definition,) in original.fetchall():
        copy.execute(definition)


def refresh(original: Any, copy: Any, table: str, keys: Sequence[str]) -> None:
    """Make the rows with these keys equal to the originals. Each key is a JSON object of the key's columns."""
    name = sql.Identifier(table).as_string()
    columns = sql.SQL(", ").join(map(sql.Identifier, json.loads(keys[0]))).as_string()
    records = copy.mogrify("%s", [f"[{','.join(keys)}]"])
    selection = f"({columns}) IN (SELECT {columns} FROM jsonb_populate_recordset(NULL::{name}, {records}))"
    copy.execute(f"DELETE FROM {name} WHERE {selection}")
    _move(original, copy, name, selection)


def _move(original: Any, copy: Any, table: str, selection: str) -> None:
    reading = original.copy(f"COPY (SELECT * FROM {table} WHERE {selection}) TO STDOUT")
    with original.db.wrap_database_errors, reading as rows, copy.copy(f"COPY {table} FROM STDIN") as target:
        for row in rows:
            target.write(row)
