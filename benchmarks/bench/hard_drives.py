"""Measures Anvil and MinIO on six throttled drives (4+2), with eight clients and a cold cache.

Only one server runs at a time, so neither does background work during the other's turn.
"""

from __future__ import annotations

import os
import random
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from benchmarks.bench.cells import Body
from benchmarks.bench.loadgen import Driver, Request, binary
from benchmarks.bench.peers import Peer, Start, running_peer
from benchmarks.bench.process_cost import by_process, let_pass, settle
from benchmarks.bench.report import show_number, show_size, table_line
from benchmarks.bench.started import target_of
from benchmarks.bench.target import Target, TargetRefused
from benchmarks.bench.throttled_drives import ThrottledDrives
from tests.support.node_process import ROOT, Software, running_node
from tests.support.waiting import wait_until

DRIVES, CLIENTS = 6, 8
SMALL_BYTES, LARGE_BYTES, RANGE_BYTES = 100 << 10, 64 << 20, 64 << 10
OBJECTS = {SMALL_BYTES: 400, 3 << 20: 150, LARGE_BYTES: 16}
"""The number of objects of each size."""
RANGES = 400
PACK_SOON = {"PACK_AFTER_SECONDS": "10", "DELETE_GRACE_SECONDS": "10", "METADATA_SNAPSHOT_INTERVAL_SECONDS": "0"}
"""The options while small objects are written. By default, their first shards are released after half an hour."""
HEADINGS = ("operation", "server", "requests/s", "times the first", "reads", "KiB read", "writes", "flushes")


class Row(NamedTuple):
    operation: str
    rate: float | None
    work: Sequence[float]
    """The `DriveWork` for each request, or in each second if there are no requests."""


class Load:
    """The requests to one server, and their results."""

    def __init__(self, drives: ThrottledDrives, driver: Driver, body: Body) -> None:
        self.drives = drives
        self.rows: list[Row] = []
        self._driver = driver
        self._body = body

    @contextmanager
    def counting(self, operation: str, count: float) -> Iterator[Callable[[float], None]]:
        """Add a row with the drives' work during the block, divided by `count`. The callback takes its rate."""
        before, rates = self.drives.work(), list[float]()
        yield rates.append
        work = [(end - start) / count for start, end in zip(before, self.drives.work(), strict=True)]
        self.rows.append(Row(operation, rates[0] if rates else None, work))

    def put(self, target: Target, size: int) -> None:
        digest = self._body.sha256(size)
        heads = [target.head("PUT", key, body_bytes=size, body_sha256=digest) for key in _keys(size)]
        self._run(target, f"PUT {show_size(size)}", [Request(head, body_bytes=size) for head in heads])

    def remaining_phases(self, target: Target, idle_seconds: float) -> None:
        """Run everything that follows the small uploads."""
        if idle_seconds:
            let_pass(idle_seconds / 2)
            with self.counting("idle, each second", idle_seconds):
                let_pass(idle_seconds)
        for size in sorted(OBJECTS.keys() - {SMALL_BYTES}):
            self.put(target, size)
        for size in OBJECTS:
            requests = [Request(target.head("GET", key), reply_bytes=size) for key in _keys(size)]
            self._run_cold(target, f"GET {show_size(size)}", requests)
        chance, ranges = random.Random(1), []
        for key in chance.choices(_keys(LARGE_BYTES), k=RANGES):
            start = chance.randrange(LARGE_BYTES - RANGE_BYTES)
            header = f"Range: bytes={start}-{start + RANGE_BYTES - 1}\r\n\r\n".encode()
            ranges.append(Request(target.head("GET", key).removesuffix(b"\r\n") + header, reply_bytes=RANGE_BYTES))
        self._run_cold(target, f"{show_size(RANGE_BYTES)} of {show_size(LARGE_BYTES)}", ranges)

    def _run_cold(self, target: Target, operation: str, requests: Sequence[Request]) -> None:
        self.drives.empty_cache()
        target.call("HEAD")
        self._run(target, operation, requests)

    def _run(self, target: Target, operation: str, requests: Sequence[Request]) -> None:
        settle(target.pids, timeout=5, interval=0.5, idle_share=0.2)
        with self.counting(operation, len(requests)) as set_rate:
            limits = {"clients": CLIENTS, "seconds": 600, "most": len(requests)}
            outcome = self._driver.run(target, requests, **limits, wrap=False, body=self._body.path)
            if outcome.errors:
                raise TargetRefused(f"{target.name}: {outcome.errors} times, {operation} failed: {outcome.excerpt}")
            set_rate(outcome.requests_per_second)


