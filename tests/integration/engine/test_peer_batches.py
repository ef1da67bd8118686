"""Large transfers between nodes use batches and unsigned data, and still never return wrong bytes."""

from __future__ import annotations

import asyncio
import errno
import os
import socket
import threading
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, aclosing, nullcontext
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
from prometheus_client import REGISTRY

from dataplane.contracts.storage import BlobRecord, RepairReason
from dataplane.crypto.envelope import Envelope
from dataplane.erasure.frames import frame_head, shard_seed
from dataplane.erasure.stripes import FRAME_HEAD_BYTES, SHARD_HEADER_BYTES, StripeLayout
from dataplane.errors import ReadTimedOut
from dataplane.runtime import failpoints
from dataplane.runtime.batch_memory import BatchMemory
from dataplane.shards.blob_ids import new_blob_id
from dataplane.shards.maintenance.rebuild import rebuild_shards
from dataplane.shards.reading.hedging import FragmentTimeouts
from dataplane.shards.reading.reader import ReadSettings, ShardReader
from dataplane.shards.writing.store_selection import WriteSettings
from dataplane.shards.writing.writer import ShardWriter
from dataplane.transport.base import Buffer
from dataplane.transport.peers import client, server
from dataplane.transport.peers.server_stream import ServerStream
from tests.integration.engine.test_peers import MIB, data_of, feed
from tests.support.engine import RING
from tests.support.peers import PeerNode, Region, running_region
from tests.unit.dataplane.shards.reading.test_reader import metric

DATA = data_of(8 * MIB + 5)
NO_HEDGING = ReadSettings(patience=FragmentTimeouts(30.0, 30.0, 30.0))


@dataclass
class Stored:
    region: Region
    blob: BlobRecord
    damage: set[tuple[int, RepairReason]] = field(default_factory=set)

    async def read(self, start: int = 0, stop: int = len(DATA), settings: ReadSettings = NO_HEDGING) -> bytes:
        reader = ShardReader(
            self.region.transport, Envelope(RING), settings, on_damage=lambda _, i, why: self.damage.add((i, why))
        )
        return b"".join([piece async for piece in reader.read(self.blob, start, stop)])

    def file(self, index: int) -> Path:
        return next(path for path in self.region.shard_files() if path.name == f"{self.blob.id}.{index}")

    def requests(self) -> int:
        return sum(node.requests.count("/shards/read") for node in self.region.nodes.values())


async def write(region: Region, envelope: Envelope | None) -> Stored:
    blob = ShardWriter(region.transport, envelope, WriteSettings(straggler_grace_seconds=30)).begin(len(DATA))
    await feed(blob, DATA)
    return Stored(region, (await blob.finish()).blob)


@pytest.fixture
async def stored(tmp_path: Path) -> AsyncIterator[Stored]:
    """A 4+2 blob on six peers. The reading node has no stores."""
    nodes = [PeerNode(tmp_path / f"n{n}", f"n{n}", [n] if n else []) for n in range(7)]
    async with running_region(nodes) as region:
        yield await write(region, Envelope(RING))


