"""The local transport: failures per shard, one lane per drive, drives that hang or vanish."""

from __future__ import annotations

import asyncio
import os
import threading
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from uuid import UUID

import pytest

from dataplane.contracts.storage import StoreCondition, StoreRecord, StoreState
from dataplane.erasure.stripes import SHARD_HEADER_BYTES
from dataplane.shards.blob_ids import new_blob_id
from dataplane.shards.native_publish import WholeShard, native_publish
from dataplane.shards.store import files
from dataplane.transport.base import ShardFailure, StoreFailed, StoreSpace
from dataplane.transport.drive_executor import DriveExecutor
from dataplane.transport.local import PARALLEL_WRITE_BYTES, LocalLimits, LocalTransport
from tests.support.doubles.memory_tasks import ManualClock
from tests.support.engine import Stores, make_stores
from tests.support.waiting import until

HEADER = b"h" * SHARD_HEADER_BYTES


@pytest.fixture
def stores(tmp_path: Path) -> Iterator[Stores]:
    made = make_stores(tmp_path, 3)
    yield made
    made.transport.close()


@pytest.fixture
def without_native(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(files, "native_publish", lambda: None)


async def write(transport: LocalTransport, blob_id: UUID, placed: dict[int, int]) -> dict[int, ShardFailure]:
    failures: dict[int, ShardFailure] = {}
    for group in transport.write_groups(blob_id, placed, 100):
        frames = {index: [b"frame ", str(index).encode()] for index in group.indexes}
        failures.update(await group.append(frames, dict.fromkeys(group.indexes, HEADER)))
    return failures


async def read(transport: LocalTransport, blob_id: UUID, placed: dict[int, int]) -> dict[int, object]:
    found: dict[int, object] = {}
    for group in transport.read_groups(blob_id, placed):
        found.update(await group.read(list(group.indexes), [(SHARD_HEADER_BYTES, 7)]))
        group.close()
    return found


async def test_shards_of_one_drive_are_one_group_unless_they_are_small_and_it_is_idle(stores: Stores) -> None:
    blob_id, placed = new_blob_id(), {0: 1, 1: 2, 2: 3}
    assert len(stores.transport.write_groups(blob_id, placed, 100)) == 3
    assert len(stores.transport.write_groups(blob_id, placed, PARALLEL_WRITE_BYTES + 1)) == 1
    go_on = threading.Event()
    at_work = asyncio.create_task(stores.transport._executors[1].write(go_on.wait))
    await until(lambda: stores.transport._executors[1].busy)
    assert len(stores.transport.write_groups(blob_id, placed, 100)) == 1
    go_on.set()
    await at_work
    assert await write(stores.transport, blob_id, placed) == {}
    assert await read(stores.transport, blob_id, placed) == {i: [f"frame {i}".encode()] for i in range(3)}


@pytest.mark.usefixtures("without_native")
async def test_large_shards_are_synced_side_by_side_on_an_idle_drive_and_in_turn_on_a_busy_one(
    stores: Stores, monkeypatch: pytest.MonkeyPatch
) -> None:
    threads: set[int] = set()
    together, real = threading.Barrier(3, timeout=10), os.fdatasync

    def sync(descriptor: int) -> None:
        threads.add(threading.get_ident())
        if not go_on.is_set():
            together.wait()
        real(descriptor)

    async def write_large() -> None:
        threads.clear()
        (group,) = stores.transport.write_groups(new_blob_id(), {0: 1, 1: 2, 2: 3}, PARALLEL_WRITE_BYTES + 1)
        assert await group.append({i: [b"frame"] for i in range(3)}, dict.fromkeys(range(3), HEADER)) == {}

    go_on, free = threading.Event(), threading.Event()
    monkeypatch.setattr(os, "fdatasync", sync)
    await write_large()
    assert len(threads) == 3
    go_on.set()
    at_work = asyncio.create_task(stores.transport._executors[1].write(free.wait))
    await until(lambda: stores.transport._executors[1].busy)
    await write_large()
    assert len(threads) == 1
    free.set()
    await at_work


async def test_a_failing_store_does_not_hide_the_others(stores: Stores) -> None:
    stores.paths[1].rename(stores.paths[1].with_name("away"))
    blob_id, placed = new_blob_id(), {0: 1, 1: 2, 2: 3}
    failures = await write(stores.transport, blob_id, placed)
    assert list(failures) == [1]
    assert isinstance(failures[1], StoreFailed)
    found = await read(stores.transport, blob_id, placed)
    assert isinstance(found[1], StoreFailed), "the store is away: nothing is known of the shard"
    assert (found[0], found[2]) == ([b"frame 0"], [b"frame 2"])


async def test_read_only_and_leaving_stores_are_not_writable(stores: Stores) -> None:
    first, second, third = stores.records
    conditions = {
        1: StoreCondition(replace(first, read_only=True)),
        2: StoreCondition(second, StoreState.LEAVING),
        3: StoreCondition(third),
    }
    stores.transport.apply_store_states(conditions)
    assert [record.number for record in await stores.transport.writable(0)] == [3]
    stores.transport.apply_store_states({number: StoreCondition(stores.records[number - 1]) for number in (1, 2, 3)})
    assert len(await stores.transport.writable(0)) == 3


async def test_deletion_skips_removed_stores(stores: Stores) -> None:
    blob_id, placed = new_blob_id(), {0: 1, 1: 2, 2: 99}
    assert await write(stores.transport, blob_id, {0: 1, 1: 2}) == {}
    stores.paths[1].rename(stores.paths[1].with_name("away"))
    assert (await stores.transport.delete(blob_id, placed)).keys() == {1, 2}
    gone = StoreCondition(stores.records[1], StoreState.REMOVED)
    unknown = StoreCondition(replace(stores.records[1], number=99), StoreState.REMOVED)
    stores.transport.apply_store_states({2: gone, 99: unknown})
    assert await stores.transport.delete(blob_id, placed) == {}


async def test_a_shard_of_an_unknown_store_has_no_group(stores: Stores) -> None:
    assert [g.indexes for g in stores.transport.read_groups(new_blob_id(), {0: 1, 1: 99})] == [(0,)]


async def test_discarding_removes_the_group(stores: Stores) -> None:
    (group,) = stores.transport.write_groups(new_blob_id(), {0: 1, 1: 2}, PARALLEL_WRITE_BYTES + 1)
    await group.append({0: [b"a"], 1: [b"b"]}, {0: HEADER, 1: HEADER})
    assert len(stores.shard_files()) == 2
    await group.discard()
    assert await group.append({0: [b"late"]}, {0: HEADER}) == {}
    stores.transport.close()
    assert stores.shard_files() == stores.temporary_files() == []


async def test_delete_returns_the_shards_that_it_could_not_remove(stores: Stores) -> None:
    blob_id, placed = new_blob_id(), {0: 1, 1: 2, 2: 3}
    await write(stores.transport, blob_id, placed)
    stores.paths[0].rename(stores.paths[0].with_name("away"))
    failures = await stores.transport.delete(blob_id, {**placed, 3: 42})
    assert sorted(failures) == [0, 3]
    assert "not known" in str(failures[3])
    assert len(stores.shard_files()) == 0
    assert await stores.transport.delete(blob_id, {1: 2, 2: 3}) == {}


async def test_writable_stores_are_reachable_and_have_free_space(stores: Stores) -> None:
    assert [store.number for store in await stores.transport.writable(100)] == [1, 2, 3]
    assert await stores.transport.writable(1 << 62) == []
    (stores.paths[2] / "store.json").unlink()
    assert [store.number for store in await stores.transport.writable(100)] == [1, 2]
    spaces = await stores.transport.spaces()
    assert isinstance(spaces[1], StoreSpace)
    assert isinstance(spaces[3], StoreFailed)


async def test_store_probes_are_cached_until_they_expire_or_a_write_fails(tmp_path: Path) -> None:
    made = make_stores(tmp_path, 2)
    made.transport.close()
    clock = ManualClock()
    transport = LocalTransport(
        list(zip(made.records, made.directories, strict=True)), limits=LocalLimits(probe_seconds=1.0), clock=clock
    )
    assert len(await transport.writable(0)) == 2
    made.paths[0].rename(tmp_path / "away")
    assert len(await transport.writable(0)) == 2
    clock.seconds += 1.0
    assert len(await transport.writable(0)) == 1
    (tmp_path / "away").rename(made.paths[0])
    assert len(await transport.writable(0)) == 1
    # A failure makes it look again at once.
    made.paths[1].rename(tmp_path / "away")
    assert list(await write(transport, new_blob_id(), {0: 2})) == [0]
    assert [store.number for store in await transport.writable(0)] == [1]
    transport.close()


async def test_read_only_stores_take_no_shard(tmp_path: Path) -> None:
    made = make_stores(tmp_path, 1)
    made.transport.close()
    record = StoreRecord(1, made.records[0].id, "node", read_only=True)
    transport = LocalTransport([(record, made.directories[0])])
    assert await transport.writable(0) == []
    transport.close()


async def test_a_fresh_probe_bypasses_the_cache(tmp_path: Path) -> None:
    stores = make_stores(tmp_path, 3, limits=LocalLimits(probe_seconds=60.0))
    away = stores.paths[1].with_name("away")
    stores.paths[1].rename(away)
    assert [record.number for record in await stores.transport.writable(0)] == [1, 3]
    away.rename(stores.paths[1])
    assert [record.number for record in await stores.transport.writable(0)] == [1, 3], "as known a moment ago"
    assert [record.number for record in await stores.transport.writable(0, fresh=True)] == [1, 2, 3]
    stores.transport.close()


class HangingStore:
    """A store on a drive of its own that does not answer until it is let go, or a test that failed has forgotten it."""

    number = 1

    def __init__(self) -> None:
        self.go_on = threading.Event()

    def device(self) -> int:
        return -1

    def space(self) -> StoreSpace:
        self.go_on.wait(30)
        return StoreSpace(1, 1)

    def together(self) -> None:
        return None

    def create(self, blob_id: UUID, index: int, *_: int, replacing: bool = False, whole: bool = False) -> None:
        self.go_on.wait(30)
        raise StoreFailed("too late")

    open = delete = create


async def test_a_hanging_drive_times_out_without_affecting_others(tmp_path: Path) -> None:
    made = make_stores(tmp_path, 1)
    made.transport.close()
    hanging = HangingStore()
    transport = LocalTransport(
        [(StoreRecord(1, "hanging", "node"), hanging), (StoreRecord(2, "fine", "node"), made.directories[0])],  # type: ignore[list-item]
        limits=LocalLimits(timeout_seconds=1.0),
    )
    blob_id = new_blob_id()
    groups = transport.write_groups(blob_id, {0: 1, 1: 2}, 100)
    assert len(groups) == 2
    failures = await asyncio.gather(
        *(g.append({i: [b"x"] for i in g.indexes}, dict.fromkeys(g.indexes, HEADER)) for g in groups)
    )
    assert [sorted(failure) for failure in failures] == [[0], []]
    assert "did not answer" in str(failures[0][0])
    hanging.go_on.set()
    transport.close()


@pytest.mark.parametrize("native", [True, False])
@pytest.mark.parametrize("blob_is_committed", [True, False])
async def test_a_late_shard_from_a_hanging_drive_is_kept_only_if_its_blob_is_committed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, blob_is_committed: bool, native: bool
) -> None:
    """It may stay, and so may what was repaired under its name meanwhile; of a refused blob nothing stays."""
    made = make_stores(tmp_path, 1)
    made.transport.close()
    transport = LocalTransport(
        [(StoreRecord(1, made.records[0].id, "node"), made.directories[0])], limits=LocalLimits(timeout_seconds=0.2)
    )
    go_on, real, publish = threading.Event(), os.fdatasync, native_publish() if native else None

    def hanging(descriptor: int) -> None:
        assert go_on.wait(10)
        real(descriptor)

    def hanging_publish(shards: tuple[WholeShard, ...]) -> tuple[tuple[int, int], ...] | None:
        assert publish is not None
        assert go_on.wait(10)
        return publish(shards)

    monkeypatch.setattr(files, "native_publish", lambda: publish and hanging_publish)
    blob_id = new_blob_id()
    (group,) = transport.write_groups(blob_id, {0: 1}, 100)
    with monkeypatch.context() as patched:
        patched.setattr(os, "fdatasync", hanging)
        failures = await group.append({0: [b"frame ", b"0"]}, {0: HEADER})
    assert "did not answer" in str(failures[0])
    if blob_is_committed:
        repaired = made.directories[0].create(blob_id, 0, 100, replacing=True)
        repaired.publish(HEADER, [b"frame ", b"0"])
    else:
        await group.discard()
    go_on.set()
    transport.close()  # waits for what was begun
    left = [path for path in made.paths[0].rglob(f"{blob_id}.0*") if path.is_file()]
    if blob_is_committed:
        assert [path.read_bytes() for path in left] == [HEADER + b"frame 0"]
    else:
        assert left == []


