"""Turns a stopped copy that Patroni has managed into a standalone database."""

from __future__ import annotations

import psycopg

from anvil_durability.cluster.database.etcd import delete_member_data
from anvil_durability.cluster.database.state import MANUAL, DatabaseFiles
from anvil_durability.databases.postgres import EmbeddedPostgres
from anvil_durability.durable_files import write_private
from anvil_durability.storage_layout import StorageError, StorageLayout

# Archive recovery without an archive replays all local WAL, across timelines, and then promotes the server.
_SETTINGS = {"restore_command": "false", "hot_standby": "off", "max_replication_slots": "64"}


def detach_database(layout: StorageLayout) -> None:
    """Replay the local WAL and remove the traces of replication. It can be repeated after a crash.

    Raises `StorageError`, `EmbeddedPostgresError`, psycopg.Error or OSError.
    """
    files = DatabaseFiles(layout)
    if not files.control_file.exists():
        raise StorageError(f"The copy of the database in {files.data} is missing. See {MANUAL}.")

    def remove_patroni_settings() -> None:
        if (original := files.data / "postgresql.base.conf").exists():
            original.replace(files.data / "postgresql.conf")
        write_private(files.data / "recovery.signal", b"", inherit_owner=True)
        for name in ("standby.signal", "patroni.dynamic.json", "postgresql.base.conf.backup", "postgresql.conf.backup"):
            (files.data / name).unlink(missing_ok=True)

    server = EmbeddedPostgres(files.directory, settings=_SETTINGS)
    server.start(before_launch=remove_patroni_settings)
    try:
        with psycopg.connect(server.url("postgres"), autocommit=True) as connection:
            connection.execute("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots")
            connection.execute("SELECT pg_switch_wal()")  # Mirrors must start in a segment of a single timeline.
            connection.execute("CHECKPOINT")
    finally:
        server.stop()
    delete_member_data(files)
