"""Builds an index in a migration without blocking writes."""

from __future__ import annotations

from django.db import DatabaseError, transaction
from django.db.backends.base.schema import BaseDatabaseSchemaEditor


def ensure_index(editor: BaseDatabaseSchemaEditor, name: str, table: str, definition: str) -> None:
    """Create the index unless a valid one exists, as it does when a restore repeats the migration."""
    with editor.connection.cursor() as cursor:
        cursor.execute("SELECT true FROM pg_index WHERE indexrelid = to_regclass(%s) AND indisvalid", [name])
        if cursor.fetchone():
            return
        # A concurrent build waits for all transactions. `anvil recover` holds one while it migrates an empty database.
        cursor.execute(f"SELECT true FROM {table} LIMIT 1")
        mode = "CONCURRENTLY" if cursor.fetchone() else ""
        cursor.execute(f"DROP INDEX {mode} IF EXISTS {name}")  # An interrupted build leaves an invalid index.
        cursor.execute(f"CREATE INDEX {mode} {name} ON {table} {definition}")


def ensure_partitioned_index(editor: BaseDatabaseSchemaEditor, suffix: str, table: str, definition: str) -> None:
    """Index each partition concurrently, and then create the table's index, which adopts theirs."""
    name = f"{table}_{suffix}"
    with editor.connection.cursor() as cursor:
        cursor.execute("SELECT to_regclass(%s)", [name])
        if cursor.fetchone() != (None,):
            return
        cursor.execute("SELECT inhrelid::regclass::text FROM pg_inherits WHERE inhparent = %s::regclass", [table])
        for (partition,) in cursor.fetchall():
            try:
                ensure_index(editor, f"{partition}_{suffix}", partition, definition)
            except DatabaseError:
                cursor.execute("SELECT to_regclass(%s)", [partition])
                if cursor.fetchone() != (None,):  # Otherwise a running node has dropped the partition.
                    raise
        with transaction.atomic(editor.connection.alias):  # Only in a transaction does a migration's lock time out.
            cursor.execute(f"CREATE INDEX {name} ON {table} {definition}")
