"""Shards on the stores of other nodes: written and read over real connections, with peers that fail in every way."""

from __future__ import annotations

import asyncio
import random
import time
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from dataplane.contracts.storage import BlobRecord, ErasureProfile, StoreCondition, StoreState
from dataplane.crypto.envelope import Envelope
from dataplane.errors import QuorumNotReached, StorageFull
from dataplane.shards.blob_ids import new_blob_id
from dataplane.shards.reading.hedging import FragmentTimeouts
from dataplane.shards.reading.reader import ReadSettings, ShardReader
from dataplane.shards.writing.store_selection import WriteSettings
from dataplane.shards.writing.writer import BlobWriter, ShardWriter, WrittenBlob
from dataplane.transport.base import ShardMissing, StoreFailed
from tests.support.engine import RING
from tests.support.peers import SECRET, PeerNode, Region, Relay, running_region
from tests.support.waiting import until

MIB = 1 << 20
SETTINGS = WriteSettings(straggler_grace_seconds=0.2)
PATIENT = ReadSettings(patience=FragmentTimeouts(hedge_seconds=0.2, give_up_seconds=20.0))

MakeRegion = Callable[..., AbstractAsyncContextManager[Region]]


@pytest.fixture
def make_region(tmp_path: Path) -> MakeRegion:
    """`make_region(4)`: nodes n1 to n4 with a store each, of the same numbers."""

    @asynccontextmanager
    async def make(count: int, *, answer_seconds: float = 30.0) -> AsyncIterator[Region]:
        nodes = [PeerNode(tmp_path / f"n{number}", f"n{number}", [number]) for number in range(1, count + 1)]
        async with running_region(nodes, answer_seconds=answer_seconds) as region:
            yield region

    return make


def data_of(size: int) -> bytes:
    return random.Random(size).randbytes(size)


def writer_of(region: Region) -> ShardWriter:
    return ShardWriter(region.transport, Envelope(RING), SETTINGS)


async def feed(blob: BlobWriter, data: bytes, start: int = 0) -> None:
    for offset in range(start, len(data), MIB):
        await blob.write(data[offset : offset + MIB], last=offset + MIB >= len(data))


async def put(region: Region, data: bytes) -> WrittenBlob:
    blob = writer_of(region).begin(len(data))
    try:
        await feed(blob, data)
        return await blob.finish()
    except BaseException:
        await blob.discard()
        raise


async def get(region: Region, blob: BlobRecord) -> bytes:
    reader = ShardReader(region.transport, Envelope(RING), PATIENT)
    return b"".join([bytes(piece) async for piece in reader.read(blob, 0, blob.size)])


async def is_clean(region: Region, files: int = 0) -> None:
    await until(lambda: len(region.shard_files()) == files and not region.temporary_files(), "nothing is left over")


async def test_objects_of_every_size_are_spread_over_three_nodes(make_region: MakeRegion) -> None:
    async with make_region(3) as region:
        for size in (0, 1, 1000, MIB - 1, MIB, MIB + 1, 3 * MIB, 3 * MIB + 1):
            written = await put(region, data_of(size))
            assert (written.blob.profile, written.owed) == (ErasureProfile(2, 1), ())
            assert await get(region, written.blob) == data_of(size)
        await is_clean(region, files=8 * 3)
        assert all(len(node.shard_files()) == 8 for node in region.nodes.values())


async def test_a_small_object_costs_one_request_for_each_peer(make_region: MakeRegion) -> None:
    async with make_region(3) as region:
        await put(region, data_of(1000))
        assert [node.requests for node in region.nodes.values()] == [[], ["/shards/write"], ["/shards/write"]]


async def test_a_removed_node_is_refused_on_its_open_connections(make_region: MakeRegion) -> None:
    async with make_region(3) as region:
        await put(region, data_of(1000))
        for node in region.nodes.values():
            node.removed.add("n1")
        with pytest.raises(QuorumNotReached):
            await put(region, data_of(1000))
        await is_clean(region, files=3)


