"""Repeats search queries and reports their latency and server CPU time."""

from __future__ import annotations

import json
import os
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, Final

from benchmarks.bench.target import Target
from benchmarks.watch_cost import percentile
from benchmarks.workloads.versions import Version

HEADING: Final = "| | p50 ms | p95 ms | CPU ms | answers |\n|---|--:|--:|--:|--:|"
WARMING: Final = 10
"""The number of untimed warm-up queries."""
TURN: Final = 20
"""The queries that one version answers before the next has its turn."""

Question = Callable[[], int]
"""A function that sends a different query on each call and returns the number of results."""


@dataclass(slots=True)
class _Timings:
    target: Target
    times_ms: list[float] = field(default_factory=list)
    cpu_seconds: float = 0
    found: int = 0

    def measure(self, questions: Iterable[Question]) -> None:
        before = self.target.cost().cpu_seconds
        for question in questions:
            began = time.perf_counter()
            self.found += question()
            self.times_ms.append((time.perf_counter() - began) * 1000)
        self.cpu_seconds += self.target.cost().cpu_seconds - before

    def line(self, name: str) -> str:
        count, p50, p95 = len(self.times_ms), percentile(self.times_ms, 50), percentile(self.times_ms, 95)
        return f"| {name} | {p50:.0f} | {p95:.0f} | {self.cpu_seconds / count * 1000:.1f} | {self.found / count:.1f} |"


def ask(name: str, target: Target, question: Question, count: int) -> None:
    """Time `count` queries after a warm-up, and print a table row."""
    for _ in range(WARMING):
        question()
    timings = _Timings(target)
    timings.measure([question] * count)
    print(timings.line(name))


def search_in_turns(name: str, versions: Sequence[Version], bucket: str, queries: Sequence[Mapping[str, Any]]) -> None:
    """Print a line of the table for each version. They take turns, so other load on the machine affects all alike."""
    timings = [_Timings(version.target) for version in versions]
    for each in timings:
        for query in queries[:WARMING]:
            _count_hits(each.target, bucket, query)
    for turn in batches(queries, TURN):
        for each in timings:
            each.measure(partial(_count_hits, each.target, bucket, query) for query in turn)
    for version, each in zip(versions, timings, strict=True):
        print(each.line(f"{name} ({version.name})"), flush=True)


def _count_hits(target: Target, bucket: str, query: Mapping[str, Any]) -> int:
    return len(search(target, bucket, query)["hits"])


def step(target: Target, what: str, count: int, work: Callable[[], object]) -> None:
    """Run `work`, and print its elapsed time and the CPU time per item."""
    began, used = time.monotonic(), target.cost().cpu_seconds
    work()
    took, used = time.monotonic() - began, target.cost().cpu_seconds - used
    print(f"{what} in {took:.0f} s, {used / count * 1e6:.0f} us CPU each, {load_average()}", flush=True)


def search(target: Target, bucket: str, query: Mapping[str, Any], *, prefix: str = "") -> dict[str, Any]:
    asked = {"search": "", "prefix": prefix}
    status, body = replace(target, bucket=bucket).call("POST", query=asked, body=json.dumps(query).encode())
    assert status == 200, body
    found: dict[str, Any] = json.loads(body)
    return found


def load_average() -> str:
    return f"load of the machine {os.getloadavg()[0]:.0f} on {os.cpu_count()} cores"


def batches(items: Iterable[Any], size: int) -> Iterator[list[Any]]:
    some: list[Any] = []
    for item in items:
        some.append(item)
        if len(some) == size:
            yield some
            some = []
    if some:
        yield some
