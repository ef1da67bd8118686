"""Measures the memory and CPU use of idle watches, and then the latency of events under load.

    python -m benchmarks.watch_cost [--watches 1000] [--seconds 60] [--puts 1000]

Latency runs from when the database records a change, just before the commit, until the client receives it. The idle
watches stay open during this measurement.
"""

from __future__ import annotations

import argparse
import asyncio
import hashlib
import json
import tempfile
import time
from collections.abc import Sequence
from datetime import datetime
from pathlib import Path

import uvloop

from benchmarks.bench.process_cost import let_pass
from benchmarks.bench.signing import Signer
from benchmarks.bench.target import Target
from benchmarks.idle_cost import use_by_role
from tests.support.node_process import RunningNode, running_node
from tests.support.waiting import until

CONNECTIONS = 32
"""The number of connections that send PUTs."""
BODY = b"x" * 1024
SETTLE_SECONDS = 60.0
"""The time allowed for the node's startup work to finish."""
QUIET_SECONDS = 10.0
"""The delay between opening the watches and measuring them."""
MANY = {"MAX_WATCHES": "8192"}
"""The limit is raised because connections are not spread evenly over the workers."""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--watches", type=int, default=1000)
    parser.add_argument("--seconds", type=float, default=60.0, help="how long each measurement takes")
    parser.add_argument("--puts", type=int, default=1000, help="of 1 KiB, in a second")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="anvil-watches-") as directory:
        Path(directory).chmod(0o755)
        with running_node(Path(directory), options=MANY) as node:
            uvloop.run(measure(node, arguments.watches, arguments.seconds, arguments.puts))


async def measure(node: RunningNode, watches: int, seconds: float, puts: int) -> None:
    signer = Signer(node.access_key, node.secret_key, node.region)
    target = Target("node", "127.0.0.1", node.port, signer, "watched", {node.pid})
    target.make_bucket()
    await asyncio.to_thread(let_pass, SETTLE_SECONDS)
    before = await idle(node, target, seconds)
    print(f"without watches: {before[0]:.2%} of a core, {before[1]:.0f} MiB", flush=True)
    opened = [await watch(target, "idle/") for _ in range(watches)]
    await asyncio.to_thread(let_pass, QUIET_SECONDS)
    after = await idle(node, target, seconds)
    print(f"{watches} watches: {after[0] - before[0]:.2%} of a core, {after[1] - before[1]:.0f} MiB more", flush=True)
    reader, writer = await watch(target, "busy/")
    lags: list[float] = []
    listening = asyncio.create_task(note_lags(reader, lags))
    began = time.monotonic()
    done = sum(await asyncio.gather(*(put(target, number, seconds, puts) for number in range(CONNECTIONS))))
    took = time.monotonic() - began
    await until(lambda: len(lags) == done, "all changes are there")
    listening.cancel()
    for each in (writer, *(writer for _, writer in opened)):
        each.close()
    shares = ", ".join(f"p{share:g} {percentile(lags, share) * 1000:.0f} ms" for share in (50, 99, 99.9))
    print(f"lag at {done / took:.0f} puts a second: {shares}, longest {max(lags) * 1000:.0f} ms")


async def idle(node: RunningNode, target: Target, seconds: float) -> tuple[float, float]:
    """Return the node's CPU usage in cores over `seconds`, and its memory use in MiB."""
    used, began = cpu_seconds(node), time.monotonic()
    await asyncio.to_thread(let_pass, seconds)
    return (cpu_seconds(node) - used) / (time.monotonic() - began), target.cost(memory=True).pss_mib


def cpu_seconds(node: RunningNode) -> float:
    return sum(use.cpu_seconds for use in use_by_role(node.pid).values())


async def watch(target: Target, prefix: str) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Open a watch and wait for its first bookmark."""
    head = target.head("GET", "", query={"events": "s3:*", "prefix": prefix})
    reader, writer = await asyncio.open_connection(target.address, target.port)
    writer.write(head.replace(b"\r\n\r\n", b"\r\nAccept: text/event-stream\r\n\r\n"))
    await reader.readuntil(b"event: bookmark")
    return reader, writer


async def note_lags(reader: asyncio.StreamReader, lags: list[float]) -> None:
    while line := await reader.readline():
        now = time.time()
        if line.startswith(b'data: {"'):
            lags.append(now - datetime.fromisoformat(json.loads(line[6:])["eventTime"]).timestamp())


async def put(target: Target, number: int, seconds: float, puts: int) -> int:
    """Send one connection's share of the PUTs at a fixed rate, and return their count."""
    reader, writer = await asyncio.open_connection(target.address, target.port)
    digest, done, began = hashlib.sha256(BODY).hexdigest(), 0, time.monotonic()
    while (due := (done * CONNECTIONS + number) / puts) < seconds:
        await asyncio.sleep(max(0.0, began + due - time.monotonic()))
        writer.write(target.head("PUT", f"busy/{number}/{done}", body_bytes=len(BODY), body_sha256=digest) + BODY)
        reply = await reader.readuntil(b"\r\n\r\n")
        assert reply.startswith(b"HTTP/1.1 200 "), reply
        done += 1
    writer.close()
    return done


def percentile(values: Sequence[float], share: float) -> float:
    return sorted(values)[min(len(values) - 1, int(len(values) * share / 100))]


if __name__ == "__main__":
    main()
