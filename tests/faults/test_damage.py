"""Six drives under a whole node, damaged in every way that two of them can be: nobody who reads notices, a repair
finds all of it and mends it, and the proof of redundancy says so. With three gone the node says no, at once, and
forgets nothing."""

from __future__ import annotations

import random
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.support.crashes.damage import flip, swap, truncate
from tests.support.crashes.damaged_node import (
    MIB,
    DamagedNode,
    can_mount,
    damaged_node,
    small_drive,
    status_of,
)

pytestmark = [pytest.mark.long, pytest.mark.slow, pytest.mark.timeout(900)]

CLEAN_SECONDS = 30.0
"""How soon a request must be told that it cannot be served."""

NEEDS_MOUNTS = pytest.mark.skipif(not can_mount(), reason="needs to mount file systems: run as root")


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DamagedNode]:
    with damaged_node(tmp_path_factory.mktemp("damage") / "node") as started:
        started.fill()
        assert started.verify("--read") == 0
        yield started


def flip_bits(files: list[Path]) -> None:
    chance = random.Random(len(files))
    for file in files:
        flip(file, chance.randrange(file.stat().st_size), chance.randrange(8))


def delete(files: list[Path]) -> None:
    for file in files:
        file.unlink()


def cut(files: list[Path]) -> None:
    chance = random.Random(len(files))
    for file in files:
        truncate(file, chance.randrange(file.stat().st_size))


def swap_neighbours(files: list[Path]) -> None:
    """Each with the next: the right bytes in the wrong place."""
    for first, second in zip(files[::2], files[1::2], strict=False):
        swap(first, second)


DAMAGES: dict[str, tuple[Callable[[list[Path]], None], tuple[int, int]]] = {
    "bits flipped": (flip_bits, (1, 4)),
    "files deleted": (delete, (2, 6)),
    "files cut short": (cut, (3, 5)),
    "files swapped": (swap_neighbours, (1, 6)),
}
"""What is done to which two stores."""


@pytest.mark.parametrize(
    "damage", [pytest.param(name, marks=() if name == "bits flipped" else pytest.mark.long) for name in DAMAGES]
)
def test_two_damaged_stores_fail_no_read_and_are_repaired(node: DamagedNode, damage: str) -> None:
    hurt, stores = DAMAGES[damage]
    repaired_before = node.metric("anvil_repair_shards_total")
    with node.read_throughout():
        with node.unrepaired():
            for number in stores:
                files = node.shards(number)
                assert files
                hurt(files)
            node.read_all()
            assert node.verify() == 1
        node.repair("--quick")
    assert node.verify("--read") == 0
    node.read_all()
    assert node.metric("anvil_repair_shards_total") > repaired_before
    assert node.metric("anvil_task_queue_length", kind="RepairBlob", state="dead") == 0


def test_metrics_report_damage_until_it_is_repaired(node: DamagedNode) -> None:
    store = 2
    scrubbed_before = node.metric("anvil_scrub_shards_total", store=str(store), state="corrupt")
    victims = node.shards(store)[:5]
    flip_bits(victims)
    node.repair("--store", str(store), "--quick")
    assert node.metric("anvil_scrub_shards_total", store=str(store), state="corrupt") >= scrubbed_before + len(victims)
    assert node.metric("anvil_scrub_damaged_shards", store=str(store)) >= len(victims), "found by the last scrub"
    node.repair("--store", str(store), "--quick")
    assert node.metric("anvil_scrub_damaged_shards", store=str(store)) == 0, "the next one finds nothing"


def test_reads_fail_quickly_without_three_stores_and_work_when_they_return(node: DamagedNode) -> None:
    node.read_all()
    gone = [node.store(number) for number in (2, 4, 6)]
    away = [path.with_name(f"{path.name}-away") for path in gone]
    files_before = [sorted(file.name for file in path.glob("shards/*/*/*")) for path in gone]
    sharded = [name for name in node.expected if name[1].endswith(str(3 * MIB + 12_345)) or name[1] == "parts"]
    inline = [name for name in node.expected if name[1] in ("size-1", "size-700")]
    assert sharded and inline
    for path, there in zip(gone, away, strict=True):
        path.rename(there)
    try:
        for _ in range(3):
            for name in sharded:
                began = time.monotonic()
                status = status_of(lambda name=name: node.s3().get_object(Bucket=name[0], Key=name[1]))
                assert 500 <= status < 600, name
                assert time.monotonic() - began < CLEAN_SECONDS
        assert [node.read(name) for name in inline] == ["", ""], "what needs no drive is served"
        done = node.command("repair", "run", "--wait")
        assert done.returncode == 1, "it cannot mend this, and does not wait for ever"
    finally:
        for path, there in zip(gone, away, strict=True):
            assert not path.exists() or not list(path.glob("shards/*/*/*")), "nothing was written to a missing drive"
            there.rename(path)
    files_after = [sorted(file.name for file in path.glob("shards/*/*/*")) for path in gone]
    assert all(set(before) <= set(after) for before, after in zip(files_before, files_after, strict=True))
    node.read_all()
    node.repair("--quick")
    assert node.verify("--read") == 0


@NEEDS_MOUNTS
def test_a_full_and_a_read_only_drive(tmp_path: Path) -> None:
    directory = tmp_path / "node"
    with ExitStack() as drives:
        for number in (5, 6):
            drives.enter_context(small_drive(directory / f"d{number}", mib=256))
        with damaged_node(directory) as node:
            node.fill()
            with node.read_throughout():
                _fill_the_drive(node)
                _make_read_only(node)
            assert node.verify("--read") == 0


def _fill_the_drive(node: DamagedNode) -> None:
    """A full drive keeps what it has and takes nothing; what it lost comes back when there is room."""
    full = node.store(6)
    lost = node.shards(6)[:4]
    with node.unrepaired():
        ballast = full / "ballast"
        with open(ballast, "wb") as file:
            try:
                while True:
                    file.write(bytes(MIB))
                    file.flush()
            except OSError:
                pass
        for number in range(4):
            node.put(f"while-full-{number}", random.Random(number).randbytes(MIB + number))
        delete(lost)
        assert node.verify() == 1
    done = node.command("repair", "run", "--wait")
    assert done.returncode == 1, "there is no room for what is missing"
    assert not [file for file in lost if file.exists()]
    ballast.unlink()
    node.repair()


def _make_read_only(node: DamagedNode) -> None:
    path = node.store(5)
    subprocess.run(["mount", "-o", "remount,ro", str(path)], check=True)
    try:
        for number in range(4):
            node.put(f"while-read-only-{number}", random.Random(-number).randbytes(MIB + number))
        with node.unrepaired():
            flip_bits(node.shards(1)[:6])
            assert node.verify() == 1
        assert node.command("repair", "run", "--wait").returncode == 1, "a read-only drive is a lost store"
        report = node.verified()
        assert [lost["reason"] for lost in report["lost_stores"]] == ["read_only"]
        assert report["findings"] == [], "what a read-only drive holds is as good as before"
    finally:
        subprocess.run(["mount", "-o", "remount,rw", str(path)], check=True)


def test_a_blob_whose_shard_a_full_drive_refused_is_complete_when_acknowledged(tmp_path: Path) -> None:
    """For those who may not mount: the system says that the drive is full, once, in the middle of a write."""
    with damaged_node(tmp_path / "node", options={"ANVIL_FAILPOINTS": "shards.appended=error:28@3"}) as node:
        with node.unrepaired():
            for number in range(4):
                node.put(f"key-{number}", random.Random(number).randbytes(MIB + number))
            node.read_all()
            assert node.verify("--read") == 0
