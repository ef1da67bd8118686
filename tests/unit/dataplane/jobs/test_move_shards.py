"""Which shards must leave their stores, and when a store is done with."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from uuid import UUID

import pytest
from prometheus_client import REGISTRY

from dataplane.contracts.storage import (
    BlobRecord,
    ErasureProfile,
    RepairReason,
    StoreCondition,
    StoreRecord,
    StoreState,
)
from dataplane.jobs.redundancy.move_shards import SETTLE_SECONDS, EvacuationJob
from dataplane.jobs.scans import risk_order
from dataplane.jobs.scans.pass_names import MOVES
from dataplane.jobs.scans.passes import PassRunner
from dataplane.metadata.redundancy.store_blobs import BlobPage, BlobSelection
from dataplane.tasks.leased import LeaseManager
from tests.support.doubles.memory_tasks import ManualClock, MemoryPassRows


@dataclass
class World:
    """Blobs, stores and a queue in memory; `rows` for the job."""

    blobs: list[BlobRecord] = field(default_factory=list)
    conditions: dict[int, StoreCondition] = field(default_factory=dict)
    broken: set[int] = field(default_factory=set)
    reports: list[tuple[UUID, int, RepairReason]] = field(default_factory=list)
    emptied: list[int] = field(default_factory=list)
    waiting: int = 0
    clock: ManualClock = field(default_factory=ManualClock)

    async def blobs_on(self, selection: BlobSelection, after: UUID | None, limit: int) -> BlobPage:
        page = sorted((b for b in self.blobs if after is None or b.id > after), key=lambda b: b.id)[:limit]
        found = [
            b
            for b in page
            if set(b.stores) & set(selection.stores) and selection.spare in (None, selection.spare_of(b))
        ]
        return BlobPage(found, page[-1].id if len(page) == limit else None)

    async def waiting_repairs(self, limit: int, max_spare: int | None = None) -> int:
        return min(self.waiting, limit)

    async def writable(self, needed_bytes: int) -> list[StoreRecord]:
        return [condition.record for number, condition in self.conditions.items() if number not in self.broken]

    def report(self, blob_id: UUID, index: int, reason: RepairReason, *, parity: int = 0) -> None:
        assert parity == 2
        self.reports.append((blob_id, index, reason))

    async def on_empty(self, number: int) -> None:
        self.emptied.append(number)
        self.set(number, StoreState.REMOVED)

    def set(self, number: int, state: StoreState = StoreState.ACTIVE, *, away: bool = False) -> None:
        self.conditions[number] = StoreCondition(self.conditions[number].record, state, away)

    def moved(self) -> None:
        """As the repairs would."""
        for blob_id, index, _ in self.reports:
            place = next(i for i, blob in enumerate(self.blobs) if blob.id == blob_id)
            blob = self.blobs[place]
            free = next(n for n, c in self.conditions.items() if c.accepts_shards and n not in blob.stores)
            stores = list(blob.stores)
            stores[index] = free
            self.blobs[place] = replace(blob, stores=tuple(stores))
        self.reports.clear()


@pytest.fixture
def world() -> World:
    world = World()
    for number in range(1, 8):
        world.conditions[number] = StoreCondition(StoreRecord(number, f"s{number}", "node"))
    for number in range(10):
        stores = tuple((number + i) % 7 + 1 for i in range(6))
        world.blobs.append(BlobRecord(UUID(int=number + 1), 1, ErasureProfile(4, 2), 1 << 20, stores, None))
    return world


@pytest.fixture
def job(world: World) -> EvacuationJob:
    leases = MemoryPassRows()
    passes = PassRunner(leases, LeaseManager(leases, "me", clock=world.clock), clock=world.clock)
    return EvacuationJob(world, world, lambda: world.conditions, world.on_empty, reports=world, passes=passes)


def metric(store: int, state: str) -> float | None:
    return REGISTRY.get_sample_value("anvil_repair_leaving_shards", {"store": str(store), "state": state})


async def test_nothing_moves_while_all_is_well(world: World, job: EvacuationJob) -> None:
    await job.run()
    assert world.reports == []
    assert world.emptied == []


async def test_shards_leave_a_store_that_is_removed(world: World, job: EvacuationJob) -> None:
    world.set(3, StoreState.LEAVING)
    await job.run()
    on_three = {(b.id, b.stores.index(3), RepairReason.MOVED) for b in world.blobs if 3 in b.stores}
    assert set(world.reports) == on_three
    assert metric(3, "all") == len(on_three)
    assert world.emptied == []
    world.moved()
    world.clock.seconds += SETTLE_SECONDS + 100
    await job.run()
    assert world.emptied == [3]
    await job.run()
    assert world.emptied == [3]
    assert metric(3, "all") == 0


async def test_a_store_is_not_done_with_before_all_processes_know(world: World, job: EvacuationJob) -> None:
    world.blobs.clear()
    world.set(3, StoreState.LEAVING)
    await job.run()
    assert world.emptied == []
    world.clock.seconds += SETTLE_SECONDS + 1
    await job.run()
    assert world.emptied == [3]


async def test_shards_without_a_place_are_counted_and_wait_for_a_new_store(world: World, job: EvacuationJob) -> None:
    world.blobs = [replace(blob, stores=(1, 2, 3, 4, 5, 6)) for blob in world.blobs]
    seventh = world.conditions.pop(7)
    world.set(3, StoreState.LEAVING)
    await job.run()
    assert world.reports == []
    assert (metric(3, "all"), metric(3, "stuck")) == (10, 10)
    world.conditions[7] = seventh
    world.clock.seconds += 1000
    await job.run()
    assert len(world.reports) == 10
    assert metric(3, "stuck") == 0


async def test_a_store_that_takes_nothing_or_does_not_work_is_no_place(world: World, job: EvacuationJob) -> None:
    world.blobs = [replace(blob, stores=(1, 2, 3, 4, 5, 6)) for blob in world.blobs]
    world.set(3, StoreState.LEAVING)
    world.broken.add(7)
    await job.run()
    assert world.reports == []
    world.broken.clear()
    world.conditions[7] = StoreCondition(replace(world.conditions[7].record, read_only=True))
    world.clock.seconds += 1000
    await job.run()
    assert world.reports == []


async def test_shards_of_a_store_that_is_away_for_long_are_rebuilt_and_it_is_not_done_with(
    world: World, job: EvacuationJob
) -> None:
    world.set(5, away=True)
    await job.run()
    assert {reason for _, _, reason in world.reports} == {RepairReason.UNREACHABLE}
    world.moved()
    world.clock.seconds += 1000
    await job.run()
    assert world.emptied == []
    world.set(5)
    await job.run()
    assert metric(5, "all") == 0


async def test_another_store_that_leaves_begins_the_pass_anew(world: World, job: EvacuationJob) -> None:
    world.set(3, StoreState.LEAVING)
    await job.run()
    first = len(world.reports)
    world.set(4, StoreState.LEAVING)
    await job.run()
    assert len(world.reports) > 2 * first - 3
    assert {4} <= {b.stores[i] for blob_id, i, _ in world.reports for b in world.blobs if b.id == blob_id}


async def test_pages(world: World, job: EvacuationJob, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(risk_order, "PAGE_SIZE", 3)
    world.set(3, StoreState.LEAVING)
    await job.run()
    assert (
        len(world.reports)
        == len({report[:2] for report in world.reports})
        == sum(3 in blob.stores for blob in world.blobs)
    )


async def test_a_full_queue_is_waited_for_but_not_for_ever(
    world: World, job: EvacuationJob, monkeypatch: pytest.MonkeyPatch
) -> None:
    world.waiting = risk_order.MAX_WAITING_REPAIRS
    monkeypatch.setattr(risk_order, "QUEUE_WAIT_SECONDS", 0.0)
    world.set(3, StoreState.LEAVING)
    await job.run()
    assert world.reports


def test_the_pass_has_a_name_of_its_own(job: EvacuationJob) -> None:
    assert job.periodic_job().name == MOVES


async def test_a_pass_ends_while_clients_keep_writing(
    world: World, job: EvacuationJob, monkeypatch: pytest.MonkeyPatch
) -> None:
    read_page = world.blobs_on

    async def write_and_read_page(selection: BlobSelection, after: UUID | None, limit: int) -> BlobPage:
        if len(world.blobs) < 100:
            world.blobs.append(replace(world.blobs[0], id=UUID(int=len(world.blobs) + 1)))
        return await read_page(selection, after, limit)

    monkeypatch.setattr(world, "blobs_on", write_and_read_page)
    world.set(3, StoreState.LEAVING)
    await job.run()
    assert world.reports
    assert len(world.blobs) < 100, "the pass ended only when the writes did"


async def test_blobs_without_a_spare_shard_are_reported_first(
    world: World, job: EvacuationJob, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(risk_order, "PAGE_SIZE", 3)
    world.conditions[8] = StoreCondition(StoreRecord(8, "s8", "node"))
    world.broken = {1, 7}
    for number in world.broken:
        world.set(number, away=True)
    await job.run()
    lost = {blob.id: len(world.broken.intersection(blob.stores)) for blob in world.blobs}
    assert [lost[blob_id] for blob_id, _, _ in world.reports] == [2] * 12 + [1] * 4
    assert metric(1, "all") == metric(7, "all") == 8
