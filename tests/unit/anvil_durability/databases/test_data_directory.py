"""The embedded database starts after its files were copied or given other permissions, but not from a partial copy."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import psycopg
import pytest

from anvil_durability.databases import inventory, truncated_tables
from anvil_durability.databases.binaries import EmbeddedPostgresError
from anvil_durability.databases.inventory import INVENTORY_FILE
from anvil_durability.databases.mirrors.primary import PrimaryServer
from anvil_durability.databases.postgres import EmbeddedPostgres, PostgresStartFailed
from tests.support.waiting import wait_until

pytestmark = pytest.mark.slow
as_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root could change what is not its own")

TABLE = "data/base/5/16384"
"""The file of the first table in the database `postgres`."""
Copy = Callable[[str], Path]


@contextmanager
def running(directory: Path) -> Iterator[tuple[EmbeddedPostgres, psycopg.Connection]]:
    server = EmbeddedPostgres(directory, settings={"shared_buffers": "16MB", "autovacuum": "off"})
    server.start()
    try:
        with psycopg.connect(server.url("postgres"), autocommit=True) as connection:
            yield server, connection
    finally:
        server.stop()


def execute(directory: Path, statement: bytes = b"TABLE kept") -> int:
    """Run the server for one statement, and return its number of rows."""
    with running(directory) as (_, connection):
        return connection.execute(statement).rowcount


def commit_to_three_segments(server: EmbeddedPostgres, connection: psycopg.Connection) -> list[Path]:
    names = []
    for _ in range(3):
        connection.execute("INSERT INTO kept VALUES (0)")
        names += [name for (name,) in connection.execute("SELECT pg_walfile_name(pg_switch_wal())")]
    return [server.directory / "data" / "pg_wal" / name for name in names]


def write_three_segments(directory: Path, end: Callable[[EmbeddedPostgres], None]) -> list[Path]:
    """Commit one row to each of three WAL segments, and end the server without a checkpoint."""
    with running(directory) as (server, connection):
        segments = commit_to_three_segments(server, connection)
        end(server)
    return segments


@pytest.fixture(scope="module")
def original(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("original") / "pg"
    execute(
        directory,
        b"CREATE TABLE kept AS SELECT generate_series(1, 1000) AS n; CREATE INDEX ON kept (n DESC); ANALYZE kept",
    )
    return directory


@pytest.fixture
def copy(original: Path, tmp_path: Path) -> Iterator[Copy]:
    def copy_and_run(command: str) -> Path:
        subprocess.run(["sh", "-c", f'cp -a "$0" pg && cd pg && {command}', original], cwd=tmp_path, check=True)
        return tmp_path / "pg"

    yield copy_and_run
    shutil.rmtree(tmp_path / "pg")


@pytest.mark.parametrize(
    "command",
    [
        "chmod -R g+rwXs .",
        "chmod -R a-w .",
        "find . -empty -delete",
        f"find . -type d -empty -delete && rm data/{INVENTORY_FILE}",
        pytest.param("chown -R 0:0 . && chown 4321 data/global/*", marks=as_root),
    ],
)
def test_a_complete_copy_starts(copy: Copy, command: str) -> None:
    assert execute(copy(command)) == 1000


@pytest.mark.parametrize(
    ("command", "message"),
    [
        (f"rm {TABLE}", f"{TABLE} is missing"),
        (f"truncate -s 8192 {TABLE}", f"{TABLE} has 8192 of its"),
        ("rm -r data/pg_xact", "pg_xact/0000 is missing"),
        ("rm -r data/pg_wal", "pg_wal/000000010000000000000001 is missing"),
        (f"rm data/pg_wal/0* data/{INVENTORY_FILE}", "pg_wal/000000010000000000000001 is missing"),
        ("truncate -s 8192 data/pg_wal/0*", "pg_wal/000000010000000000000001 has 8192 of its"),
        (f"truncate -s 100 data/{INVENTORY_FILE}", "is truncated"),
    ],
)
def test_a_partial_copy_is_refused_at_every_start(copy: Copy, command: str, message: str) -> None:
    directory = copy(command)
    for _ in range(2):
        with pytest.raises(PostgresStartFailed, match=message):
            execute(directory)


def test_an_inventory_that_an_earlier_release_has_left_in_place_is_ignored(copy: Copy, original: Path) -> None:
    execute(directory := copy("true"), b"TRUNCATE kept")
    shutil.copy(original / "data" / INVENTORY_FILE, directory / "data")
    assert execute(directory) == 0


def test_linked_files_outside_the_directory_are_not_changed(copy: Copy, tmp_path: Path) -> None:
    execute(copy("touch ../a ../b && chmod 644 ../a ../b && ln -s ../../a data/a && ln ../b data/b"))
    for status in ((tmp_path / name).stat() for name in "ab"):
        assert (status.st_uid, status.st_mode & 0o777) == (os.geteuid(), 0o644)


@as_root
def test_root_does_not_take_the_database_from_another_account(copy: Copy) -> None:
    directory = copy("chown -R 4321 .")
    with pytest.raises(EmbeddedPostgresError, match=r"pg is owned by uid 4321.*chown -R 0"):
        execute(directory)
    assert (directory / TABLE).stat().st_uid == 4321


def test_unrelated_files_beside_the_database_are_not_changed(copy: Copy) -> None:
    execute(directory := copy("touch tool && chmod 755 tool"))
    status = (directory / "tool").stat()
    assert (status.st_uid, status.st_mode & 0o777) == (os.geteuid(), 0o755)


def test_nothing_is_created_behind_a_link(copy: Copy, tmp_path: Path) -> None:
    directory = copy("mkdir ../outside && rm -r data/pg_logical && ln -s ../../outside data/pg_logical")
    with pytest.raises(EmbeddedPostgresError, match="pg_logical/mappings is missing"):
        execute(directory)
    assert not any((tmp_path / "outside").iterdir())


def test_an_interrupted_update_of_an_older_copy_is_refused(copy: Copy, original: Path) -> None:
    execute(directory := copy("true"), b"DELETE FROM kept WHERE n > 500")
    for name in ("global", "pg_wal", "pg_xact"):
        shutil.copytree(original / "data" / name, directory / "data" / name, dirs_exist_ok=True)
    with pytest.raises(PostgresStartFailed, match="two copies have been mixed"):
        execute(directory)


def test_a_crashed_database_starts_only_with_all_of_its_wal(copy: Copy) -> None:
    _, middle, last = write_three_segments(directory := copy("true"), EmbeddedPostgres.abandon)
    for segment, damage in ((middle, Path.unlink), (last, lambda path: os.truncate(path, 0))):
        content = segment.read_bytes()
        damage(segment)
        with pytest.raises(PostgresStartFailed, match=f"{segment.name} (is missing|has 0 of)"):
            execute(directory)
        segment.write_bytes(content)
    assert execute(directory) == 1003


def test_a_database_that_was_killed_during_its_shutdown_needs_all_of_its_wal(copy: Copy) -> None:
    _, middle, _ = write_three_segments(directory := copy("true"), EmbeddedPostgres.abandon)
    with (directory / "data" / inventory.CONTROL_FILE).open("r+b") as control:
        control.seek(16)
        control.write((3).to_bytes(4, sys.byteorder))  # The state DB_SHUTDOWNING.
    middle.unlink()
    with pytest.raises(PostgresStartFailed, match=f"{middle.name} is missing"):
        execute(directory)


@pytest.mark.long
@pytest.mark.parametrize(
    "end", [EmbeddedPostgres.abandon, lambda server: server.send(signal.SIGQUIT)], ids=["crashed", "inventory"]
)
def test_a_gap_in_the_wal_of_the_last_checkpoint_is_refused(
    copy: Copy, end: Callable[[EmbeddedPostgres], None]
) -> None:
    """Recovery begins where the last checkpoint began, which can be many segments before the checkpoint's record."""
    delayed = "SELECT FROM pg_stat_activity WHERE wait_event = 'CheckpointWriteDelay'"
    with running(directory := copy("true")) as (server, connection):
        connection.execute("CREATE TABLE dirty AS SELECT generate_series(1, 200000)")
        with psycopg.connect(server.url("postgres")) as backup, ThreadPoolExecutor(1) as thread:
            checkpoint = thread.submit(backup.execute, "SELECT pg_backup_start('a slow checkpoint')")
            wait_until(lambda: connection.execute(delayed).rowcount, "the checkpoint has begun")
            _, middle, _ = commit_to_three_segments(server, connection)
            connection.execute("ALTER SYSTEM SET checkpoint_completion_target = 0")
            server.send(signal.SIGHUP)
            checkpoint.result()
        end(server)
    moved = middle.rename(directory / "moved")
    with pytest.raises(PostgresStartFailed, match=f"{middle.name} is missing"):
        execute(directory)
    moved.rename(middle)
    assert execute(directory) == 1003