async def test_a_drive_executor_has_a_bounded_queue() -> None:
    lane = DriveExecutor(1, read_threads=1, write_threads=1, max_waiting_jobs=2, timeout_seconds=5.0)
    go_on = threading.Event()
    waiting = [asyncio.create_task(lane.read(go_on.wait)) for _ in range(2)]
    await asyncio.sleep(0)
    with pytest.raises(StoreFailed, match="is full"):
        await lane.write(lambda: None)
    go_on.set()
    assert await asyncio.gather(*waiting) == [True, True]
    await lane.write(lambda: None)
    lane.close()


async def test_concurrent_reads_succeed_and_closing_is_idempotent(stores: Stores) -> None:
    blob_id, placed = new_blob_id(), {0: 1, 1: 2}
    await write(stores.transport, blob_id, placed)
    (group,) = stores.transport.read_groups(blob_id, placed)
    answers = await asyncio.gather(*(group.read([0, 1], [(SHARD_HEADER_BYTES, 5)]) for _ in range(10)))
    assert all(answer == {0: [b"frame"], 1: [b"frame"]} for answer in answers)
    group.close()
    group.close()
    late = await group.read([0], [(0, 1)])
    assert isinstance(late[0], StoreFailed)


async def test_a_hanging_drive_holds_up_the_first_caller_only(tmp_path: Path) -> None:
    made = make_stores(tmp_path, 1)
    made.transport.close()
    hanging = HangingStore()
    transport = LocalTransport(
        [(StoreRecord(1, "hanging", "node"), hanging), (StoreRecord(2, "fine", "node"), made.directories[0])],  # type: ignore[list-item]
        limits=LocalLimits(probe_seconds=0.0, probe_wait_seconds=0.2),
    )
    loop = asyncio.get_running_loop()
    waits = []
    for _ in range(5):
        began = loop.time()
        assert [store.number for store in await transport.writable(0)] == [2]
        waits.append(loop.time() - began)
    assert waits[0] >= 0.15
    assert min(waits[1:]) < 0.1
    spaces = await transport.spaces()
    assert "timed out" in str(spaces[1])
    hanging.go_on.set()

    async def both() -> bool:
        return len(await transport.writable(0)) == 2

    await until(both, "the store is back")
    transport.close()


async def test_concurrent_callers_share_one_probe(stores: Stores, monkeypatch: pytest.MonkeyPatch) -> None:
    looks = 0
    space = type(stores.directories[0]).space

    def counted(self: object) -> StoreSpace:
        nonlocal looks
        looks += 1
        return space(self)  # type: ignore[arg-type]

    monkeypatch.setattr(type(stores.directories[0]), "space", counted)
    answers = await asyncio.gather(*(stores.transport.writable(0) for _ in range(20)))
    assert all(len(answer) == 3 for answer in answers)
    assert looks == 3
