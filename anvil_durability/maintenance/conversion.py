"""Converts a copy of the database with `pg_upgrade`, and exchanges the original for it.

All functions raise `StorageError`, `EmbeddedPostgresError`, psycopg.Error or OSError.

Unlike a dump, `pg_upgrade` keeps the indexes and the transaction IDs that order the journal. One rename commits the
upgrade. A converted copy without it is always discarded, because the node may have accepted writes since.
"""

from __future__ import annotations

import contextlib
from pathlib import Path

import psycopg

from anvil_durability.child_process import unprivileged_account
from anvil_durability.databases.binaries import EmbeddedPostgresError, find_binaries, using_binaries
from anvil_durability.databases.postgres import EmbeddedPostgres
from anvil_durability.databases.programs import PostgresProgram
from anvil_durability.maintenance.scratch import copy_database, remove_scratch
from anvil_durability.maintenance.version_checks import UpgradeFiles
from anvil_durability.node_state.node_files import set_aside
from anvil_durability.storage_layout import StorageError, StorageLayout
from dataplane.runtime.failpoints import hit
from dataplane.shards.store.durable_directory import sync_directory

_DETAIL_CHARACTERS = 600


def convert(layout: StorageLayout, old_binaries: Path) -> None:
    """Create a copy of the database for the selected programs. The original is only read."""
    if layout.postgres.is_symlink() or layout.postgres.is_mount():
        raise StorageError(
            f"{layout.postgres} is a link or a mount point, but the upgrade must rename it. Move its contents into an "
            "ordinary directory of that name."
        )
    with using_binaries(old_binaries):
        copy = copy_database(layout, layout.upgrading)
    server = EmbeddedPostgres(UpgradeFiles(layout).converted)
    server.start()  # This runs initdb.
    server.stop()
    _run_pg_upgrade(old_binaries, copy, server)
    server.start()
    try:
        with psycopg.connect(server.url("postgres")) as connection:
            names = connection.execute("SELECT datname FROM pg_database WHERE NOT datistemplate").fetchall()
        for (name,) in names:
            with psycopg.connect(server.url(name), autocommit=True) as connection:
                connection.execute("ANALYZE")  # pg_upgrade does not transfer all of the planner's statistics.
    finally:
        server.stop()
    sync_directory(layout.upgrading)
    sync_directory(layout.root)
    hit("upgrade.converted")


def commit(layout: StorageLayout) -> None:
    """Move the old database away. From here on, the node cannot start before `install`."""
    hit("upgrade.fenced")
    _rename(layout.postgres, UpgradeFiles(layout).previous)
    hit("upgrade.committed")


def install(layout: StorageLayout) -> None:
    _rename(UpgradeFiles(layout).converted, layout.postgres)
    hit("upgrade.installed")


def clean_up(layout: StorageLayout) -> None:
    """Set the old database aside and delete the temporary files. Do not call this between `commit` and `install`."""
    set_aside(layout.root, [UpgradeFiles(layout).previous])
    remove_scratch(layout.upgrading)


def _rename(source: Path, target: Path) -> None:
    source.rename(target)
    sync_directory(target.parent)
    sync_directory(source.parent)


def _run_pg_upgrade(old_binaries: Path, copy: Path, new: EmbeddedPostgres) -> None:
    arguments: list[str | Path] = [
        *("--old-bindir", old_binaries, "--old-datadir", copy / "data"),
        *("--new-bindir", find_binaries(), "--new-datadir", new.directory / "data"),
        *("--socketdir", new.socket_dir, "--username=anvil", "--link"),
    ]
    program = PostgresProgram("pg_upgrade", arguments, account=unprivileged_account(), read_output=True, directory=copy)
    with contextlib.closing(program):
        output = program.read().decode(errors="replace")
        if not program.wait():
            return
        details = [output.rpartition(" ok\n")[2], program.messages()]
    # The output refers to reports that are deleted with the temporary files.
    reports = (path for path in new.directory.glob("data/pg_upgrade_output.d/**/*") if path.is_file())
    details += [path.read_text(errors="replace") for path in reports if path.name in output]
    text = " ".join(" ".join(detail.split())[-_DETAIL_CHARACTERS:] for detail in details if detail)
    raise EmbeddedPostgresError(f"pg_upgrade failed, and the database is unchanged: {text}")
