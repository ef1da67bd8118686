"""A node neither creates a store in an unmounted mount point, nor touches drives that arrive after its start."""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
from collections.abc import Sequence
from pathlib import Path

import pytest

from anvil.client import Client, Unavailable
from tests.support.crashes.damaged_node import can_mount, small_drive
from tests.support.crashes.drive_load import BUCKET, DriveLoad
from tests.support.crashes.drive_node import DriveNode, drive_node
from tests.support.store_copies import store_contents
from tests.support.waiting import wait_until

needs_root = pytest.mark.skipif(not can_mount(), reason="needs to mount file systems: run as root")


def move(paths: Sequence[Path], source: str, target: str) -> None:
    for path in paths:
        path.with_suffix(source).rename(path.with_suffix(target))


def stop_with_data(node: DriveNode) -> tuple[DriveLoad, dict[Path, str]]:
    """Write to a new deployment, and take its stores away. Return its load and the content of its stores."""
    node.start()
    load = DriveLoad(node.app)
    load.write_some()
    node.stop()
    before = store_contents(node.paths)
    move(node.paths, "", ".real")
    return load, before


@pytest.mark.parametrize(("stores", "is_stopped"), [(1, True), (1, False), (3, False)])
@pytest.mark.long
def test_stores_that_arrive_under_a_running_node_stay_intact(stores: int, is_stopped: bool, tmp_path: Path) -> None:
    with drive_node(tmp_path, stores) as node:
        load, before = stop_with_data(node)
        node.credentials = {}
        node.start()
        node.app.s3().create_bucket(Bucket=BUCKET)
        with Client(node.url, node.app.access_key, node.app.secret_key) as client:
            (bucket := client.bucket(BUCKET)).put("small", b"small")
            move(node.paths, "", ".interim")
            assert node.app.raw("PUT", f"/{BUCKET}/small", body=b"small").status == 503
            if stores == 1:  # Otherwise, the mirrors are gone too, and commits wait for them.
                with pytest.raises(Unavailable, match="accepts no writes"):
                    bucket.delete("small")
        supervisor = node.life.process
        supervisor.send_signal(signal.SIGSTOP)  # The workers and the database go on without noticing.
        move(node.paths, ".real", "")
        for target, body in ((f"/{BUCKET}/small", b"small"), (f"/{BUCKET}/large", bytes(2 << 20)), ("/other", b"")):
            assert node.app.raw("PUT", target, body=body).status >= 500, target
        if is_stopped:
            supervisor.terminate()
        supervisor.send_signal(signal.SIGCONT)
        wait_until(lambda: supervisor.poll() is not None, "the node exits")
        if not is_stopped:
            assert supervisor.returncode == 1
            assert f"Another store has taken the place of {node.paths[0]}" in node.life.log.read_text()
        assert store_contents(node.paths) == before
        node.start()
        load.check()


@pytest.mark.long
def test_stores_that_arrive_during_a_first_start_stay_intact(tmp_path: Path) -> None:
    with drive_node(tmp_path, 3) as node:
        load, before = stop_with_data(node)
        life = node.launch()
        wait_until((node.paths[0] / "postgres" / "data.unfinished").exists, "initdb runs", pause_seconds=0.01)
        move(node.paths[:1], "", ".interim")
        move(node.paths, ".real", "")
        wait_until(lambda: life.process.poll() is not None, "the node exits")
        assert "while the node was starting" in life.log.read_text()
        assert store_contents(node.paths) == before
        node.start()
        load.check()


@needs_root
def test_the_mount_point_of_an_absent_drive_gets_a_store_only_on_request(tmp_path: Path) -> None:
    drive = tmp_path / "drive"
    with drive_node(drive, 1, {"XDG_STATE_HOME": str(tmp_path / "state")}) as node:
        with small_drive(drive, mib=1024):
            node.start()
            node.stop()
        refusal = node.refusal()
        assert f"nothing is mounted at {drive}" in refusal
        assert not list(drive.glob("d1/*"))
        [note] = re.findall(r"delete (\S+)\.$", refusal)
        os.unlink(note)
        node.start()


@needs_root
@pytest.mark.long
def test_subvolumes_of_one_drive_count_as_one_drive(tmp_path: Path) -> None:
    if not shutil.which("mkfs.btrfs"):
        pytest.skip("needs btrfs-progs")
    image, drive = tmp_path / "image", tmp_path / "drive"
    subprocess.run(["truncate", "--size=4G", image], check=True)
    subprocess.run(["mkfs.btrfs", "-q", image], check=True)
    if subprocess.run(["mount", "--mkdir", "-o", "loop", image, drive], check=False).returncode:
        pytest.skip("the kernel cannot mount Btrfs")
    try:
        with drive_node(drive, 3) as node:
            for path in node.paths:
                subprocess.run(["btrfs", "subvolume", "create", path], check=True)
            node.start()
            status = node.command("cluster", "status", check=False).stdout
            assert "3 data directories share 1 drive" in status
            assert "usable capacity 2.7 GiB" in " ".join(status.split())
    finally:
        subprocess.run(["umount", "--lazy", drive], check=True)
