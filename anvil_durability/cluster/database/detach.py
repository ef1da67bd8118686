"""Turns a stopped copy that Patroni has managed, or a mirror of it, into a standalone database."""

from __future__ import annotations

from pathlib import Path

import psycopg

from anvil_durability.cluster.database.copies import WalEnd
from anvil_durability.cluster.database.etcd import delete_member_data
from anvil_durability.cluster.database.state import MANUAL, DatabaseFiles
from anvil_durability.cluster.database.timelines import TimelineFiles
from anvil_durability.databases.binaries import EmbeddedPostgresError
from anvil_durability.databases.mirrors.directory import MirrorDamaged, MirrorDirectory
from anvil_durability.databases.mirrors.restore import restore, restore_points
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

    server = EmbeddedPostgres(files.directory, settings=_SETTINGS)
    server.start(before_launch=lambda: _remove_patroni_settings(files.data))
    try:
        with psycopg.connect(server.url("postgres"), autocommit=True) as connection:
            connection.execute("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots")
            connection.execute("SELECT pg_switch_wal()")  # Mirrors must start in a segment of a single timeline.
            connection.execute("CHECKPOINT")
    finally:
        server.stop()
    delete_member_data(files)


def restore_mirror(mirror: MirrorDirectory, end: WalEnd, directory: Path) -> None:
    """Replay the mirror up to `end` in `directory`.

    Raises `MirrorDamaged`, `EmbeddedPostgresError`, psycopg.Error or OSError.
    """
    points = [point for point in restore_points(mirror) if point.end >= end.position]
    if not points:
        raise MirrorDamaged("its WAL is damaged")
    for point in points:
        try:
            point.base.verify()
            settings = {**_SETTINGS, "recovery_target_timeline": str(end.timeline)}
            restore(point, directory, settings, _remove_patroni_settings)
            return
        except MirrorDamaged, EmbeddedPostgresError:
            if point == points[-1]:  # An older base backup remains until the WAL covers all of the newest.
                raise


def _remove_patroni_settings(data: Path) -> None:
    if (original := data / "postgresql.base.conf").exists():
        original.replace(data / "postgresql.conf")
    TimelineFiles(data / "pg_wal").undo_skipping()
    write_private(data / "recovery.signal", b"", inherit_owner=True)
    for name in ("standby.signal", "patroni.dynamic.json", "postgresql.base.conf.backup", "postgresql.conf.backup"):
        (data / name).unlink(missing_ok=True)