async def test_peers_that_die_before_a_write_are_replaced(make_region: MakeRegion) -> None:
    async with make_region(5) as region:
        await region.nodes["n4"].kill()
        for size in (1000, 2 * MIB + 1, 3 * MIB):
            written = await put(region, data_of(size))
            assert written.blob.profile == ErasureProfile(2, 2)
            assert 4 not in written.blob.stores
            assert await get(region, written.blob) == data_of(size)
        await is_clean(region, files=3 * 4)


async def test_a_write_survives_one_dead_peer_but_not_two(make_region: MakeRegion) -> None:
    data = data_of(4 * MIB)
    async with make_region(4) as region:
        blob = writer_of(region).begin(len(data))
        await blob.write(data[:MIB], last=False)
        await blob.write(data[MIB : 2 * MIB], last=False)
        await region.nodes["n2"].kill()
        await feed(blob, data, 2 * MIB)
        written = await blob.finish()
        assert [written.blob.stores[index] for index in written.owed] == [2]
        assert await get(region, written.blob) == data

        await region.nodes["n2"].start()
        region.without("n2")
        region.know_all()
        blob = writer_of(region).begin(len(data))
        await blob.write(data[:MIB], last=False)
        await blob.write(data[MIB : 2 * MIB], last=False)
        await region.nodes["n3"].kill()
        await region.nodes["n4"].kill()
        with pytest.raises(QuorumNotReached):
            await feed(blob, data, 2 * MIB)
            await blob.finish()
        await blob.discard()
        await is_clean(region, files=3)


async def test_two_of_four_nodes_may_be_lost_after_a_write(make_region: MakeRegion) -> None:
    data = data_of(2 * MIB + 1)
    async with make_region(4) as region:
        written = await put(region, data)
        await region.nodes["n2"].kill()
        await region.nodes["n4"].kill()
        assert await get(region, written.blob) == data
        region.without("n2", "n4")
        assert await get(region, written.blob) == data


async def test_an_unresponsive_peer_blocks_neither_writes_nor_reads(make_region: MakeRegion) -> None:
    data = data_of(2 * MIB)
    async with make_region(4) as region:
        before = await put(region, data)
        region.nodes["n3"].speaks.clear()
        async with asyncio.timeout(15):
            written = await put(region, data)
            assert [written.blob.stores[index] for index in written.owed] == [3]
            assert await get(region, written.blob) == data
            assert await get(region, before.blob) == data


async def test_reads_avoid_a_slow_peer(make_region: MakeRegion) -> None:
    async with make_region(4) as region:
        written, slow = await put(region, data_of(1000)), region.nodes["n3"]
        slow.answer_seconds = 0.4
        took_seconds: list[float] = []
        for _ in range(30):
            slow.requests.clear()
            began = time.monotonic()
            assert await get(region, written.blob) == data_of(1000)
            took_seconds.append(time.monotonic() - began)
        assert not slow.requests
        assert max(took_seconds) < 0.4, "nobody has waited for its answer"


async def test_a_slow_drive_of_a_peer_is_read_only_when_needed(make_region: MakeRegion) -> None:
    async with make_region(3) as region:
        written = await put(region, data_of(1000))
        for number in (2, 3):
            conditions, slow = region.conditions(), region.nodes[f"n{number}"]
            region.transport.apply_store_states(conditions | {number: replace(conditions[number], is_slow=True)})
            groups = region.transport.read_groups(written.blob.shards_id, {2: 2, 3: 3})
            assert [list(group.indexes) for group in groups if group.suspect] == [[number]]
        region.without("n2")
        slow.requests.clear()
        assert await get(region, written.blob) == data_of(1000)
        assert slow.requests


async def test_pending_requests_fail_when_their_peer_leaves_the_cluster(make_region: MakeRegion) -> None:
    async with make_region(2) as region:
        region.nodes["n2"].speaks.clear()
        asking = asyncio.create_task(region.transport.lengths([(new_blob_id(), 0, 2)]))
        await until(lambda: region.nodes["n2"].requests, "the peer was asked")
        region.without("n2")
        async with asyncio.timeout(15):
            [found] = await asking
        assert isinstance(found, StoreFailed)


