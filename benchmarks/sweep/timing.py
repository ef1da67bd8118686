"""Times one case on each server in turns."""

from __future__ import annotations

import asyncio
import itertools
import statistics
import subprocess
import time
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, Final

import uvloop
from botocore.exceptions import BotoCoreError, ClientError

from benchmarks.bench.target import TargetRefused
from benchmarks.sweep.client import Client, Request, WrongAnswer
from benchmarks.sweep.scene import BATCH, Case, Requests, Scene

MIN_BATCH: Final = 8
BATCH_TIMEOUT_SECONDS: Final = 120
_FAILURES: Final = (WrongAnswer, TargetRefused, ClientError, BotoCoreError, OSError, subprocess.TimeoutExpired)


@dataclass(frozen=True, slots=True)
class Effort:
    clients: Sequence[int]
    rounds: int
    seconds: float
    """How long a server's turn lasts at least, including the preparation of its requests."""


@dataclass(slots=True)
class Timings:
    """The results of one case through one transport."""

    case: str
    transport: str
    milliseconds: dict[int, dict[str, float]] = field(default_factory=dict)
    """By number of clients and by server: the median time of a request, or of a batch divided by its requests."""
    failures: dict[str, str] = field(default_factory=dict)
    """The first wrong answer of each server that gave one. Such a server has no times."""


def time_case(case: Case, transport: str, scenes: Sequence[Scene], effort: Effort) -> Timings:
    timings = Timings(case.name, transport)
    taking_part = {scene.server.name: scene for scene in scenes if case.compared or scene.server.node}
    sources: dict[str, Requests] = {}
    samples = defaultdict[tuple[int, str], list[float]](list)
    counts = [count for count in effort.clients if count == 1 or case.concurrent]
    for clients, number in itertools.product(counts, range(effort.rounds)):
        for name in list(taking_part)[:: -1 if number % 2 else 1]:
            if name in timings.failures:
                continue
            try:
                if name not in sources:
                    sources[name] = case.requests(taking_part[name])
                size = clients if case.slow else max(MIN_BATCH, min(2 * clients, BATCH))
                turn = _turn(sources[name], clients, size, effort.seconds, warm_up=not number)
                samples[clients, name] += uvloop.run(turn)
            except _FAILURES as failure:
                timings.failures[name] = str(failure) or repr(failure)
    for name, scene in taking_part.items():
        try:
            scene.cleanup.close()
        except _FAILURES as failure:
            timings.failures.setdefault(name, f"cleaning up: {failure}")
    for (clients, name), seconds in samples.items():
        if name not in timings.failures:
            timings.milliseconds.setdefault(clients, {})[name] = 1000 * statistics.median(seconds)
    return timings


async def _turn(source: Requests, count: int, size: int, seconds: float, *, warm_up: bool) -> list[float]:
    """Send batches of `size` requests from `count` clients, and return samples of the seconds per request."""
    clients = [Client() for _ in range(count)]
    try:
        if warm_up:
            await _batch(list(itertools.islice(source, count)), clients)
        samples: list[float] = []
        deadline = time.monotonic() + seconds
        while not samples or time.monotonic() < deadline:
            moments = await _batch(list(itertools.islice(source, size)), clients)
            if count == 1:
                samples += (end - start for start, end in itertools.pairwise(moments))
            else:
                samples.append((moments[-1] - moments[0]) / size)
        return samples
    finally:
        for client in clients:
            await client.closing.aclose()


async def _batch(requests: list[Request], clients: list[Client]) -> list[float]:
    """Send the requests, and return the time of the start and of each answer. The answers are checked afterwards."""
    waiting, answers = iter(requests), list[tuple[Request, Any]]()

    async def work(client: Client) -> None:
        for request in waiting:
            answers.append((request, await request.send(client)))
            moments.append(time.perf_counter())

    async with asyncio.timeout(BATCH_TIMEOUT_SECONDS):
        for client in clients:
            await requests[0].connect(client)
        moments = [time.perf_counter()]
        outcomes = await asyncio.gather(*map(work, clients), return_exceptions=True)
    for failure in filter(None, outcomes):
        raise failure
    for request, answer in answers:
        request.check(answer)
    return moments
