"""Runs the temporary database of an export. It listens only on a private Unix socket."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from django.db import connections
from psycopg import sql

from anvil_durability.backup.manifest import Manifest
from anvil_durability.backup.rows.data_migrations import replay_data_migrations
from anvil_durability.backup.rows.replace_rows import replace_rows
from anvil_durability.backup.rows.snapshot import open_connection
from anvil_durability.backup.rows.tables import DATABASES
from anvil_durability.backup.targets.base import FileSource
from anvil_durability.backup.targets.packed_files import read_table_dump
from anvil_durability.databases.database_urls import configure_django_databases
from anvil_durability.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS
from anvil_durability.databases.migrate import migrate
from anvil_durability.databases.postgres import GLOBAL_DATABASE, REGIONAL_DATABASE, EmbeddedPostgres, create_databases
from anvil_durability.snapshots.introspection import has_table, tables_with_rows
from anvil_durability.storage_layout import StorageLayout
from dataplane.crypto.envelope import Envelope

_SETTINGS: Final = {
    "fsync": "off",
    "full_page_writes": "off",
    "synchronous_commit": "off",
    "synchronous_standby_names": "",  # The copy of a node's database would wait for its mirrors.
    "autovacuum": "off",
    "shared_buffers": "32MB",
    "min_wal_size": "32MB",
    "max_wal_size": "256MB",
}
_NEEDED_TABLES: Final = frozenset(
    {
        "control_bucket", "control_encryptionkey", "control_encryptionkeyversion", "control_region", "control_store",
        "control_importrecord", "control_tenant",
        "blob", "bucket_state", "object_version", "pack", "tier", "version_part",
        "iceberg_namespace", "iceberg_table", "personaldb_entry", "personaldb_group", "upload", "vector_bucket",
        "vector_index", "vector_item",
    }
)  # fmt: skip


@contextmanager
def scratch_database(scratch: Path) -> Iterator[dict[str, str]]:
    """Start the database in `scratch`, or a new one, and migrate it. Yield its URLs, which Django then uses too."""
    server = EmbeddedPostgres(StorageLayout(scratch).postgres, settings=_SETTINGS)
    server.start()
    try:
        create_databases(server.url("postgres"))
        urls = {GLOBAL_ALIAS: server.url(GLOBAL_DATABASE), REGIONAL_ALIAS: server.url(REGIONAL_DATABASE)}
        configure_django_databases(urls)
        migrate(urls)
        _adopt_copy(urls)
        yield urls
    finally:
        connections.close_all()
        server.abandon()


def _adopt_copy(urls: Mapping[str, str]) -> None:
    """Fill an empty global database from the regional one's copy, which is all that an added region's drives have."""
    with open_connection(urls[GLOBAL_ALIAS]) as control, open_connection(urls[REGIONAL_ALIAS]) as regional:
        if tables_with_rows(control, ("control_store",)) or not has_table(regional, "control_store"):
            return
        control.execute("SET session_replication_role = replica")
        for table in sorted(name for name in _NEEDED_TABLES if name.startswith("control_")):
            name = sql.Identifier(table)
            fields = regional.execute(sql.SQL("SELECT * FROM {} LIMIT 0").format(name)).description or ()
            with regional.cursor().copy(sql.SQL("COPY {} TO STDOUT").format(name)) as rows:
                replace_rows(control, [(table, [field.name for field in fields], map(bytes, rows))])
        control.commit()


def load_tables(urls: Mapping[str, str], files: FileSource, manifest: Manifest, envelope: Envelope) -> None:
    """Load the tables of a backup or snapshot with clients' data. Raises `BackupFailed` or psycopg.Error."""
    for database, alias in DATABASES.items():
        tables = [each for each in manifest.tables if each["database"] == database and each["table"] in _NEEDED_TABLES]
        with open_connection(urls[alias]) as connection:
            connection.execute("SET session_replication_role = replica")  # Rows may refer to tables that stay empty.
            replace_rows(connection, (read_table_dump(files, each, envelope) for each in tables))
            for each in tables:
                connection.execute(sql.SQL("ANALYZE {}").format(sql.Identifier(each["table"])))
            connection.commit()
    replay_data_migrations(manifest, list(urls))
