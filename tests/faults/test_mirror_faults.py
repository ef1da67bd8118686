"""Faults of the embedded database's mirrors and of its own drive: kills, flipped bytes, and drives that misbehave."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import psycopg
import pytest

from anvil_durability.databases.inventory import INVENTORY_FILE
from tests.faults.kill_cases import MIRROR_POINTS, RECOVERY_POINTS
from tests.support.crashes.crashable_drive import CrashableDrive, why_not
from tests.support.crashes.damaged_node import MIB, can_mount, small_drive
from tests.support.crashes.drive_load import BUCKET, DriveLoad
from tests.support.crashes.drive_node import DriveNode, destroy, drive_node, flip_byte
from tests.support.lost_drives import frozen
from tests.support.waiting import PATIENCE_SECONDS, wait_until

needs_mounts = pytest.mark.skipif(not can_mount(), reason="needs to mount file systems: run as root")
MARK = "a-key-that-is-easy-to-find"
REBUILT = "The embedded database was rebuilt from a mirror"


def long_cases(*values: str) -> list[object]:
    return [pytest.param(value, marks=pytest.mark.long) for value in values]


def die_at(node: DriveNode, point: str) -> None:
    life = node.launch(ANVIL_FAILPOINTS=f"{point}=kill")
    assert life.process.wait(PATIENCE_SECONDS) == -signal.SIGKILL, life.log_text()


def connect(node: DriveNode) -> psycopg.Connection:
    return psycopg.connect(node.databases.regional_url, autocommit=True)


def write_mark(node: DriveNode, load: DriveLoad) -> None:
    """Write an object that can be found in the database's files, and more behind it."""
    node.app.s3().create_bucket(Bucket="marks")
    node.app.s3().put_object(Bucket="marks", Key=MARK, Body=b"marked")
    load.write_some()


def flip_mark(directory: Path) -> None:
    """Flip one byte of the mark in each file below `directory` that holds it."""
    offsets = {path: path.read_bytes().find(MARK.encode()) for path in directory.rglob("*") if path.is_file()}
    assert max(offsets.values()) >= 0
    for path, offset in offsets.items():
        if offset >= 0:
            flip_byte(path, offset)


def has_mark(node: DriveNode) -> bool:
    return node.app.raw("GET", f"/marks/{MARK}").body == b"marked"


def fill(path: Path) -> Path:
    filler = path / "filler"
    subprocess.run(["dd", "if=/dev/zero", f"of={filler}", "bs=64k"], check=False, capture_output=True)
    return filler


@contextmanager
def real_drive(directory: Path, name: str) -> Iterator[CrashableDrive]:
    if reason := why_not(directory):
        pytest.skip(reason)
    drive = CrashableDrive(directory, name)
    try:
        yield drive
    finally:
        drive.remove()


@pytest.mark.long
def test_kills_while_mirrors_are_built_and_dropped_and_during_recovery(tmp_path: Path) -> None:
    with drive_node(tmp_path, 4) as node:
        node.start(EMBEDDED_DATABASE_MIRRORS="off")
        load = DriveLoad(node.app)
        load.write_some()
        node.stop()
        *building, dropping = MIRROR_POINTS
        for point in building:
            die_at(node, point)
        node.start(ANVIL_FAILPOINTS=f"{dropping}=kill")
        with load.running():
            destroy(node.wait_mirrored(2)[0] / "mirror")
            assert node.life.process.wait(PATIENCE_SECONDS) == -signal.SIGKILL
        node.kill()
        destroy(node.primary)
        for point in RECOVERY_POINTS:
            die_at(node, point)
        node.start()
        load.check()
        node.wait_mirrored(2)
        assert not list(tmp_path.glob("d*/postgres.restoring"))


@pytest.mark.long
def test_flipped_bytes_in_mirrors_are_never_restored(tmp_path: Path) -> None:
    with drive_node(tmp_path, 6) as node:
        node.start()
        load = DriveLoad(node.app)
        write_mark(node, load)
        first, second = node.mirrors()
        node.kill()
        destroy(node.primary)
        flip_mark(first / "mirror")
        [base] = second.glob("mirror/*/base-*.tar")
        flip_byte(base, 5 * MIB)
        refusal = node.refusal()
        assert f"The mirror on {first} has damaged WAL" in refusal
        assert f"The mirror on {second} is damaged" in refusal
        flip_byte(base, 5 * MIB)
        node.start()
        load.check()
        assert has_mark(node)


