"""Writing blobs at quorum: what fails early is replaced, what fails late is owed, what cannot be is refused."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Collection
from itertools import combinations

import pytest

from dataplane.contracts.storage import ErasureProfile, StoreRecord
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.object_keys import ObjectCipher
from dataplane.erasure.frames import unpack_header
from dataplane.errors import QuorumNotReached, StorageFull
from dataplane.runtime.batch_memory import BatchMemory, MemoryShares
from dataplane.shards.reading.reader import ShardReader
from dataplane.shards.writing.store_selection import WriteSettings
from dataplane.shards.writing.write_attempt import Frames, WriteAttempt
from dataplane.shards.writing.writer import BlobWriter, ShardWriter, WrittenBlob
from dataplane.transport.base import StoreFull
from tests.support.doubles.memory_transport import MemoryTransport
from tests.support.engine import RING
from tests.support.waiting import until

SEGMENT = 4096
ENVELOPE = Envelope(RING)


def data_of(size: int) -> bytes:
    return random.Random(size).randbytes(size)


def writer_over(transport: MemoryTransport, **settings: object) -> ShardWriter:
    return ShardWriter(transport, ENVELOPE, WriteSettings(segment_bytes=SEGMENT, **settings))  # type: ignore[arg-type]


async def write(writer: ShardWriter, data: bytes, *, size_known: bool = True) -> WrittenBlob:
    blob = writer.begin(len(data) if size_known else None)
    try:
        for start in range(0, len(data), SEGMENT):
            await blob.write(data[start : start + SEGMENT], last=start + SEGMENT >= len(data))
        return await blob.finish()
    except BaseException:
        await blob.discard()
        raise


async def read(transport: MemoryTransport, written: WrittenBlob) -> bytes:
    reader = ShardReader(transport, ENVELOPE)
    return b"".join([bytes(piece) async for piece in reader.read(written.blob, 0, written.blob.size)])


@pytest.mark.parametrize(
    ("stores", "profile"), [(1, "1+0"), (2, "1+1"), (3, "2+1"), (4, "2+2"), (6, "4+2"), (9, "6+3"), (12, "8+4")]
)
@pytest.mark.parametrize("size", [0, 1, SEGMENT, 3 * SEGMENT + 5])
async def test_the_profile_depends_on_the_number_of_stores(stores: int, profile: str, size: int) -> None:
    transport, data = MemoryTransport(stores), data_of(size)
    written = await write(writer_over(transport), data)
    assert (str(written.blob.profile), written.owed, written.blob.size) == (profile, (), size)
    assert len(transport.kept()) == written.blob.profile.shards
    assert len(set(written.blob.stores)) == written.blob.profile.shards
    assert await read(transport, written) == data


async def test_every_shard_header_has_its_blob_index_and_size() -> None:
    transport = MemoryTransport(6)
    written = await write(writer_over(transport), data_of(10_000), size_known=False)
    for number, blob_id, index in transport.kept():
        header = unpack_header(transport.stores[number].shards[blob_id, index])
        assert (header.blob_id, header.index, header.stripes.size) == (written.blob.id, index, 10_000)
        assert written.blob.stores[index] == number


async def test_a_store_that_fails_on_the_first_segment_is_replaced() -> None:
    transport, data = MemoryTransport(8), data_of(3 * SEGMENT)
    for number in (1, 2):
        transport.stores[number].fails_from = 0
    written = await write(writer_over(transport), data)
    assert written.owed == ()
    assert not {1, 2} & set(written.blob.stores)
    assert await read(transport, written) == data


async def test_a_shard_that_fails_after_the_first_segment_is_marked_for_repair() -> None:
    transport, data = MemoryTransport(6), data_of(3 * SEGMENT)
    transport.stores[4].fails_from = 1
    written = await write(writer_over(transport), data)
    assert written.owed == (written.blob.stores.index(4),)
    assert await read(transport, written) == data


async def test_without_quorum_nothing_is_kept() -> None:
    transport = MemoryTransport(6)
    for number in (4, 5):
        transport.stores[number].fails_from = 1
    with pytest.raises(QuorumNotReached, match="broken") as refused:
        await write(writer_over(transport), data_of(3 * SEGMENT))
    assert (refused.value.reached, refused.value.needed) == (4, 5)
    assert transport.kept() == []


async def test_too_few_stores_take_the_next_lower_profile() -> None:
    """Two of six fail on the first segment: the blob is placed anew on the four that live."""
    transport, data = MemoryTransport(6), data_of(2 * SEGMENT)
    for number in (1, 2):
        transport.stores[number].fails_from = 0
    written = await write(writer_over(transport), data)
    assert written.blob.profile == ErasureProfile(2, 2)
    assert await read(transport, written) == data
    assert {blob_id for _, blob_id, _ in transport.kept()} == {written.blob.id}


async def test_all_stores_failing_is_refused() -> None:
    transport = MemoryTransport(3)
    for store in transport.stores.values():
        store.live = False
    with pytest.raises(QuorumNotReached, match="no store of this node is available"):
        await write(writer_over(transport), b"data")


async def test_the_minimum_profile_refuses_weaker_writes() -> None:
    transport = MemoryTransport(3)
    writer = writer_over(transport, floor_profile=ErasureProfile(2, 2))
    with pytest.raises(QuorumNotReached, match=r"MIN_PROFILE is 2\+2 and only 3 of the stores work"):
        await write(writer, b"data")


async def test_full_stores_take_no_shard() -> None:
    transport, data = MemoryTransport(6), data_of(SEGMENT)
    for number in (1, 2):
        transport.stores[number].free_bytes = 0
    written = await write(writer_over(transport), data)
    assert written.blob.profile == ErasureProfile(2, 2)
    assert await read(transport, written) == data


@pytest.mark.parametrize("fills_at", [None, 0, 1], ids=["known", "at once", "midway"])
@pytest.mark.parametrize(
    ("stores", "nodes", "full", "profile"),
    [
        (2, None, (1,), None),
        (3, None, (1, 2), None),
        (4, None, (1,), None),
        (4, 4, (1,), None),
        (5, None, (1,), "2+2"),
        (6, None, (1,), "2+2"),
        (6, None, (1, 2, 3), None),
        (9, None, (1,), "5+3"),
        (12, 12, (1,), "7+4"),
        (12, 3, (1,), "7+4"),
        (8, 2, (1,), "3+4"),
        (8, 2, (1, 3, 5), None),
    ],
)
async def test_a_lack_of_space_never_lowers_the_parity(
    stores: int, nodes: int | None, full: tuple[int, ...], profile: str | None, fills_at: int | None
) -> None:
    transport, data = MemoryTransport(stores, nodes=nodes), data_of(3 * SEGMENT)
    for number in full:
        if fills_at is None:
            transport.stores[number].free_bytes = 0
        else:
            transport.stores[number].fails_from, transport.stores[number].failure = fills_at, StoreFull("full")
    if profile is None:
        with pytest.raises(StorageFull):
            await write(writer_over(transport), data)
        assert transport.kept() == []
        return
    written = await write(writer_over(transport), data)
    assert (str(written.blob.profile), written.owed) == (profile, ())
    assert [blob_id for _, blob_id, _ in transport.kept()] == [written.blob.id] * written.blob.profile.shards
    assert await read(transport, written) == data


async def test_compaction_keeps_the_parity_at_any_cost() -> None:
    transport = MemoryTransport(4)
    transport.stores[1].free_bytes = 0
    written = await write(writer_over(transport, keep_headroom=False), b"data")
    assert written.blob.profile == ErasureProfile(1, 2)


@pytest.mark.parametrize(("stores", "nodes", "left"), [(2, None, [1]), (6, None, [1]), (2, 2, [1]), (4, 2, [1, 3])])
async def test_a_region_with_redundancy_writes_without_it_only_if_told_to(
    stores: int, nodes: int | None, left: list[int]
) -> None:
    transport = MemoryTransport(stores, nodes=nodes)
    for number, store in transport.stores.items():
        store.live = number in left
    with pytest.raises(QuorumNotReached, match=r"would have no redundancy, because only 1 of .*MIN_PROFILE=1\+0"):
        await write(writer_over(transport), b"data")
    await write(writer_over(transport, floor_profile=ErasureProfile(1, 0)), b"data")
    await write(writer_over(transport, wanted_profile=ErasureProfile(1, 0)), b"data")


async def test_stores_that_time_out_during_their_selection_are_not_reported_as_full() -> None:
    class TimingOut(MemoryTransport):
        async def writable(
            self, needed_bytes: int, *, fresh: bool = False, keep_headroom: bool = False
        ) -> list[StoreRecord]:
            found = await super().writable(needed_bytes, fresh=fresh)
            self.stores[1].live = False
            return found

    with pytest.raises(QuorumNotReached, match="stopped responding"):
        await write(writer_over(TimingOut(2)), data_of(SEGMENT))


async def test_stores_that_fill_up_during_a_write_raise_storage_full() -> None:
    transport = MemoryTransport(6)
    for store in transport.stores.values():
        store.fails_from, store.failure = 1, StoreFull("full")
    with pytest.raises(StorageFull):
        await write(writer_over(transport), data_of(3 * SEGMENT))
    assert transport.kept() == []


async def test_larger_shards_of_a_lower_profile_need_more_room() -> None:
    """4+2 does not fit on all six, and those of 3+2 or 2+2 do not fit on the rest: refused, not squeezed in."""
    transport = MemoryTransport(6)
    for store in transport.stores.values():
        store.free_bytes = 1300
    transport.stores[6].free_bytes = 0
    with pytest.raises(StorageFull):
        await write(writer_over(transport), data_of(SEGMENT))


async def test_a_wanted_profile_is_used_while_it_fits() -> None:
    transport = MemoryTransport(6)
    writer = writer_over(transport, wanted_profile=ErasureProfile(1, 5))
    assert (await write(writer, data_of(SEGMENT))).blob.profile == ErasureProfile(1, 5)
    # Whole copies fit on five stores only. Fragments fit on all, but would survive less.
    transport.stores[6].free_bytes = 3000
    with pytest.raises(StorageFull):
        await write(writer, data_of(SEGMENT))
    unspared = writer_over(transport, wanted_profile=ErasureProfile(1, 0))
    assert (await write(unspared, data_of(SEGMENT))).blob.profile == ErasureProfile(1, 0)


MACHINES = [(1, 4, 7, 10), (2, 5, 8, 11), (3, 6, 9, 12)]
"""The store numbers of `MemoryTransport(12, nodes=3)`."""


async def read_after_losing(transport: MemoryTransport, written: WrittenBlob, lost: Collection[int]) -> bytes:
    remaining = MemoryTransport(0)
    remaining.stores = {number: store for number, store in transport.stores.items() if number not in lost}
    return await read(remaining, written)


async def test_three_machines_of_four_drives_survive_any_four_drives() -> None:
    transport, data = MemoryTransport(12, nodes=3), data_of(SEGMENT)
    written = await write(writer_over(transport), data)
    assert written.blob.profile == ErasureProfile(8, 4)
    for lost in combinations(transport.stores, 4):
        assert await read_after_losing(transport, written, lost) == data


@pytest.mark.parametrize("step", [0, 1, 2], ids=["first batch", "second batch", "third batch"])
@pytest.mark.parametrize(("failing", "profile"), [((1,), "7+4"), (MACHINES[0], "4+4")], ids=["drive", "machine"])
async def test_a_wide_write_outlives_a_failure_and_then_survives_any_machine(
    step: int, failing: tuple[int, ...], profile: str
) -> None:
    transport, data = MemoryTransport(12, nodes=3), data_of(5 * SEGMENT + 1)
    for number in failing:
        transport.stores[number].fails_from = step
    written = await write(writer_over(transport), data, size_known=False)
    assert (str(written.blob.profile), written.owed) == (profile, ())
    assert {blob_id for _, blob_id, _ in transport.kept()} == {written.blob.id}
    for machine in MACHINES:
        assert await read_after_losing(transport, written, machine) == data


async def test_a_blob_that_is_written_again_opens_with_its_object_key() -> None:
    transport, data, key = MemoryTransport(12, nodes=3), data_of(SEGMENT), ObjectCipher(bytes(32))
    transport.stores[1].fails_from = 1
    blob = writer_over(transport).begin(key=key)
    for number in range(9):
        await blob.write(data, last=number == 8)
    written = await blob.finish()
    assert written.blob.profile == ErasureProfile(7, 4)
    assert key.transform(written.blob.id)(await read(transport, written)) == 9 * data


async def test_a_wide_write_leaves_out_a_hanging_drive() -> None:
    transport, data = MemoryTransport(12, nodes=3), data_of(3 * SEGMENT)
    transport.stores[1].stalled = asyncio.Event()
    written = await write(writer_over(transport, straggler_grace_seconds=0.01), data)
    assert (written.blob.profile, written.owed) == (ErasureProfile(7, 4), ())
    assert await read_after_losing(transport, written, (1, *MACHINES[1])) == data


async def test_a_wide_write_that_loses_more_than_its_parity_keeps_nothing() -> None:
    transport = MemoryTransport(12, nodes=3)
    for number in range(1, 6):
        transport.stores[number].fails_from = 1
    with pytest.raises(QuorumNotReached):
        await write(writer_over(transport), data_of(3 * SEGMENT))
    assert transport.kept() == []


async def test_a_straggler_on_the_last_segment_is_marked_for_repair_and_still_finishes() -> None:
    transport, data = MemoryTransport(6), data_of(SEGMENT // 2)
    writer = writer_over(transport, straggler_grace_seconds=0.01)
    slow = transport.stores[3]
    slow.stalled = asyncio.Event()
    written = await write(writer, data)
    assert written.owed == (written.blob.stores.index(3),)
    assert len(transport.kept()) == 5
    assert await asyncio.wait_for(read_without(transport, written, 3), 60) == data
    slow.stalled.set()
    await writer.close()
    assert len(transport.kept()) == 6


async def read_without(transport: MemoryTransport, written: WrittenBlob, number: int) -> bytes:
    transport.stores[number].live = False
    transport.stores[number].stalled, stalled = None, transport.stores[number].stalled
    try:
        return await read(transport, written)
    finally:
        transport.stores[number].live, transport.stores[number].stalled = True, stalled


async def test_a_straggler_before_the_last_segment_is_abandoned() -> None:
    transport, data = MemoryTransport(6), data_of(3 * SEGMENT)
    writer = writer_over(transport, straggler_grace_seconds=0.01)
    transport.stores[3].stalled = asyncio.Event()
    written = await asyncio.wait_for(write(writer, data), 60)
    assert written.owed == (written.blob.stores.index(3),)
    transport.stores[3].stalled.set()
    await writer.close()
    assert 3 not in {number for number, _, _ in transport.kept()}


async def test_without_quorum_stragglers_are_waited_for() -> None:
    transport = MemoryTransport(6)
    writer = writer_over(transport, straggler_grace_seconds=0.01)
    stalled = asyncio.Event()
    for number in (3, 4):
        transport.stores[number].stalled = stalled
    task = asyncio.create_task(write(writer, data_of(SEGMENT)))
    done, _ = await asyncio.wait([task], timeout=0.1)
    assert not done
    stalled.set()
    assert (await task).owed == ()


async def test_discarding_a_finished_blob_removes_its_shards() -> None:
    transport = MemoryTransport(6)
    blob = writer_over(transport).begin(10)
    await blob.write(b"0123456789", last=True)
    await blob.finish()
    assert len(transport.kept()) == 6
    await blob.discard()
    assert transport.kept() == []


@pytest.mark.parametrize(("batch_mib", "fitting"), [(1, 2), (16, 5)])
async def test_segments_in_flight_are_bounded(batch_mib: int, fitting: int) -> None:
    transport = MemoryTransport(6)
    writer = ShardWriter(transport, ENVELOPE, WriteSettings(memory=MemoryShares(1 << 20)), BatchMemory(batch_mib << 20))
    stalled = asyncio.Event()
    for store in transport.stores.values():
        store.stalled = stalled
    blobs = [writer.begin(1 << 20) for _ in range(fitting + 1)]
    tasks = [asyncio.create_task(blob.write(bytes(1 << 20), last=True)) for blob in blobs]
    await until(lambda: writer.memory.waiting, "a segment waits for memory")
    assert [task.done() for task in tasks] == [True] * fitting + [False]
    small = writer.begin(10)
    await small.write(b"0123456789", last=True)  # It does not wait behind the large one.
    stalled.set()
    await asyncio.wait(tasks)
    for blob in [*blobs, small]:
        assert (await blob.finish()).owed == ()


async def test_segments_of_the_wrong_size_or_order_are_refused() -> None:
    blob = writer_over(MemoryTransport(1)).begin(None)
    with pytest.raises(ValueError, match="only the last"):
        await blob.write(b"short", last=False)
    with pytest.raises(ValueError, match="cannot follow"):
        await blob.write(b"", last=True)
    with pytest.raises(ValueError, match="cannot follow"):
        await blob.write(bytes(SEGMENT + 1), last=True)
    await blob.write(bytes(SEGMENT), last=False)
    with pytest.raises(ValueError, match="has not been written"):
        await blob.finish()
    await blob.write(b"end", last=True)
    with pytest.raises(ValueError, match="cannot follow"):
        await blob.write(b"more", last=True)
    assert (await blob.finish()).blob.size == SEGMENT + 3


async def test_plain_blobs_have_no_key() -> None:
    transport, data = MemoryTransport(6), data_of(2 * SEGMENT + 1)
    writer = ShardWriter(transport, None, WriteSettings(segment_bytes=SEGMENT))
    written = await write(writer, data)
    assert written.blob.encryption is None
    assert await read(transport, written) == data


async def test_the_minimum_profile_counts_nodes_in_a_cluster_and_stores_on_a_single_node() -> None:
    floor, cluster = ErasureProfile(1, 1), MemoryTransport(12, nodes=3)
    remote = [store for store in cluster.stores.values() if store.record.node_id != "node-0"]
    for store in remote:
        store.free_bytes = 0
    with pytest.raises(StorageFull):
        await write(writer_over(cluster, floor_profile=floor), b"data")
    for store in remote:
        store.live = False
    with pytest.raises(QuorumNotReached, match=r"MIN_PROFILE is 1\+1 and only 1 of the nodes"):
        await write(writer_over(cluster, floor_profile=floor), b"data")
    await write(writer_over(cluster, floor_profile=ErasureProfile(1, 0)), b"data")
    await write(writer_over(MemoryTransport(4), floor_profile=floor), b"data")


@pytest.fixture
def batches(monkeypatch: pytest.MonkeyPatch) -> list[int]:
    """The number of segments in each batch that is sent. No batch is ever overdue."""
    sizes: list[int] = []
    send = WriteAttempt.send

    async def counted(attempt: WriteAttempt, frames: Frames, count: int, *, final_size: int | None) -> None:
        sizes.append(count)
        await send(attempt, frames, count, final_size=final_size)

    monkeypatch.setattr(WriteAttempt, "send", counted)
    monkeypatch.setattr("dataplane.shards.writing.writer.BATCH_SECONDS", 1000)
    return sizes


async def begin_batch(writer: ShardWriter) -> BlobWriter:
    """Return a blob that has sent its first segment and been given the second."""
    blob = writer.begin()
    await blob.write(bytes(SEGMENT), last=False)
    await blob.wait_for_send()
    await blob.write(bytes(SEGMENT), last=False)
    return blob


async def test_short_memory_goes_to_full_batches_and_the_others_continue_without(batches: list[int]) -> None:
    transport, memory = MemoryTransport(6, nodes=6), BatchMemory(200 * SEGMENT)
    writer = ShardWriter(transport, ENVELOPE, WriteSettings(segment_bytes=SEGMENT), memory)
    blobs = [await begin_batch(writer) for _ in range(30)]
    for blob in blobs:
        await blob.wait_for_send()
    assert memory.used_bytes <= 150 * SEGMENT
    batches.clear()
    for blob, more in [(blobs[n], 7) for n in (*range(18, 30), *range(7))] + [(blob, 3) for blob in blobs[7:18]]:
        for index in range(more):
            await blob.write(bytes(SEGMENT), last=index == more - 1)
        assert await read(transport, await blob.finish()) == bytes((2 + more) * SEGMENT)
    assert batches == [1] * 7 * 12 + [8] * 7 + [4] * 11
    assert not writer.is_writing


@pytest.mark.usefixtures("batches")
async def test_a_discarded_upload_frees_its_batch() -> None:
    writer = writer_over(MemoryTransport(6))
    blob = await begin_batch(writer)
    assert writer.is_writing
    await blob.discard()
    assert not writer.is_writing


@pytest.mark.parametrize("stores_fail", [False, True])
async def test_a_stalled_upload_sends_its_batch_and_frees_the_memory(stores_fail: bool) -> None:
    transport = MemoryTransport(6)
    writer = writer_over(transport)
    blob = await begin_batch(writer)
    for store in transport.stores.values():
        store.live = not stores_fail
    await until(lambda: not writer.is_writing, "the memory is free")
    if stores_fail:
        with pytest.raises(QuorumNotReached):
            await blob.write(b"end", last=True)
    else:
        await blob.write(b"end", last=True)
        assert await read(transport, await blob.finish()) == bytes(2 * SEGMENT) + b"end"


@pytest.mark.parametrize("segments", range(2, 12))
@pytest.mark.parametrize("extra_bytes", [0, 1])
async def test_a_blob_may_end_anywhere_in_a_batch(segments: int, extra_bytes: int) -> None:
    transport, data = MemoryTransport(6), data_of(segments * SEGMENT + extra_bytes)
    writer = writer_over(transport)
    assert await read(transport, await write(writer, data, size_known=False)) == data
    assert writer.batch_memory.used_bytes == 0
