"""A probe tells why a store does not work, and leaves no trace on one that does."""

from __future__ import annotations

import shutil
from collections.abc import Callable
from pathlib import Path

import pytest

from dataplane.shards.store.identity import prepare_store
from dataplane.shards.store.store_health import FaultReason, StoreProber, probe_store
from tests.support.lost_drives import hanging, make_store
from tests.support.waiting import until


def empty(path: Path) -> None:
    shutil.rmtree(path)
    path.mkdir()


def swap(path: Path) -> None:
    shutil.rmtree(path)
    prepare_store(path)


def make_unreadable(path: Path) -> None:
    (path / "store.json").unlink()
    (path / "store.json").mkdir()


@pytest.mark.parametrize(
    ("harm", "reason"),
    [
        (shutil.rmtree, FaultReason.MISSING),
        (empty, FaultReason.EMPTY),
        (swap, FaultReason.FOREIGN),
        (lambda path: (path / "store.json").write_text("{"), FaultReason.DAMAGED),
        (lambda path: shutil.rmtree(path / "tmp"), FaultReason.DAMAGED),
        (make_unreadable, FaultReason.IO_ERROR),
    ],
)
def test_a_probe_reports_the_reason_for_a_fault(
    tmp_path: Path, harm: Callable[[Path], object], reason: FaultReason
) -> None:
    store = make_store(tmp_path, 1)
    harm(Path(store.path))
    fault = probe_store(store)
    assert fault is not None
    assert fault.reason is reason


def test_a_probe_changes_nothing(tmp_path: Path) -> None:
    store = make_store(tmp_path, 1)
    before = {path: path.stat().st_ctime_ns for path in tmp_path.rglob("*")}
    assert probe_store(store) is None
    assert {path: path.stat().st_ctime_ns for path in tmp_path.rglob("*")} == before


async def test_a_hanging_store_hides_no_other_fault_and_recovers(tmp_path: Path) -> None:
    stores = [make_store(tmp_path, number) for number in (1, 2, 3)]
    prober = StoreProber(stores, timeout_seconds=1.0)
    shutil.rmtree(stores[2].path)
    with hanging(stores[0]):
        faults = await prober.faults()
    assert {number: fault.reason for number, fault in faults.items()} == {1: "hanging", 3: "missing"}

    async def has_recovered() -> bool:
        return 1 not in await prober.faults()

    await until(has_recovered, "the store answers again")
