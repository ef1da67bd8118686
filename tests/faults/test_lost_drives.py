"""A node names a lost drive by its path wherever an operator looks, and refills what its stores lack."""

from __future__ import annotations

import json
import os
import random
import shutil
import signal
import subprocess
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from anvil_durability.databases.mirrors.status import DatabaseStatus, MirrorStatus, read_database_status
from anvil_durability.node_state.primary_store import find_layout
from tests.support.crashes.crashable_drive import CrashableDrive, why_not
from tests.support.crashes.damaged_node import OPTIONS, DamagedNode
from tests.support.lost_drives import frozen
from tests.support.node_process import running_node
from tests.support.waiting import wait_until

pytestmark = pytest.mark.timeout(900)


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DamagedNode]:
    """Six stores and ten objects. Every test leaves them whole."""
    with running_node(tmp_path_factory.mktemp("lost") / "node", stores=6, workers=1, options=OPTIONS) as process:
        started = DamagedNode(process, "plain", "plain")
        started.s3().create_bucket(Bucket="plain")
        # The scan at the start must be over, so that it cannot be what finds a test's damage.
        wait_until(lambda: started.metric("anvil_sweep_last_end_timestamp_seconds", sweep="losses"), "the first scan")
        for number in range(10):
            started.put(f"key-{number}", random.Random(number).randbytes(200_000))
        yield started


def cluster_status(node: DamagedNode) -> dict[str, Any]:
    done = node.command("cluster", "status", "--format", "json")
    status: dict[str, Any] = json.loads(done.stdout)
    assert done.returncode == (0 if status["well"] else 1)
    return status


def lost_stores(node: DamagedNode) -> list[tuple[str, str]]:
    return [(lost["path"], lost["reason"]) for lost in cluster_status(node)["lost_stores"]]


def until_lost(node: DamagedNode, path: Path, reason: str) -> None:
    wait_until(lambda: node.metric("anvil_store_lost", path=str(path), reason=reason), f"{path} is {reason}")
    wait_until(lambda: lost_stores(node) == [(str(path), reason)], "the status of the cluster names it")


def until_healthy(node: DamagedNode) -> None:
    wait_until(lambda: not node.metric("anvil_store_lost"), "no store is lost")
    wait_until(lambda: cluster_status(node)["well"], "the node is healthy")


def storage_detail(node: DamagedNode) -> str:
    with urllib.request.urlopen(f"{node.process.url}/ready", timeout=60) as reply:
        return str(json.load(reply)["checks"]["storage"]["detail"])


def test_a_read_that_misses_a_shard_gets_the_whole_store_repaired(node: DamagedNode) -> None:
    files = [*node.shards(5), *node.shards(6)]
    for file in files:
        file.unlink()
    # One object with a data shard on these stores is read. The others are not, just as parity shards never are.
    by_age = zip(sorted(files[:10], key=lambda file: file.name), node.expected, strict=True)
    name = next(name for file, name in by_age if int(file.suffix[1:]) < 4)
    assert node.read(name) == ""
    wait_until(lambda: all(file.exists() for file in files), "both stores have all their shards again")
    assert node.verify() == 0


@pytest.mark.long
def test_a_removed_drive_is_reported_until_it_is_replaced_and_refilled(node: DamagedNode) -> None:
    path, files = node.store(4), node.shards(4)
    [member] = wait_until(lambda: (status := cluster_status(node))["well"] and status["members"], "it is healthy")
    assert (member["state"], member["stores"]) == ("alive", 6)
    shutil.rmtree(path)
    until_lost(node, path, "missing")
    assert node.metric("anvil_store_up", store="4") == 0
    assert f"Drive 4 at {path} on the node" in node.command("cluster", "status").stdout
    listed = json.loads(node.command("admin", "stores", "list", "--format", "json").stdout)
    assert [(row["path"], row["health"]) for row in listed if row["health"] != "ok"] == [(str(path), "missing")]
    assert [lost["path"] for lost in node.verified("--quick")["lost_stores"]] == [str(path)]
    path.mkdir()
    replaced = node.command("admin", "stores", "replace", "--path", str(path))
    assert replaced.returncode == 0
    assert "The drive was replaced" in replaced.stderr
    wait_until(lambda: all(file.exists() for file in files), "the new drive is filled")
    until_healthy(node)


def test_the_published_status_of_the_database_is_shown(node: DamagedNode) -> None:
    layout = find_layout(node.process.storage)
    until_healthy(node)
    published = read_database_status(layout)
    written = DatabaseStatus(str(layout.root), 2, (MirrorStatus("/d2", "behind", 3 << 20),), ("It is \x1bbehind.",))

    def is_shown() -> bool:
        """Write it at every attempt, because the supervisor replaces the file when its own status changes."""
        written.write(layout)
        done = node.command("cluster", "status")
        lines = [" ".join(line.split()) for line in done.stdout.splitlines()]
        is_printed = done.returncode == 1 and {"mirror /d2 behind 3.0 MiB", "It is \\x1bbehind."} <= set(lines)
        return is_printed and node.metric("anvil_database_problems") == 1

    try:
        wait_until(is_shown, "the command and the metrics show it")
    finally:
        if read_database_status(layout) == written:
            (published or DatabaseStatus(str(layout.root), 0)).write(layout)


@pytest.mark.long
def test_hanging_read_only_failing_and_unmounted_drives_are_reported(tmp_path: Path) -> None:
    if reason := why_not(tmp_path):
        pytest.skip(reason)
    drive = CrashableDrive(tmp_path, "d6")
    drive.path.chmod(0o700)
    # A file system cannot be remounted read-only while a mirror has a file open on it.
    options = {"EMBEDDED_DATABASE_MIRRORS": ",".join(str(tmp_path / f"d{number}") for number in (1, 2, 3))}
    try:
        with running_node(tmp_path, stores=6, workers=1, options=options) as process:
            node = DamagedNode(process, "plain", "plain")
            until_healthy(node)
            _hang(node, drive)
            subprocess.run(["mount", "-o", "remount,ro", str(drive.path)], check=True)
            until_lost(node, drive.path, "read_only")
            drive.cut()
            until_lost(node, drive.path, "io_error")
        drive.unmount()
        with running_node(tmp_path, stores=6, workers=1) as process:
            node = DamagedNode(process, "plain", "plain")
            until_lost(node, drive.path, "empty")
            drive.mount()
            until_healthy(node)
    finally:
        drive.remove()


def _hang(node: DamagedNode, drive: CrashableDrive) -> None:
    with frozen(drive.path):
        until_lost(node, drive.path, "hanging")
        assert "5 of 6 stores writable" in storage_detail(node)
        assert node.verify() == 1, "although there is no object"
        # Both have a thread that waits for the drive, which keeps them from being reaped.
        for name in ("worker", "steward"):
            killed = node.child(name)
            os.kill(killed, signal.SIGKILL)
            wait_until(lambda name=name, killed=killed: node.child(name) != killed, f"another {name} starts")
        assert "5 of 6 stores writable" in storage_detail(node)
        until_lost(node, drive.path, "hanging")
    until_healthy(node)
