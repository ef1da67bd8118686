"""RepairBlob on real store directories: whatever happens to a blob within its profile, all its shards are good then."""

from __future__ import annotations

import asyncio
import itertools
import random
import shutil
from collections.abc import AsyncIterator
from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest
from prometheus_client import REGISTRY

from dataplane.contracts.storage import BlobRecord, ErasureProfile, StoreCondition, StoreState
from dataplane.crypto.envelope import Envelope
from dataplane.jobs.redundancy.repair_blob import RepairHandler, RepairIncomplete
from dataplane.jobs.redundancy.repair_throttle import RepairThrottle
from dataplane.runtime.failpoints import armed, failing
from dataplane.shards.maintenance.inspect import ShardState, inspect_shard
from dataplane.shards.reading.reader import ShardReader
from dataplane.shards.writing.store_selection import WriteSettings
from dataplane.shards.writing.writer import ShardWriter
from tests.support.crashes.damage import DAMAGE, shard_file, swap
from tests.support.doubles.blob_row import Rows
from tests.support.engine import RING, Stores, make_stores

SEGMENT = 8192
DATA = random.Random(3).randbytes(5 * SEGMENT + 123)
RATE = 1 << 40


@dataclass
class Case:
    stores: Stores
    rows: Rows
    first: BlobRecord
    conditions: dict[int, StoreCondition] = field(default_factory=dict)

    @property
    def blob(self) -> BlobRecord:
        assert self.rows.blob is not None
        return self.rows.blob

    def file(self, index: int) -> Path:
        return shard_file(self.stores, self.blob, index)

    def store_of(self, index: int) -> Path:
        return self.stores.paths[self.blob.stores[index] - 1]

    def condition(self, number: int, state: StoreState = StoreState.ACTIVE, *, away: bool = False) -> None:
        self.conditions[number] = StoreCondition(self.stores.records[number - 1], state, away)

    async def repair(self, *named: int, reason: str = "corrupt") -> None:
        for record in self.stores.records:
            self.conditions.setdefault(record.number, StoreCondition(record))
        job = RepairHandler(
            self.rows, self.stores.transport, lambda: self.conditions, RepairThrottle(RATE), bytes_per_second=RATE
        )
        await job.run({"blob_id": str(self.first.id), "shards": {str(index): reason for index in named}})

    async def states(self) -> list[ShardState]:
        blob = self.blob
        return [
            (await inspect_shard(self.stores.transport, blob, index, full=True)).state
            for index in range(blob.profile.shards)
        ]

    async def require_whole(self) -> None:
        assert await self.states() == [ShardState.GOOD] * 6
        assert len(set(self.blob.stores)) == 6
        reader = ShardReader(self.stores.transport, Envelope(RING))
        assert b"".join([bytes(piece) async for piece in reader.read(self.blob, 0, len(DATA))]) == DATA


async def make_case(root: Path, count: int) -> Case:
    stores = make_stores(root, count)
    writer = ShardWriter(
        stores.transport, Envelope(RING), WriteSettings(segment_bytes=SEGMENT, wanted_profile=ErasureProfile(4, 2))
    )
    writing = writer.begin(len(DATA))
    for start in range(0, len(DATA), SEGMENT):
        await writing.write(DATA[start : start + SEGMENT], last=start + SEGMENT >= len(DATA))
    blob = (await writing.finish()).blob
    await writer.close()
    return Case(stores, Rows(blob), blob)


@pytest.fixture
async def six(tmp_path: Path) -> AsyncIterator[Case]:
    case = await make_case(tmp_path, 6)
    yield case
    case.stores.transport.close()


@pytest.fixture
async def eight(tmp_path: Path) -> AsyncIterator[Case]:
    case = await make_case(tmp_path, 8)
    yield case
    case.stores.transport.close()


def metric(name: str, **labels: str) -> float:
    return REGISTRY.get_sample_value(name, labels) or 0.0


async def test_a_good_blob_is_not_touched(six: Case) -> None:
    def files() -> list[tuple[int, int, int]]:
        # Not the time of the last access: repair reads them.
        found = [six.file(index).stat() for index in range(6)]
        return [(each.st_ino, each.st_size, each.st_mtime_ns) for each in found]

    before = files()
    await six.repair(0, 5)
    assert files() == before


