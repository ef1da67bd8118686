"""What becomes of stores in a whole node: replaced, removed, away for long, read-only, gone in numbers and back.

Somebody reads every object all the while, and after each case every shard is looked at where its row says it lies.
"""

from __future__ import annotations

import json
import os
import random
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from tests.support.crashes.damaged_node import MIB, OPTIONS, DamagedNode, can_mount, small_drive, status_of
from tests.support.node_process import running_node
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.long, pytest.mark.slow, pytest.mark.timeout(900)]

CLEAN_SECONDS = 30.0
LONG_SECONDS = 120.0
FASTER: Mapping[str, str] = {**OPTIONS, "REPAIR_GRACE_SECONDS": "4"}


@contextmanager
def node_of(directory: Path, stores: int, objects: int = 8) -> Iterator[DamagedNode]:
    with running_node(directory, stores=stores, workers=2, options=FASTER) as process:
        node = DamagedNode(process, "plain", "plain")
        node.s3().create_bucket(Bucket="plain")
        for number in range(objects):
            node.put(f"key-{number}", random.Random(number).randbytes(100_000 + number * 250_000))
        yield node


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DamagedNode]:
    """Seven stores, so that there is one to spare. Every test leaves it whole."""
    with node_of(tmp_path_factory.mktemp("life") / "node", 7) as started:
        yield started


def stores(node: DamagedNode) -> dict[int, dict[str, Any]]:
    listed = node.command("admin", "stores", "list", "--format", "json")
    assert listed.returncode == 0, listed.stderr
    return {row["number"]: row for row in json.loads(listed.stdout)}


def admin(node: DamagedNode, *arguments: str) -> None:
    done = node.command("admin", "stores", *arguments)
    assert done.returncode == 0, done.stderr


def until_refilled(node: DamagedNode, number: int, names: list[str]) -> None:
    """Nothing is asked for: the node does it by itself. Shards are looked at on the drives, not in a queue."""
    wait_until(lambda: shard_names(node, number) == names, f"store {number} has its shards", LONG_SECONDS)
    assert node.verify() == 0


def until_removed(node: DamagedNode, number: int) -> None:
    wait_until(lambda: not node.shards(number), f"store {number} is empty", LONG_SECONDS)
    wait_until(lambda: stores(node)[number]["state"] == "removed", f"store {number} is removed", LONG_SECONDS)


def shard_names(node: DamagedNode, number: int) -> list[str]:
    return sorted(file.name for file in node.shards(number))


@contextmanager
def taken_away(*paths: Path) -> Iterator[None]:
    """As drives that are not mounted."""
    away = [path.with_name(f"{path.name}-away") for path in paths]
    for path, there in zip(paths, away, strict=True):
        path.rename(there)
    try:
        yield
    finally:
        for path, there in zip(paths, away, strict=True):
            assert not path.exists(), "nothing is made where a drive is missing"
            there.rename(path)


def test_a_replaced_drive_refills_when_the_operator_says_so(node: DamagedNode) -> None:
    path = node.store(5)
    before = shard_names(node, 5)
    assert before
    with node.read_throughout():
        old = path.with_name("broken drive")
        path.rename(old)
        path.mkdir()
        refused = node.command("admin", "stores", "replace", "--path", str(path.with_name("other")))
        assert refused.returncode == 2
        assert "No store of this node was ever at" in refused.stderr
        (path / "photo.jpg").touch()
        refused = node.command("admin", "stores", "replace", "--path", str(path))
        assert refused.returncode == 1
        assert "not empty" in refused.stderr
        (path / "photo.jpg").unlink()
        assert not list(path.iterdir()), "the node itself makes nothing of an empty directory"
        admin(node, "replace", "--path", str(path), "--reason", "it rattled")
        admin(node, "replace", "--path", str(path))
        until_refilled(node, 5, before)
    shutil.rmtree(old)


def test_a_removed_store_is_drained_and_no_longer_needed(node: DamagedNode) -> None:
    moved_before = node.metric("anvil_repair_shards_total", outcome="moved")
    on_it = len(node.shards(3))
    assert on_it
    with node.read_throughout():
        admin(node, "remove", "--number", "3")
        until_removed(node, 3)
        assert node.verify() == 0
    assert node.metric("anvil_repair_shards_total", outcome="moved") == moved_before + on_it
    node.put("after-removal", random.Random("r").randbytes(2 * MIB))
    assert node.shards(3) == []
    with taken_away(node.store(3)):
        assert node.verify("--quick") == 0, "nobody counts on it"
    admin(node, "remove", "--number", "3", "--cancel")
    assert stores(node)[3]["state"] == "active"


