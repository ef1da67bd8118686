"""Transfers over narrow and distant links finish, waste no bandwidth, and never mistake slowness for damage."""

from __future__ import annotations

import asyncio
import math
import threading
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, aclosing
from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace

import pytest
from prometheus_client import REGISTRY

from dataplane.contracts.storage import BlobRecord, ErasureProfile, Peer
from dataplane.crypto.envelope import Envelope
from dataplane.erasure.stripes import SHARD_HEADER_BYTES
from dataplane.errors import ReadTimedOut
from dataplane.placement.policy import StripePolicy
from dataplane.runtime import failpoints
from dataplane.runtime.batch_memory import BatchMemory
from dataplane.shards.blob_ids import new_blob_id
from dataplane.shards.reading.hedging import FragmentTimeouts
from dataplane.shards.reading.reader import ReadSettings, ShardReader
from dataplane.shards.writing.store_selection import WriteSettings
from dataplane.shards.writing.writer import ShardWriter, WrittenBlob
from dataplane.transport.base import StoreFull, StoreTimedOut
from dataplane.transport.local import LocalLimits
from dataplane.transport.peers.network_path import NetworkPath
from dataplane.transport.peers.wire import MessageWire
from tests.integration.engine.test_peers import MIB, data_of
from tests.support.engine import RING
from tests.support.narrow_link import NarrowLink
from tests.support.peers import PeerNode, Region, running_region
from tests.support.waiting import until
from tests.unit.dataplane.shards.reading.test_reader import metric

CONTENT = data_of(17 * MIB)
DATA = CONTENT[: 6 * MIB]
TIMEOUTS = FragmentTimeouts(min_hedge_seconds=0.5, give_up_seconds=1.5)
HEADERS = dict.fromkeys((0, 1), bytes(SHARD_HEADER_BYTES))


@dataclass
class Cluster:
    """Three nodes of four stores. The first reaches each of the others over its own link."""

    region: Region
    links: list[NarrowLink]
    reader: ShardReader

    async def write(self, size: int, grace_seconds: float = 30.0, segment_bytes: int = MIB) -> WrittenBlob:
        settings = WriteSettings(segment_bytes=segment_bytes, straggler_grace_seconds=grace_seconds)
        writer = ShardWriter(self.region.transport, Envelope(RING), settings).begin(size)
        for start in range(0, size, segment_bytes):
            await writer.write(CONTENT[start : min(size, start + segment_bytes)], last=start + segment_bytes >= size)
        return await writer.finish()

    async def read(self, blob: BlobRecord, readers: int = 1) -> float:
        """Read and compare the blob concurrently, and return the bytes received from peers for each byte read."""

        async def compare() -> bool:
            return b"".join([piece async for piece in self.reader.read(blob, 0, blob.size)]) == CONTENT[: blob.size]

        for link in self.links:
            link.inbound.carried_bytes = link.inbound.peak_connections = 0
        assert all(await asyncio.gather(*(compare() for _ in range(readers))))
        return sum(link.inbound.carried_bytes for link in self.links) / blob.size / readers

    def limit_reads(self, bytes_per_second: float) -> None:
        for link in self.links:
            link.inbound.bytes_per_second = bytes_per_second


@pytest.fixture
async def cluster(tmp_path: Path) -> AsyncIterator[Cluster]:
    nodes = [PeerNode(tmp_path / f"n{n}", f"n{n}", range(4 * n + 1, 4 * n + 5)) for n in range(3)]
    damage: list[object] = []
    async with running_region(nodes) as region, AsyncExitStack() as stack:
        links = {node.node_id: await stack.enter_async_context(NarrowLink(node.port)) for node in nodes[1:]}
        region.transport.set_peers({name: Peer(name, (("127.0.0.1", link.port),)) for name, link in links.items()})
        region.transport.policy = StripePolicy(tuple(each.record for each in region.conditions().values()))
        settings = ReadSettings(patience=TIMEOUTS)
        reader = ShardReader(region.transport, Envelope(RING), settings, on_damage=lambda *found: damage.append(found))
        yield Cluster(region, list(links.values()), reader)
    assert not damage


