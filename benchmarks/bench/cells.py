"""Measures benchmark cells. A cell is one combination of operation, object size and client count.

The targets alternate (A B A B ...), so that ratios stay valid when the machine's speed drifts. Signing, seeding,
verification and cleanup are not timed.
"""

from __future__ import annotations

import hashlib
import itertools
import os
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field
from pathlib import Path

from benchmarks.bench.loadgen import Driver, Outcome, Request
from benchmarks.bench.target import Target, TargetRefused

OPERATIONS = ("put", "get", "list", "delete")
MAX_DIFFERENT_KEYS_READ = 1000
MAX_BYTES_KEPT = 2 << 30
"""The most data, per object size and target, that is kept for later GET and DELETE cells."""
MAX_BYTES_LEFT = 1 << 30
"""The most data, per object size, that is left undeleted on a disposable target."""
SYNCED_BYTES = 1 << 20
SEED_OBJECTS = 64
LIST_KEYS = 1000
UNHURRIED_SECONDS = 600.0
"""The timeout for setup and cleanup."""


@dataclass(frozen=True, slots=True)
class Limits:
    """The limits for one round of one cell on one target."""

    seconds: float
    requests: int
    bytes: int

    def requests_of(self, size: int, clients: int) -> int:
        return max(min(self.requests, self.bytes // max(size, 1)), clients)


@dataclass(frozen=True, slots=True)
class Sample:
    outcome: Outcome
    cpu_seconds: float
    rss_mib: float
    pss_mib: float

    @property
    def cpu_ms_per_request(self) -> float:
        return self.cpu_seconds / self.outcome.requests * 1e3 if self.outcome.requests else 0.0


@dataclass(slots=True)
class Cell:
    """The results of a cell. `samples` maps each target's name to one sample per round."""

    operation: str
    size: int
    clients: int
    samples: dict[str, list[Sample]] = field(default_factory=dict)


class Body:
    """A file of random bytes. Each request body is a prefix of it."""

    def __init__(self, path: Path, size: int) -> None:
        self.path = path
        self._digests: dict[int, str] = {}
        with path.open("wb") as file:
            for written in range(0, size, 1 << 20):
                file.write(_random_block(min(1 << 20, size - written)))

    def sha256(self, size: int) -> str:
        if size not in self._digests:
            digest, left = hashlib.sha256(), size
            with self.path.open("rb") as file:
                while left:
                    block = file.read(min(left, 1 << 20))
                    digest.update(block)
                    left -= len(block)
            self._digests[size] = digest.hexdigest()
        return self._digests[size]


def _random_block(size: int) -> bytes:
    with open("/dev/urandom", "rb") as source:
        return source.read(size)


class Bench:
    def __init__(
        self,
        targets: list[Target],
        driver: Driver,
        body: Body,
        limits: Limits,
        rounds: int,
        *,
        watch: Callable[[], AbstractContextManager[None]] = nullcontext,
    ) -> None:
        """`watch` returns a context manager that wraps each timed run."""
        self._targets = targets
        self._driver = driver
        self._body = body
        self._limits = limits
        self._rounds = rounds
        self._watch = watch
        self._stored: dict[tuple[str, int], list[str]] = {}
        self._serial = itertools.count()
        self._cells_left = 0

    def run(self, operations: list[str], sizes: list[int], clients: list[int]) -> Iterator[Cell]:
        """Yield each cell once all its rounds have finished."""
        for size in sizes:
            for operation in operations:
                if operation == "list" and size != sizes[0]:
                    continue  # The cost of a listing does not depend on object size.
                self._cells_left = self._rounds * len(clients)
                for count in clients:
                    cell = Cell(operation, size, count, {target.name: [] for target in self._targets})
                    for _ in range(self._rounds):
                        for target in self._targets:
                            self._write_back(size)
                            cell.samples[target.name].append(self._sample(target, operation, size, count))
                        self._cells_left -= 1
                    yield cell
            for target in self._targets:
                stored = self._stored.pop((target.name, size), [])
                if not target.disposable or len(stored) * size > MAX_BYTES_LEFT:
                    self._drop(target, size, stored)

    def _write_back(self, size: int) -> None:
        """Flush dirty pages, so that one target's unsynced writes do not slow down the next target."""
        if len(self._targets) > 1 and size >= SYNCED_BYTES:
            os.sync()

    def _sample(self, target: Target, operation: str, size: int, clients: int) -> Sample:
        """Measure one round. A failure is recorded in the sample, so that the other targets still run."""
        try:
            return self._measure(target, operation, size, clients)
        except TargetRefused as problem:
            return Sample(Outcome(0, 1, 0, 0.0, 0.0, 0.0, 0.0, 0, 0, str(problem)), 0.0, 0.0, 0.0)

    def _measure(self, target: Target, operation: str, size: int, clients: int) -> Sample:
        if operation == "put":
            return self._put(target, size, clients)
        keys = self._stored.get((target.name, size)) or self._seed(target, size)
        if operation == "get":
            return self._get(target, keys, size, clients)
        if operation == "list":
            return self._list(target, keys, size, clients)
        return self._delete(target, size, clients)

    def _timed(
        self, target: Target, requests: list[Request], clients: int, *, wrap: bool, most: int, body: Path | None = None
    ) -> Sample:
        before = target.cost()
        with self._watch():
            outcome = self._driver.run(
                target, requests, clients=clients, seconds=self._limits.seconds, most=most, wrap=wrap, body=body
            )
        cpu_seconds = target.cost().cpu_seconds - before.cpu_seconds
        memory = target.cost(memory=True)
        return Sample(outcome, cpu_seconds, memory.rss_mib, memory.pss_mib)

    def _puts(self, target: Target, keys: list[str], size: int) -> list[Request]:
        digest = self._body.sha256(size)
        return [Request(target.head("PUT", key, body_bytes=size, body_sha256=digest), size) for key in keys]

    def _put(self, target: Target, size: int, clients: int) -> Sample:
        most = self._limits.requests_of(size, clients)
        folder = f"{size}/{next(self._serial):04d}"
        keys = [f"{folder}/{number:06d}" for number in range(most)]
        requests = self._puts(target, keys, size)
        sample = self._timed(target, requests, clients, wrap=False, most=most, body=self._body.path)
        stored = self._stored.setdefault((target.name, size), [])
        # Requests start in order and all of them finish, so the stored keys are a prefix of `keys`.
        stored += keys[: sample.outcome.requests] if not sample.outcome.errors else []
        kept = max(MAX_BYTES_KEPT // max(size, 1), 1)
        self._drop(target, size, stored[kept:])
        del stored[kept:]
        return sample

    def _seed(self, target: Target, size: int) -> list[str]:
        count = max(min(SEED_OBJECTS, self._limits.bytes // max(size, 1)), 1)
        keys = [f"{size}/seed/{number:06d}" for number in range(count)]
        outcome = self._driver.run(
            target,
            self._puts(target, keys, size),
            clients=min(4, count),
            seconds=UNHURRIED_SECONDS,
            most=count,
            wrap=False,
            body=self._body.path,
        )
        if outcome.requests != count:
            raise TargetRefused(f"{target.name}: {outcome.errors} of {count} PUTs failed: {outcome.excerpt}")
        self._stored[(target.name, size)] = keys
        return keys

    def _get(self, target: Target, keys: list[str], size: int, clients: int) -> Sample:
        status, data = target.call("GET", keys[0])
        if status != 200 or hashlib.sha256(data).hexdigest() != self._body.sha256(size):
            raise TargetRefused(
                f"{target.name}: GET {keys[0]} gave status {status}, {len(data)} bytes, not what was put"
            )
        read = keys[:: max(len(keys) // MAX_DIFFERENT_KEYS_READ, 1)][:MAX_DIFFERENT_KEYS_READ]
        requests = [Request(target.head("GET", key), reply_bytes=size) for key in read]
        return self._timed(target, requests, clients, wrap=True, most=self._limits.requests_of(size, clients) * 4)

    def _list(self, target: Target, keys: list[str], size: int, clients: int) -> Sample:
        query = {"list-type": "2", "prefix": f"{size}/", "max-keys": str(LIST_KEYS)}
        status, answer = target.call("GET", query=query)
        listed = answer.count(b"<Key>")
        if status != 200 or listed != min(len(keys), LIST_KEYS):
            wanted = min(len(keys), LIST_KEYS)
            if status != 200 or listed < wanted:
                raise TargetRefused(f"{target.name}: LIST gave status {status} and {listed} keys, not {wanted}")
        requests = [Request(target.head("GET", "", query=query))]
        return self._timed(target, requests, clients, wrap=True, most=self._limits.requests)

    def _delete(self, target: Target, size: int, clients: int) -> Sample:
        stored = self._stored[(target.name, size)]
        count = min(max(len(stored) // max(self._cells_left, 1), 1), self._limits.requests)
        keys, self._stored[(target.name, size)] = stored[:count], stored[count:]
        requests = [Request(target.head("DELETE", key)) for key in keys]
        return self._timed(target, requests, min(clients, count), wrap=False, most=count)

    def _drop(self, target: Target, size: int, keys: list[str]) -> None:
        if keys:
            requests = [Request(target.head("DELETE", key)) for key in keys]
            self._driver.run(
                target, requests, clients=8, seconds=UNHURRIED_SECONDS, most=len(keys), wrap=False, body=None
            )