def _keys(size: int) -> list[str]:
    return [f"{size}/{number:05}" for number in random.Random(size).sample(range(OBJECTS[size]), OBJECTS[size])]


def _measure_anvil(load: Load, folder: Path, software: Software, idle_seconds: float) -> None:
    load.drives.mount([folder / f"d{number + 1}" for number in range(DRIVES)])

    @contextmanager
    def running(options: Mapping[str, str]) -> Iterator[Target]:
        with running_node(folder, stores=DRIVES, options=options, software=software) as node:
            target = target_of(node, "anvil", disposable=True)
            target.make_bucket()
            settle(target.pids, timeout=15, interval=1, idle_share=0.2)
            load.drives.throttle(by_process(target.pids))
            yield target

    def are_released() -> bool:
        return sum(1 for _ in folder.glob("d1/shards/*/*/*")) < OBJECTS[SMALL_BYTES] // 10

    with running(PACK_SOON) as target:
        with load.counting(f"PUT {show_size(SMALL_BYTES)}, until packed and released", OBJECTS[SMALL_BYTES]):
            load.put(target, SMALL_BYTES)
            wait_until(are_released, "the small objects are packed, and their shards released", 300, 1)
    with running({}) as target:
        load.remaining_phases(target, idle_seconds)


def _measure_minio(load: Load, folder: Path, peer: Peer, program: str, idle_seconds: float) -> None:
    def start(program: str, folder: Path, nodes: int) -> Start:
        load.drives.mount([folder / f"drive{number}" for number in range(DRIVES)])
        return peer.start(program, folder, nodes)

    with running_peer(replace(peer, start=start), program, folder) as target:
        load.drives.throttle(by_process(target.pids))
        load.put(target, SMALL_BYTES)
        load.remaining_phases(target, idle_seconds)


def refusal(peers: Mapping[Peer, str]) -> str:
    """Return why the benchmark cannot run, or ""."""
    if os.geteuid() != 0:
        return "--hard-drives needs root, for loop devices and a control group"
    if others := [peer.name for peer in peers if peer.program != "minio"]:
        return f"--hard-drives compares only with minio and minio-encrypted; remove {', '.join(others)} from the peers"
    return ""


def measure(
    versions: Mapping[str, Software], peers: Mapping[Peer, str], directory: Path, scratch: Path, idle_seconds: float
) -> list[str]:
    """Measure each server, and return a Markdown table. The drives' images, about 3 GB, are kept in `scratch`."""
    driver, body = Driver(binary(ROOT / ".cache" / "bench"), scratch), Body(scratch / "body", LARGE_BYTES)
    programs = {peer.name: (peer, program) for peer, program in peers.items()}
    results: dict[str, dict[str, Row]] = {}
    for name in (*versions, *programs):
        with ExitStack() as stack:
            load, folder = Load(ThrottledDrives(stack, scratch), driver, body), directory / name.replace(" ", "-")
            if name in versions:
                _measure_anvil(load, folder, versions[name], idle_seconds)
            else:
                _measure_minio(load, folder, *programs[name], idle_seconds)
        for row in load.rows:
            results.setdefault(row.operation, {})[name] = row
    lines = [table_line(HEADINGS), "|---|---|--:|--:|--:|--:|--:|--:|"]
    for operation, rows in results.items():
        first = next(iter(rows.values())).rate
        for name, (_, rate, (reads, read_bytes, writes, flushes)) in rows.items():
            speed = (show_number(rate), f"{rate / first:.2f}") if rate and first else ("", "")
            work = f"{reads:.1f}", f"{read_bytes / 1024:,.0f}", f"{writes:.1f}", f"{flushes:.2f}"
            lines.append(table_line((operation, name, *speed, *work)))
    return lines
