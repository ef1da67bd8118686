"""The drive and network tests, which each node runs on request."""

from __future__ import annotations

import asyncio
import os
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from statistics import median
from typing import Final

from anvil_site.node.cluster.node_calls import NodeCallFailed, NodeCalls
from anvil_site.node.drives.reserved_space import reserved_bytes
from dataplane.contracts.storage import StoreRecord
from dataplane.runtime.daemon_thread import start_in_daemon
from dataplane.shards.store.files import StoreDirectory
from dataplane.shards.store.layout import TEMPORARY_DIRECTORY

MAX_SECONDS: Final = 5.0
"""The longest phase of a test. Together with `_TIMEOUT_SECONDS`, it keeps a call within the peers' timeout."""
MAX_FILE_BYTES: Final = 1 << 30
_TIMEOUT_SECONDS: Final = 25.0
_BLOCK_BYTES: Final = 4 << 20
_BLOCKS_PER_SYNC: Final = 16
_CONNECTIONS: Final = 4
_LATENCY_SAMPLES: Final = 9

Rate = tuple[float, float]
"""The throughput in bytes per second, and the median latency of a small operation in seconds."""


def serve_tests(calls: NodeCalls, stores: Sequence[StoreRecord]) -> None:
    async def drive(number: int, seconds: float) -> dict[str, Rate]:
        store = next((each for each in stores if each.number == number), None)
        if store is None:
            raise NodeCallFailed(f"store {number} is not in the node's STORAGE_PATH")
        running = start_in_daemon("speedtest", lambda: _test_drive(store, min(seconds, MAX_SECONDS)))
        try:
            return await asyncio.wait_for(asyncio.wrap_future(running), _TIMEOUT_SECONDS)
        except TimeoutError:
            raise NodeCallFailed(f"the drive did not finish within {_TIMEOUT_SECONDS:g} s") from None

    async def network(peer: str, seconds: float) -> dict[str, Rate]:
        return {"send": await _test_link(calls, peer, min(seconds, MAX_SECONDS))}

    calls.functions |= {"test-drive": drive, "test-network": network, "ping": lambda: asyncio.sleep(0)}


def _test_drive(store: StoreRecord, seconds: float) -> dict[str, Rate]:
    """Write and read a file that has no name, so that it disappears even if the process is killed."""
    path = Path(store.path)
    free_bytes = StoreDirectory(store.number, path, store.id, reserve_bytes=reserved_bytes(path)).space().free_bytes
    blocks = min(MAX_FILE_BYTES, free_bytes // 10) // _BLOCK_BYTES
    if not blocks:
        raise NodeCallFailed("the drive is too full to be tested")
    with tempfile.TemporaryFile(dir=Path(store.path, TEMPORARY_DIRECTORY), buffering=0) as file:
        return {"write": _write(file.fileno(), blocks, seconds), "read": _read(file.fileno(), seconds)}


def _write(file: int, blocks: int, seconds: float) -> Rate:
    block, written, latencies = os.urandom(_BLOCK_BYTES), 0, []
    began = time.monotonic()
    for count in range(1, blocks + 1):
        written += os.write(file, block)
        # Early syncs keep a slow drive from accumulating more data than it can write in time.
        if count in (1, 2, 4, 8, blocks) or count % _BLOCKS_PER_SYNC == 0:
            os.fdatasync(file)
            if time.monotonic() - began >= seconds:
                break
    rate = written / (time.monotonic() - began)
    for _ in range(_LATENCY_SAMPLES):
        began = time.monotonic()
        os.write(file, block[:4096])
        os.fdatasync(file)
        latencies.append(time.monotonic() - began)
        if sum(latencies) >= seconds:
            break
    return rate, median(latencies)


def _read(file: int, seconds: float) -> Rate:
    size, buffer, position, latencies = os.fstat(file).st_size, bytearray(_BLOCK_BYTES), 0, []
    os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
    for number in range(_LATENCY_SAMPLES, 0, -1):
        began = time.monotonic()
        os.pread(file, 1, size * number // (_LATENCY_SAMPLES + 1))
        latencies.append(time.monotonic() - began)
    os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
    began = time.monotonic()
    while position < size and (not position or time.monotonic() - began < seconds):
        position += os.preadv(file, [buffer], position)
    return position / (time.monotonic() - began), median(latencies)


async def _test_link(calls: NodeCalls, peer: str, seconds: float) -> Rate:
    padding, latencies = os.urandom(1 << 20), []
    for _ in range(_LATENCY_SAMPLES):
        began = time.monotonic()
        await calls.call(peer, "ping")
        latencies.append(time.monotonic() - began)
    began = time.monotonic()

    async def send() -> int:
        sent = 0
        while not sent or time.monotonic() - began < seconds:
            await calls.call(peer, "ping", padding=padding)
            sent += len(padding)
        return sent

    sent_bytes = sum(await asyncio.gather(*(send() for _ in range(_CONNECTIONS))))
    return sent_bytes / (time.monotonic() - began), median(latencies)