async def test_any_two_lost_shards_are_rebuilt(six: Case) -> None:
    for lost in itertools.combinations(range(6), 2):
        for index in lost:
            six.file(index).unlink()
        repaired = metric("anvil_repair_shards_total", outcome="repaired")
        # Only one of them was reported: it looks at the others by itself.
        await six.repair(lost[0], reason="missing")
        await six.require_whole()
        assert metric("anvil_repair_shards_total", outcome="repaired") == repaired + 2


@pytest.mark.parametrize("damage", DAMAGE)
async def test_every_kind_of_damage_is_repaired(six: Case, damage: str) -> None:
    DAMAGE[damage](six.file(1), six.blob)
    DAMAGE[damage](six.file(4), six.blob)
    await six.repair(1, 4)
    await six.require_whole()


async def test_swapped_shard_files_are_repaired(six: Case) -> None:
    swap(six.file(0), six.file(3))
    await six.repair(0, 3)
    await six.require_whole()


async def test_unreported_damage_found_during_a_repair_is_repaired_too(six: Case) -> None:
    """A frame goes bad in a shard that is only looked at briefly: rebuilding another one from it finds out."""
    six.file(5).unlink()
    DAMAGE["last byte"](six.file(0), six.blob)
    await six.repair(5, reason="missing")
    await six.require_whole()


async def test_an_unrecoverable_blob_keeps_its_remaining_shards(six: Case) -> None:
    for index in (0, 1, 2):
        six.file(index).unlink()
    left = sorted(six.stores.shard_files())
    failures = metric("anvil_repair_failures_total", reason="too_few_good")
    with pytest.raises(
        RepairIncomplete, match=r"3 good shards of 4\+2.*shard 0 on store \d is missing: too_few_good"
    ) as raised:
        await six.repair(0, reason="missing")
    assert raised.value.priority is None
    assert sorted(six.stores.shard_files()) == left
    assert metric("anvil_repair_failures_total", reason="too_few_good") == failures + 3


async def test_a_shard_lost_on_a_full_store_is_rebuilt_elsewhere(eight: Case, monkeypatch: pytest.MonkeyPatch) -> None:
    eight.file(2).unlink()
    full = eight.blob.stores[2]
    transport = eight.stores.transport
    writable = transport.writable

    async def but_one(needed_bytes: int, *, fresh: bool = False) -> object:
        return [
            store for store in await writable(needed_bytes, fresh=fresh) if store.number != full or needed_bytes == 0
        ]

    monkeypatch.setattr(transport, "writable", but_one)
    await eight.repair(2, reason="missing")
    assert eight.blob.stores[2] != full
    await eight.require_whole()


async def test_repair_waits_for_a_briefly_unreachable_store(eight: Case) -> None:
    away = eight.store_of(3)
    away.rename(away.with_name("away"))
    with pytest.raises(RepairIncomplete, match=r"shard 3 on store .* is unreachable: waiting"):
        await eight.repair()
    assert eight.blob == eight.first
    assert not away.exists()
    away.with_name("away").rename(away)
    await eight.repair()
    await eight.require_whole()


async def test_shards_are_rebuilt_elsewhere_after_a_long_store_outage(eight: Case) -> None:
    number = eight.blob.stores[3]
    away = eight.store_of(3)
    away.rename(away.with_name("away"))
    eight.condition(number, away=True)
    moved = metric("anvil_repair_shards_total", outcome="moved")
    await eight.repair(3, reason="unreachable")
    assert number not in eight.blob.stores
    assert metric("anvil_repair_shards_total", outcome="moved") == moved + 1
    await eight.require_whole()
    # It comes back: what it has is harmless, and the blob as it is.
    away.with_name("away").rename(away)
    await eight.repair()
    await eight.require_whole()


async def test_intact_shards_move_off_a_leaving_store(eight: Case) -> None:
    number, old = eight.blob.stores[0], eight.file(0)
    eight.condition(number, StoreState.LEAVING)
    await eight.repair(0, reason="moved")
    assert number not in eight.blob.stores
    assert not old.exists()
    await eight.require_whole()


async def test_without_a_spare_store_nothing_moves_and_nothing_is_lost(six: Case) -> None:
    six.condition(six.blob.stores[0], StoreState.LEAVING)
    with pytest.raises(RepairIncomplete, match="no_place"):
        await six.repair(0, reason="moved")
    await six.require_whole()