def test_an_inventory_without_a_checkpoint_is_durable_and_has_the_wal(
    copy: Copy, monkeypatch: pytest.MonkeyPatch
) -> None:
    directory, had_inventory = copy("true"), {}

    def sync(path: Path) -> None:
        had_inventory[path.name] = (directory / "data" / INVENTORY_FILE).exists()

    monkeypatch.setattr(inventory, "sync_file_system", sync)
    *_, last = write_three_segments(directory, lambda server: server.send(signal.SIGQUIT))
    assert had_inventory == {"data": False, "pg_wal": False}
    moved = last.rename(directory / "moved")
    with pytest.raises(PostgresStartFailed, match=f"{last.name} is missing"):
        execute(directory)
    moved.rename(last)
    assert execute(directory) == 1003


@pytest.mark.parametrize(("name", "size"), [(TABLE, 0), (TABLE, 8192), (TABLE, 36000), ("data/base/5/16387", 16384)])
def test_a_large_truncated_file_is_found_without_an_inventory(
    copy: Copy, monkeypatch: pytest.MonkeyPatch, name: str, size: int
) -> None:
    monkeypatch.setattr(truncated_tables, "SMALL_TABLE_BYTES", -1)
    with running(copy(f"rm data/{INVENTORY_FILE} && truncate -s {size} {name}")) as (_, connection):
        assert name.removeprefix("data/") in truncated_tables.find_truncation(connection)


def test_outdated_statistics_and_an_emptied_unlogged_table_are_no_truncation(copy: Copy) -> None:
    with running(directory := copy("true")) as (server, connection):
        connection.execute("CREATE UNLOGGED TABLE lost AS TABLE kept; CREATE INDEX ON lost (n)")
        connection.execute("DELETE FROM kept WHERE n > 10")
        connection.execute("VACUUM kept")
        connection.execute("UPDATE pg_class SET relpages = 5 WHERE relname = 'kept'")
        server.abandon()
    with running(directory) as (_, connection):
        assert truncated_tables.find_truncation(connection) == ""


def test_lost_shared_memory_is_no_damage(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The setting RemoveIPC of systemd deletes the segments of a running server when its account logs out."""

    def connect(*_: object, **__: object) -> None:
        raise psycopg.OperationalError(
            'could not open shared memory segment "/PostgreSQL.1": No such file or directory'
        )

    monkeypatch.setattr(psycopg, "connect", connect)
    with pytest.raises(psycopg.OperationalError):
        PrimaryServer(EmbeddedPostgres(tmp_path)).check_files()