async def test_a_new_process_waits_for_the_first_membership_view(make_region: MakeRegion) -> None:
    async with make_region(3) as region:
        before = await put(region, data_of(1000))
        region.discard_and_rebuild()
        writing = asyncio.create_task(put(region, data_of(1000)))
        reading = asyncio.create_task(get(region, before.blob))
        await asyncio.wait([writing, reading], timeout=0.1)
        region.know_all()
        assert (await writing).blob.profile == ErasureProfile(2, 1)
        assert await reading == data_of(1000)


async def test_the_last_node_does_not_write_without_redundancy(make_region: MakeRegion) -> None:
    async with make_region(3) as region:
        region.discard_and_rebuild(first_word_seconds=0.01)
        with pytest.raises(QuorumNotReached):
            await put(region, data_of(1000))
        region.know_all()
        for node_id in ("n2", "n3"):
            await region.nodes[node_id].kill()
        with pytest.raises(QuorumNotReached):
            await put(region, data_of(1000))
        region.without("n2", "n3")
        with pytest.raises(QuorumNotReached, match="would have no redundancy"):
            await put(region, data_of(1000))


async def test_a_full_store_of_a_peer_is_skipped(tmp_path: Path) -> None:
    nodes = [PeerNode(tmp_path / f"n{n}", f"n{n}", [n], reserve_bytes=1 << 60 if n == 2 else 0) for n in range(1, 4)]
    async with running_region(nodes) as region:
        written = await put(region, data_of(1000))
        assert (written.blob.profile, written.owed) == (ErasureProfile(1, 1), ())
        assert sorted(written.blob.stores) == [1, 3]
        await is_clean(region, files=2)


async def test_a_peer_that_has_just_filled_up_does_not_lower_the_parity(tmp_path: Path) -> None:
    nodes = [PeerNode(tmp_path / f"n{n}", f"n{n}", [n], reserve_bytes=1 << 60 if n == 2 else 0) for n in range(1, 5)]
    async with running_region(nodes) as region:
        for _ in range(3):
            with pytest.raises(StorageFull):
                await put(region, data_of(1000))
        await is_clean(region)


async def test_discarding_a_blob_removes_its_published_shards(make_region: MakeRegion) -> None:
    async with make_region(3) as region:
        for size in (1000, 2 * MIB):
            blob = writer_of(region).begin(size)
            await feed(blob, data_of(size))
            await blob.finish()
            assert len(region.shard_files()) == 3
            await blob.discard()
            await is_clean(region)


async def test_an_unreachable_store_is_distinguished_from_a_missing_shard(make_region: MakeRegion) -> None:
    async with make_region(3) as region:
        written = await put(region, data_of(1000))
        blob_id, stores = written.blob.id, dict(enumerate(written.blob.stores))
        names = [(blob_id, index, number) for index, number in stores.items()]
        lengths = await region.transport.lengths(names)
        assert len(set(map(str, lengths))) == 1
        missing = await region.transport.lengths([(new_blob_id(), 0, number) for number in (1, 2, 3)])
        assert [type(found) for found in missing] == [ShardMissing] * 3

        region.without("n3")
        away = next(index for index, number in stores.items() if number == 3)
        assert isinstance((await region.transport.lengths(names))[away], StoreFailed)
        failures = await region.transport.delete(blob_id, stores)
        assert list(failures) == [away]
        assert "unreachable, as is its node n3" in str(failures[away])
        record = region.nodes["n3"].records[3]
        conditions = {3: StoreCondition(record, StoreState.REMOVED)}
        region.transport.apply_store_states(conditions)
        assert await region.transport.delete(blob_id, {away: 3}) == {}
        region.know_all()
        assert await region.transport.delete(blob_id, stores) == {}
        await is_clean(region)