@pytest.mark.long
def test_a_rebuilt_database_is_refused_with_a_gap_in_its_wal(tmp_path: Path) -> None:
    with drive_node(tmp_path, 2) as node:
        node.start()
        node.wait_mirrored(1)
        node.kill()
        destroy(node.primary)
        node.start("--accept-data-loss", EMBEDDED_DATABASE_MIRRORS="off")
        assert node.logged(REBUILT)
        with connect(node) as connection:
            switch = "SELECT pg_logical_emit_message(true, 'test', ''), pg_walfile_name(pg_switch_wal())"
            names = [name for _ in range(3) for _, name in connection.execute(switch)]
        node.kill()
        shutil.rmtree(node.primary / "mirror", ignore_errors=True)
        (missing := node.primary / "postgres" / "data" / "pg_wal" / names[1]).unlink()
        assert f"{missing} is missing" in node.refusal()


@pytest.mark.parametrize("part", ["base backup", *long_cases("WAL")])
@pytest.mark.long
def test_a_scrub_replaces_a_damaged_mirror(part: str, tmp_path: Path) -> None:
    with drive_node(tmp_path, 2, {"SCRUB_INTERVAL_SECONDS": "3"}) as node:
        node.start()
        load = DriveLoad(node.app)
        write_mark(node, load)
        [damaged] = (node.paths[1] / "mirror").iterdir()
        assert not node.logged("Database mirror lost")
        if part == "WAL":
            flip_mark(damaged / "wal")
        else:
            flip_byte(max(damaged.glob("base-*.tar")), 5 * MIB)
        wait_until(lambda: not damaged.exists(), "the damaged mirror is deleted")
        assert part in node.logged("Database mirror lost")[0]["reason"]
        node.wait_mirrored(1)
        node.kill()
        destroy(node.primary / "postgres")
        node.start()
        load.check()
        assert has_mark(node)


@pytest.mark.parametrize("damage", ["table", *long_cases("WAL", "checkpointed WAL", "control file", "older copy")])
def test_a_damaged_primary_is_rebuilt_from_a_mirror(damage: str, tmp_path: Path) -> None:
    with drive_node(tmp_path, 2) as node:
        node.start()
        load, data = DriveLoad(node.app), node.primary / "postgres" / "data"
        if damage == "older copy":
            node.stop()
            subprocess.run(["cp", "-a", data, tmp_path / "older"], check=True)
            node.start()
        write_mark(node, load)
        if damage == "WAL":
            node.kill()
            flip_mark(data / "pg_wal")
        else:
            node.stop()
        if damage == "table":
            flip_mark(data / "base")
        elif damage == "checkpointed WAL":  # the server does not need it, but would send it to the mirror again
            flip_mark(data / "pg_wal")
        elif damage == "control file":
            flip_byte(data / "global" / "pg_control", 100)
        elif damage == "older copy":
            destroy(data)
            (tmp_path / "older").rename(data)
        node.start()
        with suppress(ConnectionError):  # Reading reveals a damaged table, and the rebuild ends requests in progress.
            has_mark(node)
        wait_until(lambda: node.logged(REBUILT), "the database is rebuilt", pause_seconds=0.1)
        node.wait_ready()
        assert has_mark(node)
        load.check()
        assert [line["path"] for line in node.logged(REBUILT)] == [str(node.paths[0])]