def test_without_a_spare_store_a_removal_waits_for_one(node: DamagedNode) -> None:
    admin(node, "remove", "--number", "2")
    until_removed(node, 2)
    on_it = len(node.shards(4))
    refused = node.command("admin", "stores", "remove", "--number", "4")
    assert refused.returncode == 2
    assert "5 drives would be left" in refused.stderr
    with node.read_throughout():
        admin(node, "remove", "--number", "4", "--force")
        wait_until(
            lambda: node.metric("anvil_repair_leaving_shards", store="4", state="stuck") == on_it,
            "shards that have nowhere to go are told",
            LONG_SECONDS,
        )
        assert stores(node)[4]["state"] == "leaving"
        assert len(node.shards(4)) == on_it
        assert node.verify("--quick") == 0, "they are good where they are"
        admin(node, "remove", "--number", "2", "--cancel")
        until_removed(node, 4)
        assert node.verify() == 0
    wait_until(lambda: not node.metric("anvil_repair_leaving_shards", store="4", state="all"), "the metric falls")
    admin(node, "remove", "--number", "4", "--cancel")


def test_an_absent_store_is_rebuilt_elsewhere_and_can_return(node: DamagedNode) -> None:
    with node.read_throughout():
        with taken_away(node.store(6)):
            wait_until(lambda: node.verified("--quick")["totals"]["short"] == 0, "all is elsewhere", LONG_SECONDS)
            assert node.verify("--quick") == 1, "the store is still lost"
            node.put("while-away", random.Random("a").randbytes(2 * MIB))
        node.read_all()
        assert node.verify() == 0
    wait_until(lambda: node.metric("anvil_store_up", store="6") == 1, "the store is back")


def test_repairs_finish_after_the_steward_is_killed(node: DamagedNode) -> None:
    files = node.shards(7)
    assert files
    for file in files:
        file.unlink()
    for _ in range(3):
        os.kill(node.child("steward"), signal.SIGKILL)
        wait_until(lambda: _has_child(node, "steward"), "a new steward")
    node.read_all()  # reports what it misses
    node.repair()
    assert node.verify() == 0
    assert node.shards(7) == files


def _has_child(node: DamagedNode, name: str) -> bool:
    try:
        return bool(node.child(name))
    except AssertionError, FileNotFoundError:
        return False


def test_a_read_only_store_keeps_what_it_has_and_gets_nothing_new(node: DamagedNode) -> None:
    admin(node, "set-read-only", "--number", "1", "--on")
    names = {file.name for file in node.shards(1)}
    deadline = time.monotonic() + LONG_SECONDS
    quiet = 0
    while quiet < 3:  # every worker has heard of it once nothing comes any more
        assert time.monotonic() < deadline
        for number in range(4):
            node.put(f"read-only-{number}", random.Random(number).randbytes(MIB + number))
        now = {file.name for file in node.shards(1)}
        quiet = quiet + 1 if now <= names else 0
        names = now
    node.read_all()
    assert node.verify() == 0
    admin(node, "set-read-only", "--number", "1", "--off")


def test_without_most_stores_reads_fail_quickly_and_writes_use_the_rest(node: DamagedNode) -> None:
    """Four of seven: what was spread over six cannot be read, what is written now lies on the three that are left."""
    sharded = [name for name in node.expected if name[1].startswith("key-")][:4]
    gone = [node.store(number) for number in (2, 4, 5, 7)]
    files = [shard_names(node, number) for number in (2, 4, 5, 7)]
    with taken_away(*gone):
        for name in sharded:
            began = time.monotonic()
            status = status_of(lambda name=name: node.s3().get_object(Bucket=name[0], Key=name[1]))  # type: ignore[misc]
            took_seconds = time.monotonic() - began
            assert status == 503, name
            assert took_seconds < CLEAN_SECONDS
        node.put("on-three", random.Random("t").randbytes(2 * MIB))
        assert node.read((node.bucket, "on-three", "")) == ""
        wait_until(
            lambda: node.metric("anvil_repair_leaving_shards", state="all"),
            "they have been away for long",
            LONG_SECONDS,
        )
        wait_until(lambda: node.metric("anvil_store_up") == 3, "the metrics say so")
    assert [shard_names(node, number) for number in (2, 4, 5, 7)] == files
    node.read_all()
    assert node.verify() == 0


@pytest.mark.skipif(not can_mount(), reason="needs to mount file systems: run as root")
def test_an_empty_drive_at_a_known_mount_point_is_adopted_and_refilled(tmp_path: Path) -> None:
    directory = tmp_path / "node"
    place = directory / "d6"
    with small_drive(place, mib=128), node_of(directory, 6, objects=6) as node:
        mounts = node.store(1) / "node" / "mounts.json"
        wait_until(lambda: json.loads(mounts.read_text()) == [str(place)], "the mount point is remembered")
        files = shard_names(node, 6)
        assert files
        with node.read_throughout():
            subprocess.run(["umount", "--lazy", str(place)], check=True)
            assert node.verify("--quick") == 1
            assert list(place.iterdir()) == [], "nothing is made in an empty mount point"
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=128m,mode=700", "tmpfs", str(place)], check=True)
            until_refilled(node, 6, files)