async def test_the_cluster_secret_can_be_rotated_node_by_node(tmp_path: Path) -> None:
    secrets = {"n1": ("new", "old"), "n2": ("old",), "n3": ("new", "old"), "n4": ("unknown",)}
    nodes = [PeerNode(tmp_path / n, n, [int(n[1])], secrets=known) for n, known in secrets.items()]
    async with running_region(nodes) as region:
        written = await put(region, data_of(2 * MIB))
        assert [written.blob.stores[index] for index in written.owed] == [4]
        assert await get(region, written.blob) == data_of(2 * MIB)
        [failure] = await region.transport.lengths([(written.blob.id, 0, 4)])
        assert "does not know our CLUSTER_SECRET" in str(failure)


async def test_concurrent_requests_all_find_the_secret_that_a_peer_knows(make_region: MakeRegion) -> None:
    async with make_region(2) as region:
        region.session.set_secrets(["new", SECRET])
        results = await asyncio.gather(*(region.transport.lengths([(new_blob_id(), 0, 2)]) for _ in range(32)))
        assert not [result for [result] in results if isinstance(result, StoreFailed)]


async def test_a_write_in_progress_survives_a_switch_of_the_secret_and_delays_it(make_region: MakeRegion) -> None:
    async with make_region(3) as region:
        data = data_of(12 * MIB)
        blob = writer_of(region).begin(len(data))
        for offset in range(0, 8 * MIB, MIB):
            await blob.write(data[offset : offset + MIB], last=False)
        await until(lambda: len(region.temporary_files()) == 3, "all nodes are writing")
        for node in region.nodes.values():
            node.keys.replace(["new", SECRET])
        region.session.set_secrets(["new", SECRET])
        assert region.session.is_draining()
        await feed(blob, data, 8 * MIB)
        written = await blob.finish()
        await until(lambda: not region.session.is_draining(), "the old connections are closed")
        for node in region.nodes.values():
            node.keys.replace(["new"])
        assert await get(region, written.blob) == data


async def test_a_revoked_secret_is_refused_on_open_connections(make_region: MakeRegion) -> None:
    async with make_region(3) as region:
        data = data_of(12 * MIB)
        blob = writer_of(region).begin(len(data))
        for offset in range(0, 8 * MIB, MIB):
            await blob.write(data[offset : offset + MIB], last=False)
        await until(lambda: len(region.temporary_files()) == 3, "all nodes are writing")
        for node in region.nodes.values():
            node.keys.replace(["new"])

        async def finish() -> None:
            await feed(blob, data, 8 * MIB)
            await blob.finish()

        with pytest.raises(QuorumNotReached):
            await finish()
        await blob.discard()
        await is_clean(region)


@asynccontextmanager
async def watched_region(make_region: MakeRegion) -> AsyncIterator[tuple[Region, Relay]]:
    """Two nodes; the way to the second one leads through the relay."""
    async with make_region(2) as region:
        relay = Relay(region.nodes["n2"].port)
        await relay.open()
        port, region.nodes["n2"].port = region.nodes["n2"].port, relay.port
        region.know_all()
        try:
            yield region, relay
        finally:
            region.nodes["n2"].port = port
            await relay.close()


async def test_a_request_to_an_unresponsive_peer_times_out(make_region: MakeRegion) -> None:
    async with make_region(2, answer_seconds=0.5) as region:
        peer, names = region.nodes["n2"], [(new_blob_id(), 0, 2)]
        assert [type(found) for found in await region.transport.lengths(names)] == [ShardMissing]
        peer.speaks.clear()
        [failure] = await region.transport.lengths(names)
        assert "did not answer in time" in str(failure)
        peer.speaks.set()
        assert [type(found) for found in await region.transport.lengths(names)] == [ShardMissing]


async def test_a_cancelled_read_keeps_its_connection_open(make_region: MakeRegion) -> None:
    async with make_region(2) as region:
        written, peer = await put(region, data_of(1000)), region.nodes["n2"]
        before = set(peer.connections)
        assert before
        peer.speaks.clear()
        [group] = region.transport.read_groups(written.blob.id, {written.blob.stores.index(2): 2})
        reading = asyncio.create_task(group.read(group.indexes, [(0, 64)]))
        await until(lambda: "/shards/read" in peer.requests, "the peer was asked")
        reading.cancel()
        await asyncio.wait([reading])
        peer.speaks.set()
        for _ in range(3):
            assert len(await region.transport.lengths([(written.blob.id, 0, 2)])) == 1
        assert before <= set(peer.connections)


