"""Transfers that meet a failure free their buffers at once. A node rarely collects garbage, so cycles would pile up."""

from __future__ import annotations

import asyncio
import errno
import gc
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import suppress
from pathlib import Path

import pytest

from anvil.s3.request_signing import Credential
from dataplane.crypto.envelope import Envelope
from dataplane.errors import ObjectDamaged, QuorumNotReached
from dataplane.runtime.failpoints import armed, failing, on_hit
from dataplane.shards.reading.reader import ShardReader
from dataplane.shards.writing.writer import ShardWriter
from dataplane.transport.remote_s3 import (
    BodyStream,
    RemoteEndpoint,
    RemoteResponseError,
    RemoteS3Client,
    RemoteUnreachable,
)
from tests.integration.engine.test_peer_batches import DATA, Stored, write
from tests.integration.engine.test_peers import MIB
from tests.support.crashes.damage import DAMAGE
from tests.support.engine import RING
from tests.support.peers import PeerNode, running_region
from tests.support.waiting import PATIENCE_SECONDS

LAYOUTS = {"local": [[1, 2, 3, 4, 5, 6]], "peers": [[], [1], [2], [3], [4], [5], [6]]}


@pytest.fixture(params=LAYOUTS)
async def stored(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[Stored]:
    nodes = [PeerNode(tmp_path / f"n{n}", f"n{n}", stores) for n, stores in enumerate(LAYOUTS[request.param])]
    async with running_region(nodes) as region:
        yield await write(region, Envelope(RING))


async def assert_no_buffers_in_cycles(transfer: Callable[[], Awaitable[None]]) -> None:
    """Run the transfer several times, and check that the garbage collector finds no shard data."""
    gc.freeze()  # The collector then skips all existing objects, which would take it a second.
    gc.set_debug(gc.DEBUG_SAVEALL)
    try:
        for _ in range(4):
            await transfer()
        gc.collect()
        sizes = [len(each) for each in gc.get_referents(*gc.garbage) if isinstance(each, bytes)]
        assert max(sizes, default=0) < 64 << 10
    finally:
        gc.set_debug(0)
        gc.garbage.clear()
        gc.unfreeze()


@pytest.mark.parametrize("shards", [1, 3])
@pytest.mark.parametrize("damage", ["missing", "cut by a byte", "zeros in the middle"])
@pytest.mark.long
async def test_reading_damaged_shards_frees_its_buffers(stored: Stored, damage: str, shards: int) -> None:
    async def read() -> None:
        try:
            assert await stored.read() == DATA
        except ObjectDamaged:
            assert shards == 3

    for index in range(shards):
        DAMAGE.get(damage, lambda file, _: file.unlink())(stored.file(index), stored.blob)
    await assert_no_buffers_in_cycles(read)


async def test_replicating_a_damaged_object_frees_its_buffers(stored: Stored) -> None:
    async def discard_request(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(ConnectionError):
            while await reader.read(MIB):
                pass
            writer.close()
            await writer.wait_closed()
        closed.release()

    async def replicate() -> None:
        body = ShardReader(stored.region.transport, Envelope(RING)).read(stored.blob, 0, len(DATA))
        with pytest.raises(ObjectDamaged):
            await client.request(endpoint, "PUT", "/bucket/key", body=body, size=len(DATA))
        await asyncio.wait_for(closed.acquire(), PATIENCE_SECONDS)

    for index in range(3):
        DAMAGE["zeros in the middle"](stored.file(index), stored.blob)
    client, closed = RemoteS3Client(), asyncio.Semaphore(0)
    try:
        async with await asyncio.start_server(discard_request, "127.0.0.1", 0) as remote:
            url = f"http://127.0.0.1:{remote.sockets[0].getsockname()[1]}"
            endpoint = RemoteEndpoint(url, "us-east-1", Credential("key", "secret"))
            await assert_no_buffers_in_cycles(replicate)
    finally:
        await client.close()


@pytest.mark.parametrize("fault", ["reset", "refusal", "stall"])
async def test_an_interrupted_upload_to_a_remote_closes_its_source(fault: str) -> None:
    has_failed, has_served, is_closed = asyncio.Event(), asyncio.Event(), asyncio.Event()

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readexactly(MIB)
        if fault == "refusal":
            writer.write(b"HTTP/1.1 503 Slow Down\r\nContent-Length: 0\r\n\r\n")
        if fault != "reset":
            await has_failed.wait()
        writer.transport.abort()
        has_served.set()

    async def source() -> BodyStream:
        try:
            while True:
                yield bytes(MIB)
        finally:
            is_closed.set()

    client, seconds = RemoteS3Client(), 5 if fault == "stall" else PATIENCE_SECONDS
    try:
        async with await asyncio.start_server(serve, "127.0.0.1", 0) as remote:
            url = f"http://127.0.0.1:{remote.sockets[0].getsockname()[1]}"
            endpoint = RemoteEndpoint(url, "us-east-1", Credential("key", "secret"))
            with pytest.raises((RemoteUnreachable, RemoteResponseError)):
                await client.request(endpoint, "PUT", "/b/key", body=source(), size=1 << 40, timeout_seconds=seconds)
            was_closed = is_closed.is_set()
            has_failed.set()
            await asyncio.wait_for(has_served.wait(), PATIENCE_SECONDS)
    finally:
        await client.close()
    assert was_closed


async def upload(stored: Stored, halfway: Callable[[], Awaitable[None]] | None = None) -> None:
    stored.region.discard_and_rebuild()  # Forget which stores have failed.
    stored.region.know_all()
    blob = ShardWriter(stored.region.transport, Envelope(RING)).begin(8 * MIB)
    try:
        for index in range(8):
            await blob.write(bytes(MIB), last=index == 7)
            if index == 4 and halfway:
                await halfway()
        await blob.finish()
    except QuorumNotReached, ConnectionResetError:
        await blob.discard()


@pytest.mark.parametrize("every_store", [False, True])
@pytest.mark.parametrize("step", ["shards.appended", "shards.synced"])
async def test_writing_to_failing_stores_frees_its_buffers(stored: Stored, step: str, every_store: bool) -> None:
    async def fail() -> None:
        with armed(step, failing(errno.EIO) if every_store else on_hit(1, failing(errno.EIO))):
            await upload(stored)

    await assert_no_buffers_in_cycles(fail)


async def test_an_aborted_write_frees_its_buffers(stored: Stored) -> None:
    turns = iter((1, 3, 8, 20))

    async def disconnect() -> None:
        for _ in range(next(turns)):  # Let the batch get further each time.
            await asyncio.sleep(0)
        raise ConnectionResetError

    await assert_no_buffers_in_cycles(lambda: upload(stored, disconnect))


@pytest.mark.parametrize("stored", ["peers"], indirect=True)
async def test_transfers_with_a_dead_peer_free_their_buffers(stored: Stored) -> None:
    async def transfer() -> None:
        await upload(stored, peer.kill)
        assert await stored.read() == DATA
        await peer.start()

    peer = stored.region.nodes[f"n{stored.blob.stores[0]}"]
    await assert_no_buffers_in_cycles(transfer)
