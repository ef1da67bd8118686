"""Measures shard reads and writes between two processes that use the inter-node protocol over loopback.

    python -m benchmarks.peer_speed [directory]

For each shard size and concurrency, it prints MB/s (10^6 bytes) and the CPU microseconds per request of the client
(`asks`) and the server (`has`).
"""

from __future__ import annotations

import asyncio
import multiprocessing
import os
import sys
import tempfile
import time
from collections.abc import Awaitable, Callable
from multiprocessing.connection import Connection
from pathlib import Path
from uuid import UUID, uuid4

import uvloop

from benchmarks.engine_speed import tune_malloc
from dataplane.contracts.storage import Peer
from dataplane.transport.base import ShardFailure
from dataplane.transport.local import LocalLimits
from dataplane.transport.peers.auth import PeerKeys
from dataplane.transport.peers.client import PeerReadGroup, PeerWriteGroup
from dataplane.transport.peers.link import PeerLink, PeerSession
from tests.support.peers import SECRET, PeerNode

KIB = 1 << 10
CASES = [(size * KIB, clients) for size in (4, 256, 1024) for clients in (1, 16)]
SECONDS = 2.0
SHARDS = 32
STORE = 7


def serve(root: Path, talk: Connection) -> None:
    """Run the shard server. Send its port through `talk`, and then its CPU time on each request."""
    tune_malloc()

    async def run() -> None:
        node = PeerNode(root, "has", [STORE], limits=LocalLimits())
        await node.start()
        talk.send(node.port)
        loop = asyncio.get_running_loop()
        while await loop.run_in_executor(None, talk.recv):
            talk.send(time.process_time())
        await node.kill()
        node.transport.close()

    uvloop.run(run())


async def ask(port: int, used: Callable[[], float]) -> None:
    session = PeerSession(PeerKeys([SECRET]), "asks")
    link = PeerLink(session, Peer("has", (("127.0.0.1", port),)), lambda _store, _worked: None)
    for size, clients in CASES:
        data = os.urandom(size)
        names = [uuid4() for _ in range(SHARDS)]

        async def write(name: UUID, data: bytes = data) -> None:
            group = PeerWriteGroup(link, name, {0: STORE}, len(data), replacing=True)
            assert not await group.append({0: [data]}, {0: b"h" * 64})

        async def read(name: UUID, size: int = size) -> None:
            found = await PeerReadGroup(link, name, {0: STORE}, suspect=False).read([0], [(64, size)])
            assert not isinstance(found[0], ShardFailure) and len(found[0][0]) == size

        for what, action in (("write", write), ("read", read)):
            result = await timed(action, names, clients, size, used)
            print(f"{what} {size >> 10:5} KiB x{clients:<3} {result}", flush=True)
    await session.close()


async def timed(
    action: Callable[[UUID], Awaitable[None]], names: list[UUID], clients: int, size: int, used: Callable[[], float]
) -> str:
    for name in names:
        await action(name)
    count = 0
    began, own, other = time.perf_counter(), time.process_time(), used()

    async def client() -> None:
        nonlocal count
        while time.perf_counter() < began + SECONDS:
            count += 1
            await action(names[count % len(names)])

    await asyncio.gather(*(client() for _ in range(clients)))
    took = time.perf_counter() - began
    own, other = time.process_time() - own, used() - other
    return f"{count * size / took / 1e6:7.0f} MB/s {1e6 * own / count:7.0f} us asks {1e6 * other / count:7.0f} us has"


def main() -> None:
    tune_malloc()
    with tempfile.TemporaryDirectory(dir=sys.argv[1] if len(sys.argv) > 1 else None) as directory:
        ours, theirs = multiprocessing.Pipe()
        server = multiprocessing.get_context("spawn").Process(target=serve, args=(Path(directory), theirs))
        server.start()

        def used() -> float:
            ours.send(True)
            return float(ours.recv())

        try:
            uvloop.run(ask(ours.recv(), used))
        finally:
            ours.send(False)
            server.join()


if __name__ == "__main__":
    main()