async def test_a_stopping_node_closes_idle_connections(make_region: MakeRegion) -> None:
    async with make_region(2) as region:
        written, connections = await put(region, data_of(1000)), region.nodes["n2"].connections
        assert connections
        for connection in list(connections):
            connection.shutdown()
        await until(lambda: not connections, "its connections end")
        assert await get(region, written.blob) == data_of(1000)
        assert (await put(region, data_of(1000))).owed == ()


async def test_a_connection_that_breaks_leaves_no_shard(make_region: MakeRegion) -> None:
    data = data_of(3 * MIB)
    async with watched_region(make_region) as (region, relay):
        blob = writer_of(region).begin(len(data))
        await blob.write(data[:MIB], last=False)
        await blob.write(data[MIB : 2 * MIB], last=False)
        await until(region.nodes["n2"].temporary_files, "the peer has begun a shard")
        relay.cut()
        with pytest.raises(QuorumNotReached):
            await feed(blob, data, 2 * MIB)
            await blob.finish()
        await blob.discard()
        await is_clean(region)


async def test_a_connection_cut_within_a_message_leaves_no_shard(make_region: MakeRegion) -> None:
    async with watched_region(make_region) as (region, relay):
        before = await put(region, data_of(1000))

        def change(data: bytes) -> bytes:
            asyncio.get_running_loop().call_soon(relay.cut)
            return data[: len(data) // 2]

        relay.change = change
        with pytest.raises(QuorumNotReached):
            await put(region, data_of(100_000))
        relay.change = bytes
        await is_clean(region, files=2)
        missing = await region.transport.lengths([(new_blob_id(), 0, 2)])
        assert [type(found) for found in missing] == [ShardMissing], "the peer is asked again"
        assert await get(region, before.blob) == data_of(1000)


async def test_data_corrupted_in_transit_is_not_stored(make_region: MakeRegion) -> None:
    async with watched_region(make_region) as (region, relay):

        def change(data: bytes) -> bytes:
            return data[:-1] + bytes([data[-1] ^ 1])

        relay.change = change
        with pytest.raises(QuorumNotReached):
            await put(region, data_of(100_000))
        await is_clean(region)


async def test_a_replayed_request_is_refused(make_region: MakeRegion) -> None:
    async with watched_region(make_region) as (region, relay):
        written = await put(region, data_of(1000))
        sent = bytes(relay.sent)
        assert SECRET.encode() not in sent
        await region.transport.delete(written.blob.id, dict(enumerate(written.blob.stores)))
        await is_clean(region)
        reply = await say(region.nodes["n2"], sent)
        assert reply.endswith(b'{"refused":"a message was altered on its way"}')
        assert region.shard_files() == []


async def test_unauthenticated_requests_get_an_empty_403(make_region: MakeRegion) -> None:
    async with make_region(2) as region:
        answers = {
            (await say(region.nodes["n2"], request)).partition(b"\r\n\r\n")[::2]
            for request in (
                b"POST /shards/read HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n",
                b"GET / HTTP/1.1\r\nHost: a\r\n\r\n",
                b"POST /shards/write HTTP/1.1\r\nHost: a\r\nAuthorization: Anvil-Peer n1 n2 1 00 00\r\n"
                b"Content-Length: 99999999\r\n\r\n",
            )
        }
        assert len({body for _, body in answers}) == 1
        assert all(head.startswith(b"HTTP/1.1 403 ") and not body for head, body in answers)


async def say(node: PeerNode, request: bytes) -> bytes:
    """The whole answer to a request on a connection of its own."""
    reader, writer = await asyncio.open_connection("127.0.0.1", node.port)
    writer.write(request)
    try:
        async with asyncio.timeout(15):
            return await reader.read()
    finally:
        writer.transport.abort()