async def test_a_partial_repair_rebuilds_the_shards_on_reachable_stores(six: Case) -> None:
    away = six.store_of(3)
    away.rename(away.with_name("away"))
    six.file(5).unlink()
    with pytest.raises(RepairIncomplete, match="waiting") as raised:
        await six.repair(5, reason="missing")
    assert raised.value.priority == 1, "shard 5 is back, only one is still lost"
    assert (await six.states()).count(ShardState.GOOD) == 5


async def test_a_replaced_drive_is_refilled(six: Case) -> None:
    path = six.store_of(2)
    kept = (path / "store.json").read_bytes()
    shutil.rmtree(path)
    for place in ("shards", *(f"tmp/{number:02x}" for number in range(64))):
        (path / place).mkdir(parents=True)
    (path / "store.json").write_bytes(kept)
    await six.repair(2, reason="missing")
    await six.require_whole()


async def test_a_blob_deleted_during_repair_is_left_to_the_orphan_sweep(eight: Case) -> None:
    eight.condition(eight.blob.stores[0], StoreState.LEAVING)

    def die() -> None:
        eight.rows.blob = None

    eight.rows.meanwhile = die
    await eight.repair(0, reason="moved")
    assert len(eight.stores.shard_files()) == 7, "the old file stays, the new one is an orphan"
    eight.rows.blob = None
    await eight.repair(0)


async def test_repair_preserves_a_concurrent_move_of_another_shard(eight: Case) -> None:
    eight.condition(eight.blob.stores[0], StoreState.LEAVING)

    def move_another() -> None:
        stores = list(eight.blob.stores)
        free = ({1, 2, 3, 4, 5, 6, 7, 8} - set(stores)).pop()
        file = eight.file(5)
        stores[5] = free
        eight.rows.blob = replace(eight.blob, stores=tuple(stores))
        eight.file(5).parent.mkdir(parents=True, exist_ok=True)
        shutil.move(file, eight.file(5))

    eight.rows.meanwhile = move_another
    await eight.repair(0, reason="moved")
    assert eight.first.stores[0] not in eight.blob.stores
    await eight.require_whole()


async def test_a_rebuilt_shard_that_fails_verification_is_not_counted_as_repaired(six: Case) -> None:
    six.file(0).unlink()

    def damage() -> None:
        DAMAGE["last byte"](six.file(0), six.blob)

    repaired = metric("anvil_repair_shards_total", outcome="repaired")
    with armed("jobs.repair_published", damage), pytest.raises(RepairIncomplete, match="unverified"):
        await six.repair(0, reason="missing")
    assert metric("anvil_repair_shards_total", outcome="repaired") == repaired
    await six.repair(0)
    await six.require_whole()


async def test_a_store_that_fills_up_during_repair_is_reported_as_no_room(six: Case) -> None:
    six.file(0).unlink()
    with armed("shards.synced", failing(28)), pytest.raises(RepairIncomplete, match="no_room"):
        await six.repair(0, reason="missing")
    assert six.stores.temporary_files() == []
    await six.repair(0)
    await six.require_whole()


async def test_two_repairs_of_one_blob_at_once_do_no_harm(eight: Case) -> None:
    eight.file(1).unlink()
    DAMAGE["empty"](eight.file(2), eight.blob)
    eight.condition(eight.blob.stores[0], StoreState.LEAVING)
    await asyncio.gather(*(eight.repair(0, 1, 2) for _ in range(3)))
    await eight.require_whole()


async def test_the_legacy_task_payload_is_accepted(six: Case) -> None:
    six.file(1).unlink()
    job = RepairHandler(six.rows, six.stores.transport, dict, RepairThrottle(RATE), bytes_per_second=RATE)
    await job.run({"blob_id": str(six.first.id), "shards": [1]})
    await six.require_whole()


def test_the_task_timeout_scales_with_the_rate_limit(tmp_path: Path) -> None:
    stores = make_stores(tmp_path, 1)
    try:
        slow = RepairHandler(Rows(None), stores.transport, dict, RepairThrottle(1 << 20), bytes_per_second=1 << 20)
        fast = RepairHandler(Rows(None), stores.transport, dict, RepairThrottle(RATE), bytes_per_second=RATE)
        assert slow.task_kind().longest_seconds > 10 * fast.task_kind().longest_seconds
        assert fast.task_kind().retry.after_failure(10_000, 0.0) == 600
    finally:
        stores.transport.close()