@pytest.fixture
def distant(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make TCP report a long round trip, which a relay on loopback cannot cause."""
    monkeypatch.setattr(MessageWire, "round_trip_seconds", lambda _: 0.5)
    monkeypatch.setattr(MessageWire, "shortest_round_trip_seconds", lambda _: 0.5)


async def test_a_read_that_outlasts_all_timeouts_finishes(cluster: Cluster) -> None:
    blob = (await cluster.write(MIB)).blob
    await cluster.read(blob)
    cluster.region.transport.set_peers({"n1": Peer("n1", (("127.0.0.1", cluster.links[0].port),))})
    cluster.region.session.answer_seconds = 1.5
    cluster.limit_reads(200_000)
    assert await cluster.read(blob) < 0.51


@pytest.mark.parametrize("size", [MIB, MIB + 1], ids=["one message", "steps"])
async def test_a_write_that_outlasts_all_timeouts_keeps_all_its_stores(cluster: Cluster, size: int) -> None:
    cluster.region.session.answer_seconds = 1.5
    cluster.links[0].outbound.bytes_per_second = 150_000
    cluster.links[1].outbound.bytes_per_second = 300_000
    written = await cluster.write(size, grace_seconds=0.25)
    assert (written.blob.profile, written.owed) == (ErasureProfile(8, 4), ())
    assert len(await cluster.region.transport.writable(1)) == 12
    await cluster.read(written.blob)


@pytest.mark.parametrize("size", [MIB, 2 * MIB], ids=["one message", "steps"])
async def test_a_write_leaves_one_slow_link_although_its_data_is_moving(cluster: Cluster, size: int) -> None:
    cluster.links[0].outbound.bytes_per_second = 100_000
    written = await cluster.write(size, grace_seconds=0.3)
    cluster.links[0].outbound.bytes_per_second = math.inf
    assert set(written.blob.stores) == {1, 2, 3, 4, 9, 10, 11, 12}
    await cluster.read(written.blob)


async def test_a_discarded_write_leaves_the_queue_of_a_slow_link(cluster: Cluster) -> None:
    outbound, transport = cluster.links[0].outbound, cluster.region.transport
    outbound.bytes_per_second = 1_000_000
    groups = [transport.write_groups(new_blob_id(), {0: 5}, 2 * MIB)[0] for _ in range(4)]
    writes = [asyncio.create_task(group.append({0: [DATA[: 2 * MIB]]}, HEADERS)) for group in groups]
    await until(lambda: outbound.carried_bytes > 50_000, "the first writes have begun")
    writes.pop(2).cancel()
    await groups[2].discard()
    outbound.bytes_per_second = math.inf
    assert await asyncio.gather(*writes) == [{}, {}, {}]
    assert outbound.carried_bytes < 6.1 * MIB
    assert len(cluster.region.shard_files()) == 3


async def test_a_write_leaves_a_peer_behind_whose_progress_ends(cluster: Cluster) -> None:
    outbound = cluster.links[0].outbound
    outbound.bytes_per_second = cluster.links[1].outbound.bytes_per_second = 200_000
    cluster.region.session.answer_seconds = 600
    writing = asyncio.create_task(cluster.write(2 * MIB, grace_seconds=0.3))
    await until(lambda: outbound.carried_bytes > 100_000, "the write makes progress")
    outbound.is_open.clear()
    await until(lambda: cluster.links[1].outbound.carried_bytes > 0.6 * MIB, "the write continues on the other link")
    cluster.links[1].outbound.bytes_per_second = math.inf
    written = await asyncio.wait_for(writing, 30)
    assert set(written.blob.stores) == {1, 2, 3, 4, 9, 10, 11, 12}


async def test_reads_on_full_links_use_local_shards_and_few_connections(cluster: Cluster) -> None:
    blob = (await cluster.write(2 * MIB)).blob
    while set(blob.stores[:8]) >= {1, 2, 3, 4}:
        blob = (await cluster.write(2 * MIB)).blob
    cluster.limit_reads(2_000_000)
    await cluster.read(blob, readers=4)
    degraded = metric("anvil_blob_segments_degraded_total")
    assert await cluster.read(blob, readers=12) < 0.55
    assert metric("anvil_blob_segments_degraded_total") - degraded < 12
    assert all(1 <= link.inbound.peak_connections <= 4 for link in cluster.links)


async def test_a_read_leaves_one_slow_link_although_its_data_is_arriving(cluster: Cluster) -> None:
    blob = (await cluster.write(4 * MIB)).blob
    slow = cluster.links[next(store > 8 for store in blob.stores if store > 4)].inbound
    slow.bytes_per_second = 50_000
    await cluster.read(blob)
    assert 0 < slow.carried_bytes < blob.size / 8


async def test_a_short_range_leaves_one_slow_link(cluster: Cluster) -> None:
    blob = (await cluster.write(4 * MIB, segment_bytes=4 * MIB)).blob
    shard, store = next((shard, store) for shard, store in enumerate(blob.stores) if store > 4)
    slow = cluster.links[store > 8].inbound
    slow.bytes_per_second = 40_000
    start, size = shard * MIB // 2 + 70_000, 370_000
    assert b"".join([piece async for piece in cluster.reader.read(blob, start, start + size)]) == DATA[start:][:size]
    assert 0 < slow.carried_bytes < size


@pytest.mark.parametrize("answer_seconds", [0.3, 600], ids=["the requests time out", "the read gives up"])
async def test_silent_peers_are_a_timeout_and_not_damage(cluster: Cluster, answer_seconds: float) -> None:
    blob = (await cluster.write(2 * MIB)).blob
    cluster.region.session.answer_seconds = answer_seconds
    for link in cluster.links:
        link.inbound.is_open.clear()
    reads = asyncio.gather(*(cluster.read(blob) for _ in range(20)), return_exceptions=True)
    assert {type(outcome) for outcome in await asyncio.wait_for(reads, 30)} == {ReadTimedOut}
    cluster.region.session.answer_seconds = 30
    for link in cluster.links:
        link.inbound.is_open.set()
    await cluster.read(blob)


async def test_a_peer_reports_a_hanging_drive_as_a_timeout(tmp_path: Path) -> None:
    peer = PeerNode(tmp_path / "b", "b", [1], limits=LocalLimits(timeout_seconds=1.0))
    blob_id, released = new_blob_id(), threading.Event()
    async with running_region([PeerNode(tmp_path / "a", "a", []), peer]) as region:
        assert await region.transport.write_files([((blob_id, 0, 1), DATA[: 3 * MIB])]) == [None]
        [group] = region.transport.read_groups(blob_id, {0: 1})
        with failpoints.armed("shards.read", lambda: released.wait(20)):
            found = await group.read([0], [(0, 3 * MIB)])
        released.set()
    assert isinstance(found[0], StoreTimedOut)


@pytest.mark.parametrize("is_pooled", [True, False], ids=["pooled connection", "new connection"])
async def test_a_drive_that_hangs_within_a_response_is_one_timeout(tmp_path: Path, is_pooled: bool) -> None:
    peer = PeerNode(tmp_path / "b", "b", [1], limits=LocalLimits(timeout_seconds=2.0))
    blob_id, released, reads = new_blob_id(), threading.Event(), []

    def hang() -> None:
        reads.append(None)
        released.wait(20)

    async with running_region([PeerNode(tmp_path / "a", "a", []), peer]) as region:
        assert await region.transport.write_files([((blob_id, 0, 1), DATA)]) == [None]
        region.session.answer_seconds = 2.5
        if not is_pooled:
            region.transport.set_peers({})
            region.transport.set_peers({"b": Peer("b", (("127.0.0.1", peer.port),))})
        [group] = region.transport.read_groups(blob_id, {0: 1})
        with failpoints.armed("shards.read", hang):
            found = await group.read([0], [(0, len(DATA))], signed=False)
        released.set()
    assert (found[0].is_timeout, len(reads), group.progressed_at) == (True, 1, 0)


@pytest.mark.usefixtures("distant")
async def test_a_distant_write_waits_for_responses_only_to_publish(cluster: Cluster) -> None:
    blob_id, frames = new_blob_id(), {0: [DATA[:100_000]], 1: [DATA[:100_000]]}
    [group] = cluster.region.transport.write_groups(blob_id, {0: 5, 1: 6}, MIB + 1)
    assert await group.append(frames) == {}
    cluster.links[0].inbound.is_open.clear()
    failures = [StoreFull("the drive is full")]

    def fail_once() -> None:
        if failures:
            raise failures.pop()

    with failpoints.armed("shards.appended", fail_once):
        for _ in range(5):
            assert await group.append(frames) == {}
        publishing = asyncio.create_task(group.append(frames, HEADERS))
        await until(cluster.region.shard_files, "the intact shard is published")
    assert not publishing.done()
    cluster.links[0].inbound.is_open.set()
    assert {index: type(failure) for index, failure in (await publishing).items()} == {0: StoreFull}
    [file] = cluster.region.shard_files()
    assert (file.name, file.read_bytes()) == (f"{blob_id}.1", HEADERS[1] + 7 * DATA[:100_000])


@pytest.mark.usefixtures("distant")
@pytest.mark.parametrize(("size", "connections"), [(8 * MIB, 1), (17 * MIB, 4)])
async def test_only_a_large_distant_write_uses_a_connection_for_each_shard(
    cluster: Cluster, size: int, connections: int
) -> None:
    await cluster.write(100)
    blob = (await cluster.write(size)).blob
    assert len(cluster.region.nodes["n1"].connections) == connections
    await cluster.read(blob)


@pytest.mark.usefixtures("distant")
@pytest.mark.parametrize(("limit", "least"), [(48, 24), (12, 1)])
async def test_a_distant_read_goes_far_ahead_within_its_memory_limit(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch, limit: int, least: int
) -> None:
    monkeypatch.setattr("dataplane.runtime.read_ahead.SPAN_SECONDS", 1000)
    blob = (await cluster.write(2 * MIB, segment_bytes=MIB // 16)).blob
    memory = BatchMemory(limit * blob.segment_bytes * 4 // 3)
    reader = ShardReader(cluster.region.transport, Envelope(RING), cluster.reader.settings, batch_memory=memory)
    before = REGISTRY.get_sample_value("anvil_blob_segments_reading")
    async with aclosing(reader.read(blob, 0, blob.size)) as pieces:
        peak_segments = max([REGISTRY.get_sample_value("anvil_blob_segments_reading") - before async for _ in pieces])
    assert least <= peak_segments <= limit
    assert reader.read_ahead.memory.used_bytes == 0


@pytest.mark.usefixtures("distant")
async def test_a_distant_read_goes_ahead_before_its_first_response(cluster: Cluster) -> None:
    blob = (await cluster.write(len(DATA))).blob
    for link in cluster.links:
        link.inbound.is_open.clear()
    reading = asyncio.create_task(cluster.read(blob))
    await until(lambda: cluster.reader.read_ahead.memory.used_bytes, "the read has begun")
    requested_bytes = cluster.reader.read_ahead.memory.used_bytes
    for link in cluster.links:
        link.inbound.is_open.set()
    await reading
    assert requested_bytes == blob.size


@pytest.mark.parametrize("is_full", [False, True], ids=["slow connections", "full link"])
async def test_the_window_of_a_distant_path_shrinks_only_if_the_link_is_full(
    monkeypatch: pytest.MonkeyPatch, is_full: bool
) -> None:
    """A message takes ten round trips however many there are, unless the link carries only 2 MiB in a second."""
    path, clock = NetworkPath(), SimpleNamespace(now=1000.0)
    monkeypatch.setattr("dataplane.transport.peers.bulk_window.monotonic", lambda: clock.now)
    path.round_trip_seconds = 0.05
    for _ in range(4):
        wires = [SimpleNamespace() for _ in range(max(2, path.inbound.limit_bytes // MIB))]
        for wire in wires:
            message = path.bulk_message(0, MIB)
            await path.inbound.admit(message)
            message.attach(wire)
        for _ in range(16):
            clock.now += (len(wires) / 2 if is_full else 10 * path.round_trip_seconds) / 16
            for wire in wires:
                wire.on_data(MIB // 16)
    assert path.inbound.limit_bytes < 3 * MIB if is_full else path.inbound.limit_bytes > 16 * MIB


async def test_reads_of_a_hung_drive_leave_the_window_to_other_drives() -> None:
    path, messages = NetworkPath(), []

    async def request(store: int) -> None:
        messages.append(path.bulk_message(0, 4 * MIB, [store]))
        await path.inbound.admit(messages[-1])

    for _ in range(3):
        await request(1)  # The third starts when the first two have stalled.
    requests = [asyncio.create_task(request(store)) for store in (1, 1, 1, 2, 2, 2)]
    await requests[0]
    assert [each.done() for each in requests] == [True] * 5 + [False]
    for message in messages:
        message.close()
    await asyncio.gather(*requests)