@pytest.mark.long
def test_mirrors_stay_bounded_and_follow_the_option(tmp_path: Path) -> None:
    with drive_node(tmp_path, 6) as node:
        node.start()
        load, chosen = DriveLoad(node.app), node.paths[5]
        node.stop()
        node.start(EMBEDDED_DATABASE_MIRRORS=f"{node.paths[0]},{chosen}")
        assert node.wait_mirrored(1, without=node.paths[:5]) == [chosen]
        wait_until(
            lambda: list(tmp_path.glob("d*/mirror/*")) == list(chosen.glob("mirror/*")), "the others are deleted"
        )
        with load.running(), connect(node) as connection:
            for _ in range(60):  # 480 MiB of WAL that leave the database as small as it is
                connection.execute("SELECT pg_logical_emit_message(true, 'test', repeat('x', 8 << 20))")

        def size_bytes() -> int:
            usage = subprocess.run(["du", "-sb", chosen / "mirror"], capture_output=True, text=True, check=False)
            return int(usage.stdout.split()[0])

        wait_until(lambda: size_bytes() < 250 * MIB, "older files are deleted", pause_seconds=0.2)
        node.kill()
        destroy(node.primary)
        node.start()
        load.check()


@needs_mounts
@pytest.mark.parametrize("fault", ["full", *long_cases("read-only", "hangs")])
@pytest.mark.long
def test_writes_go_on_when_a_mirror_drive_fails(fault: str, tmp_path: Path) -> None:
    with real_drive(tmp_path, "d2") as drive, drive_node(tmp_path, 3) as node, ExitStack() as stack:
        node.start()
        load = DriveLoad(node.app)
        assert node.mirrors() == [drive.path]
        with load.running():
            if fault == "hangs":
                stack.enter_context(frozen(drive.path))
            elif fault == "read-only":
                subprocess.run(["mount", "-o", "remount,abort", drive.path], check=True)  # as after an I/O error
            else:
                space = os.statvfs(drive.path)
                subprocess.run(
                    ["fallocate", "-l", str(space.f_bavail * space.f_frsize), drive.path / "big"], check=False
                )
                fill(drive.path)
                with connect(node) as connection:
                    connection.execute("SELECT pg_switch_wal()")
            wait_until(lambda: drive.path not in node.mirrors(), "the mirror is given up")
            load.wait_for_writes()
            assert node.wait_mirrored(1, without=[drive.path]) == [node.paths[2]]
        load.check()
        assert node.app.s3().list_objects_v2(Bucket=BUCKET)["KeyCount"]
        stack.close()
        node.kill()
        destroy(node.primary / "postgres")
        node.start()
        load.check()


@needs_mounts
@pytest.mark.parametrize("fault", ["fails", *long_cases("hangs")])
@pytest.mark.long
def test_the_database_leaves_a_drive_that_fails_under_it(fault: str, tmp_path: Path) -> None:
    with real_drive(tmp_path, "d1") as drive, drive_node(tmp_path, 4) as node, ExitStack() as stack:
        node.start()
        load = DriveLoad(node.app)
        with load.running():
            if fault == "hangs":
                stack.enter_context(frozen(drive.path))
            else:
                drive.cut()
            node.wait_ready(without=[drive.path])
            load.wait_for_writes()
        load.check()
        stack.close()
        if fault == "hangs":
            wait_until(lambda: not (drive.path / "postgres").exists(), "the old database is set aside")
            load.write_some()
            load.check()


@needs_mounts
@pytest.mark.long
def test_a_node_starts_on_a_drive_that_others_have_filled(tmp_path: Path) -> None:
    with small_drive(tmp_path / "d1", mib=500), drive_node(tmp_path, 1) as node:
        node.start()
        s3 = node.app.s3()
        s3.create_bucket(Bucket=BUCKET)
        s3.put_object(Bucket=BUCKET, Key="large", Body=bytes(MIB))
        node.stop()
        fill(node.primary).rename(node.primary / "first-filler")
        node.start()
        assert node.app.s3().get_object(Bucket=BUCKET, Key="large")["Body"].read() == bytes(MIB)
        node.app.s3().delete_object(Bucket=BUCKET, Key="large")
        node.stop()
        # A start removes the inventory, and that space would be enough. A stop on a full drive leaves none either.
        (node.primary / "postgres" / "data" / INVENTORY_FILE).unlink()
        filler = fill(node.primary)
        assert f"The drive of {node.primary / 'postgres'} is full" in node.refusal()
        filler.unlink()
        node.start()
        assert node.app.s3().list_objects_v2(Bucket=BUCKET)["KeyCount"] == 0