async def test_a_batch_takes_one_request_per_shard(stored: Stored, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("dataplane.runtime.read_ahead.SPAN_SECONDS", 1000)
    assert await stored.read(0, 8 * MIB) == DATA[: 8 * MIB]
    assert stored.requests() == 2 * 4
    for start, stop in [(0, len(DATA)), (MIB + 1, 6 * MIB - 1), (7, 9), (5 * MIB, len(DATA))]:
        assert await stored.read(start, stop) == DATA[start:stop]
    assert not stored.damage


@pytest.mark.parametrize(("span_seconds", "batches"), [(1000, 1), (0, 8)])
async def test_a_concurrent_read_starts_with_the_measured_batch_size(
    stored: Stored, monkeypatch: pytest.MonkeyPatch, span_seconds: int, batches: int
) -> None:
    monkeypatch.setattr("dataplane.runtime.read_ahead.SPAN_SECONDS", span_seconds)
    reader = ShardReader(stored.region.transport, Envelope(RING), NO_HEDGING)
    async with aclosing(reader.read(stored.blob, 0, 2 * MIB)) as running:
        await anext(running)
        assert b"".join([piece async for piece in reader.read(stored.blob, 0, 8 * MIB)]) == DATA[: 8 * MIB]
    assert stored.requests() == (1 + batches) * 4


@pytest.mark.parametrize("corrupt", [1, 4])
@pytest.mark.parametrize("segment", [0, 5, 8])
async def test_corruption_in_a_degraded_batch_is_traced_to_its_shard(
    stored: Stored, corrupt: int, segment: int
) -> None:
    stored.file(0).unlink()
    data = bytearray(stored.file(corrupt).read_bytes())
    data[StripeLayout.of(stored.blob).frame_offset(segment) + FRAME_HEAD_BYTES] ^= 1
    stored.file(corrupt).write_bytes(data)
    assert await stored.read() == DATA
    assert stored.damage == {(0, RepairReason.MISSING), (corrupt, RepairReason.CORRUPT)}


async def test_a_corrupt_frame_in_a_batch_is_not_counted_as_good(stored: Stored) -> None:
    def counts() -> list[float]:
        return [metric("anvil_shard_frames_total", outcome=outcome) for outcome in ("good", "corrupt")]

    data = bytearray(stored.file(1).read_bytes())
    data[SHARD_HEADER_BYTES + FRAME_HEAD_BYTES] ^= 1
    stored.file(1).write_bytes(data)
    good, corrupt = counts()
    assert await stored.read(0, 2 * MIB) == DATA[: 2 * MIB]
    # The batch has eight frames, and four more are read to replace the damaged segment.
    assert counts() == [good + 7 + 4, corrupt + 1]


@pytest.mark.parametrize("max_bytes", [MIB // 2, 0])
async def test_a_first_batch_that_times_out_is_read_by_segment(
    stored: Stored, monkeypatch: pytest.MonkeyPatch, max_bytes: int
) -> None:
    """The peers are fast at first, and then respond only to reads of up to `max_bytes`."""
    read = client.PeerReadGroup.read

    async def stall(group: client.PeerReadGroup, indexes: Any, extents: Any, *, signed: bool) -> Any:
        if extents[-1][1] > max_bytes:
            await asyncio.Event().wait()
        return await read(group, indexes, extents, signed=signed)

    monkeypatch.setattr("dataplane.runtime.read_ahead.SPAN_SECONDS", 1000)
    reader = ShardReader(stored.region.transport, Envelope(RING))
    async with aclosing(reader.read(stored.blob, 0, 2 * MIB)) as running:
        await anext(running)
        monkeypatch.setattr(client.PeerReadGroup, "read", stall)
        with nullcontext() if max_bytes else pytest.raises(ReadTimedOut):
            assert b"".join([piece async for piece in reader.read(stored.blob, 0, 8 * MIB)]) == DATA[: 8 * MIB]


async def test_transient_corruption_is_reported(stored: Stored, monkeypatch: pytest.MonkeyPatch) -> None:
    read = client.PeerReadGroup.read

    async def corrupt(group: client.PeerReadGroup, indexes: Any, extents: Any, *, signed: bool) -> Any:
        found = await read(group, indexes, extents, signed=signed)
        if 1 in found and not signed:
            found[1][-1][999] ^= 1
        return found

    monkeypatch.setattr(client.PeerReadGroup, "read", corrupt)
    assert await stored.read(0, 2 * MIB) == DATA[: 2 * MIB]
    assert stored.damage == {(1, RepairReason.CORRUPT)}


async def test_a_slow_network_gets_no_large_batches(stored: Stored, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("dataplane.runtime.read_ahead.SPAN_SECONDS", 0)
    assert await stored.read(0, 8 * MIB) == DATA[: 8 * MIB]
    assert stored.requests() == (1 + 6) * 4


async def test_reads_complete_with_a_small_socket_send_buffer(stored: Stored) -> None:
    await stored.read()
    for node in stored.region.nodes.values():
        for connection in node.connections:
            connection.transport.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 100_000)
    assert await stored.read() == DATA
    assert not stored.damage


async def test_missing_and_truncated_shards_are_reported(stored: Stored) -> None:
    stored.file(0).unlink()
    os.truncate(stored.file(1), MIB + MIB // 2)
    assert await stored.read() == DATA
    assert stored.damage == {(0, RepairReason.MISSING), (1, RepairReason.CORRUPT)}


async def test_a_batch_without_enough_intact_shards_is_read_by_segment(stored: Stored) -> None:
    intact = stored.file(0).read_bytes()
    for index in range(4):
        data = bytearray(stored.file(index).read_bytes())
        data[StripeLayout.of(stored.blob).frame_offset(index) + 100] ^= 1
        stored.file(index).write_bytes(data)
    assert await stored.read() == DATA
    assert stored.damage == {(index, RepairReason.CORRUPT) for index in range(4)}
    await rebuild_shards(stored.region.transport, stored.blob, {0: stored.blob.stores[0]})
    assert stored.file(0).read_bytes() == intact


async def test_a_read_error_during_a_response_affects_only_its_shard(stored: Stored) -> None:
    def fail_for_first_shard(function: Any, position: int) -> Any:
        def call(*arguments: int) -> Any:
            if os.fstat(arguments[position]).st_ino == inode:
                raise OSError(errno.EIO, "bad sector")
            return function(*arguments)

        return call

    inode = stored.file(0).stat().st_ino
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(os, "sendfile", fail_for_first_shard(os.sendfile, 1))
        patch.setattr(os, "pread", fail_for_first_shard(os.pread, 0))
        assert await stored.read() == DATA
    assert stored.damage == {(0, RepairReason.CORRUPT)}


async def test_a_drive_that_hangs_during_a_response_is_hedged(stored: Stored) -> None:
    first, released, returned = threading.Lock(), threading.Event(), threading.Event()
    hedging = ReadSettings(patience=FragmentTimeouts(give_up_seconds=30))

    def hang_once() -> None:
        if first.acquire(blocking=False):
            released.wait(20)
            returned.set()

    try:
        with failpoints.armed("shards.read", hang_once):
            assert await stored.read(0, 8 * MIB, hedging) == DATA[: 8 * MIB]
        assert first.locked() and not returned.is_set()
    finally:
        released.set()
    assert await stored.read() == DATA
    assert not stored.damage


async def test_unsigned_data_with_valid_checksums_is_not_trusted(
    stored: Stored, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Encrypted data is read again with a MAC. Repairs and unencrypted blobs never accept unsigned data."""
    respond, replaced = ServerStream.respond_unsigned, []

    async def replace_fragments(stream: ServerStream, description: Any, payload: Sequence[Buffer]) -> None:
        fragment, pieces = bytes(len(payload[0]) - SHARD_HEADER_BYTES - FRAME_HEAD_BYTES), list[Buffer]()
        for index, data in zip(description["shards"], payload, strict=True):
            replaced.append(index)
            pieces += [data[:SHARD_HEADER_BYTES], frame_head(shard_seed(stored.blob.id, index), 0, fragment), fragment]
        await respond(stream, description, pieces)

    monkeypatch.setattr(ServerStream, "respond_unsigned", replace_fragments)
    monkeypatch.setattr(server, "SENDFILE_BYTES", 1 << 40)
    assert await stored.read(0, MIB) == DATA[:MIB]
    assert (len(replaced), stored.damage) == (4, set())
    assert await (await write(stored.region, None)).read() == DATA
    await rebuild_shards(stored.region.transport, stored.blob, {0: stored.blob.stores[0]})
    assert len(replaced) == 4


async def test_stalled_downloads_hold_one_segment_each_beyond_the_limit(
    stored: Stored, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("dataplane.runtime.read_ahead.SPAN_SECONDS", 1000)
    memory = BatchMemory(12 * MIB)
    reader = ShardReader(stored.region.transport, Envelope(RING), NO_HEDGING, batch_memory=memory)
    before = REGISTRY.get_sample_value("anvil_blob_segments_reading")
    async with AsyncExitStack() as downloads:
        for _ in range(7):
            pieces = await downloads.enter_async_context(aclosing(reader.read(stored.blob, 0, len(DATA))))
            assert bytes(await anext(pieces)) == DATA[:MIB]
        assert REGISTRY.get_sample_value("anvil_blob_segments_reading") - before == 2 + 4 + 5 * 1
    assert (REGISTRY.get_sample_value("anvil_blob_segments_reading"), memory.used_bytes) == (before, 0)


async def test_an_append_that_exceeds_a_message_is_split(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(client, "MAX_STEP_BYTES", 300_000)
    monkeypatch.setattr("dataplane.transport.peers.messages.MAX_PAYLOAD_BYTES", 301_000)
    blob_id, header = new_blob_id(), b"h" * SHARD_HEADER_BYTES
    async with running_region([PeerNode(tmp_path / "a", "a", []), PeerNode(tmp_path / "b", "b", [1, 2])]) as region:
        [group] = region.transport.write_groups(blob_id, {0: 1, 1: 2}, 2 * MIB)
        frames = {index: [DATA[index:20], DATA[20 : MIB + index]] for index in (0, 1)}
        assert await group.append(frames) == {}
        assert await group.append(frames, {0: header, 1: header}) == {}
        monkeypatch.undo()
        [source] = region.transport.read_groups(blob_id, {0: 1, 1: 2})
        found = await source.read([0, 1], [(0, len(header)), (len(header), 2 * MIB)], signed=False)
        assert found == {index: [header, 2 * DATA[index : MIB + index]] for index in (0, 1)}


async def test_stalled_uploads_do_not_use_up_the_memory_of_a_peer(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(server.PeerServer.__init__.__kwdefaults__, "memory_bytes", 2 * MIB)
    async with running_region([PeerNode(tmp_path / f"n{n}", f"n{n}", [n]) for n in (1, 2)]) as region:
        groups = [region.transport.write_groups(new_blob_id(), {0: 2}, 2 * MIB)[0] for _ in range(4)]
        async with asyncio.timeout(20):
            for group in groups:
                assert await group.append({0: [DATA[:MIB]]}) == {}
            for group in groups:
                assert await group.append({0: []}, {0: bytes(SHARD_HEADER_BYTES)}) == {}
