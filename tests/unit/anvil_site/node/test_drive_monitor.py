"""Drives that go, come back, or are replaced while a node runs."""

from __future__ import annotations

import json
import shutil
import threading
from collections.abc import Mapping, Sequence
from pathlib import Path

import pytest

from anvil_durability.block_devices import IoCounters
from anvil_durability.node_state import drive_replacement
from anvil_durability.storage_layout import StorageLayout
from anvil_site.node.drives.drive_monitor import DriveMonitor
from anvil_site.node.drives.drive_rest import QUIET_SECONDS, DriveRest
from dataplane.contracts.storage import StoreRecord
from dataplane.shards.store import store_health
from dataplane.shards.store.identity import read_identity
from dataplane.shards.store.store_health import StoreFault
from tests.support.doubles.memory_tasks import ManualClock
from tests.support.lost_drives import make_store


class Watched:
    """Two stores, their watch, and what it has reported."""

    def __init__(self, root: Path) -> None:
        self.layout = StorageLayout(root / "root")
        self.layout.node.mkdir(parents=True)
        self.records = [make_store(root, number) for number in (1, 2)]
        self.paths = [Path(record.path) for record in self.records]
        self.reports: list[dict[int, str]] = []
        self.replaced: list[int] = []
        self.to_scan: list[int] = []
        self.backs = 0
        self.database_is_down = False
        self.device_reads = self.device_writes = 0
        self._lock = threading.Lock()
        self.clock = ManualClock()
        rest = DriveRest(lambda _: IoCounters(self.device_reads, 0, 0, self.device_writes), self.clock.monotonic)
        self.watch = DriveMonitor(self.records, self.layout, self, rest=rest)

    def observe_read(self, store: StoreRecord, seconds: float) -> None:
        with self._lock:
            self.device_reads += 1

    async def probed(self) -> None:
        pass

    async def faults_changed(self, faults: Mapping[int, StoreFault]) -> None:
        if self.database_is_down:
            raise ConnectionError("the database is down")
        self.reports.append({number: fault.reason for number, fault in faults.items()})

    async def adopted(self, store: StoreRecord) -> None:
        self.replaced.append(store.number)

    async def returned(self, possibly_empty: Sequence[int]) -> None:
        self.backs += 1
        self.to_scan += possibly_empty


@pytest.fixture
def watched(tmp_path: Path) -> Watched:
    return Watched(tmp_path)


async def test_an_unused_drive_is_left_to_sleep_but_still_watched(
    watched: Watched, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(store_health, "_read_from_device", lambda _: 0.001)

    async def reads_of_a_round() -> int:
        before = watched.device_reads
        await watched.watch.run()
        return watched.device_reads - before

    assert [await reads_of_a_round() for _ in range(2)] == [2, 2]
    watched.clock.seconds += QUIET_SECONDS
    assert [await reads_of_a_round() for _ in range(2)] == [0, 0]
    watched.device_writes += 1
    assert [await reads_of_a_round() for _ in range(2)] == [0, 2]
    watched.clock.seconds += QUIET_SECONDS
    shutil.rmtree(watched.paths[1])
    assert await reads_of_a_round() == 0
    assert watched.reports[-1] == {2: "missing"}


async def test_a_report_that_failed_is_repeated(watched: Watched) -> None:
    shutil.rmtree(watched.paths[1])
    watched.database_is_down = True
    with pytest.raises(ConnectionError):
        await watched.watch.run()
    watched.database_is_down = False
    await watched.watch.run()
    assert watched.reports == [{2: "missing"}]


async def test_a_removed_shards_directory_is_recreated_and_scanned(watched: Watched) -> None:
    shutil.rmtree(watched.paths[1] / "shards")
    await watched.watch.run()
    await watched.watch.run()
    assert watched.reports == [{2: "damaged"}, {}]
    assert watched.to_scan == [2]


async def test_a_returning_store_is_reported_once(watched: Watched) -> None:
    await watched.watch.run()
    assert watched.backs == 1, "whatever waited before this process began may go on"
    await watched.watch.run()
    assert watched.backs == 1
    away = watched.paths[1].with_name("away")
    watched.paths[1].rename(away)
    await watched.watch.run()
    assert watched.backs == 1
    assert not watched.paths[1].exists()
    away.rename(watched.paths[1])
    await watched.watch.run()
    await watched.watch.run()
    assert watched.backs == 2
    assert watched.replaced == []
    assert watched.reports == [{}, {2: "missing"}, {}], "only changes are reported"


async def test_an_empty_drive_at_a_known_mount_point_is_adopted(
    watched: Watched, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(drive_replacement, "_is_mount", lambda path: path == watched.paths[1])
    await watched.watch.run()
    assert json.loads(watched.layout.known_mounts.read_bytes()) == [str(watched.paths[1])]
    for path in watched.paths:
        path.rename(path.with_name(f"old {path.name}"))
        path.mkdir()
    await watched.watch.run()
    assert watched.replaced == watched.to_scan == [2]
    assert watched.backs == 2
    assert read_identity(watched.paths[1]).id == watched.records[1].id
    assert list(watched.paths[0].iterdir()) == [], "an empty directory may be a drive that is not mounted"
    await watched.watch.run()
    assert watched.replaced == [2]
