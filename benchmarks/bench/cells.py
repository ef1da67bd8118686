"""Measures benchmark cells. A cell is one combination of operation, object size and client count.

The targets take turns, so that ratios stay valid when the machine's speed drifts. In its turn, a target runs all
operations for one size and client count. It therefore reads its objects before another target can evict them from the
page cache, and only one target at a time has large objects on disk. Signing, seeding, verification and cleanup are not
timed.
"""

from __future__ import annotations

import hashlib
import itertools
import math
import os
import time
import zlib
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from benchmarks.bench.loadgen import Driver, Outcome, Request
from benchmarks.bench.process_cost import disk_read_bytes, measure, settle
from benchmarks.bench.target import Target, TargetRefused

OPERATIONS = ("put", "get", "list", "delete")
MIXED_OPERATIONS = ("small-get-beside-put", "small-get-beside-get")
"""One client reads 1 KiB while the cell's clients transfer objects of at least `LARGE_BYTES`."""
RAMP_SECONDS = 0.5
MAX_DIFFERENT_KEYS_READ = 1000
MAX_DIFFERENT_BYTES_READ = 1 << 30
MAX_BYTES_LEFT = 4 << 30
"""The most data that stays on all disposable targets together. Deleting many small objects causes background work."""
LARGE_BYTES = 8 << 20
"""Objects of at least this size are always deleted at the end of their turn."""
BODY_OFFSETS = 1 << 20
WARM_UP_SIZES = (1 << 10, 1 << 20)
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
    total_seconds: float = math.inf
    """The time, over all rounds of one size and client count, after which a target starts no further round."""

    def requests_of(self, size: int, clients: int) -> int:
        """Return the most requests in a round: a multiple of `clients`, and at least one for each."""
        return max(min(self.requests, self.bytes // max(size, 1)) // clients, 1) * clients


@dataclass(frozen=True, slots=True)
class Sample:
    outcome: Outcome
    cpu_seconds: float
    rss_mib: float
    pss_mib: float
    disk_read_bytes: int = 0
    other_cores: float = 0.0
    """The average number of cores that the other targets used meanwhile."""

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
    """A file of random bytes. Each request body is a range of it."""

    def __init__(self, path: Path, size: int) -> None:
        self.path = path
        self._digests: dict[tuple[int, int], str] = {}
        self.size = size
        with path.open("wb") as file:
            for _ in range(0, size + BODY_OFFSETS, 1 << 20):
                file.write(os.urandom(1 << 20))

    def sha256(self, size: int, offset: int = 0) -> str:
        if (size, offset) not in self._digests:
            digest, left = hashlib.sha256(), size
            with self.path.open("rb") as file:
                file.seek(offset)
                while left:
                    block = file.read(min(left, 1 << 20))
                    digest.update(block)
                    left -= len(block)
            self._digests[size, offset] = digest.hexdigest()
        return self._digests[size, offset]


@dataclass(slots=True)
class Turn:
    """One target's share of a round. `objects` maps each stored key to the offset of its content in the body file."""

    target: Target
    size: int
    clients: int
    objects: dict[str, int] = field(default_factory=dict)
    written: int = 0
    started_at: float = field(default_factory=time.time)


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
        on_turn: Callable[[Turn, list[Cell]], None] | None = None,
    ) -> None:
        """`watch` returns a context manager that wraps each timed run. `on_turn` is called after each turn."""
        self._targets = targets
        self._driver = driver
        self._body = body
        self._limits = limits
        self._rounds = rounds
        self._watch = watch
        self._on_turn = on_turn
        self._serial = itertools.count()
        self._bytes_left: Counter[str] = Counter()
        self._bodies_used: Counter[tuple[str, int]] = Counter()

    def warm_up(self, clients: int) -> None:
        """Send untimed requests, so that no round pays for loading code or connecting to databases and other nodes."""
        for target, size in itertools.product(self._targets, WARM_UP_SIZES):
            turn = Turn(target, min(size, self._body.size), clients)
            self._seed(turn, clients)
            self._untimed(turn, self._gets(turn) * 2)
            self._clean_up(turn)

    def run(self, operations: list[str], sizes: list[int], clients: list[int]) -> Iterator[Cell]:
        """Yield each cell once all its rounds have finished."""
        for size, count in itertools.product(sizes, clients):
            cells = [
                Cell(operation, size, count, {target.name: [] for target in self._targets})
                for operation in operations
                if operation != "list" or size == sizes[0]  # The cost of a listing does not depend on object size.
                if operation not in MIXED_OPERATIONS or size >= LARGE_BYTES
            ]
            spent = {target.name: 0.0 for target in self._targets}
            for number in range(self._rounds if cells else 0):
                for target in reversed(self._targets) if number % 2 else self._targets:
                    if spent[target.name] >= self._limits.total_seconds:
                        continue
                    self._settle(self._targets)
                    turn = Turn(target, size, count)
                    for cell in cells:
                        cell.samples[target.name].append(self._sample(turn, cell.operation))
                    self._clean_up(turn)
                    spent[target.name] += time.time() - turn.started_at
                    if self._on_turn:
                        self._on_turn(turn, cells)
            yield from cells

    def _settle(self, targets: list[Target]) -> None:
        settle({pid for target in targets for pid in target.pids}, timeout=5, interval=0.1, idle_share=0.35)

    def _sample(self, turn: Turn, operation: str) -> Sample:
        """Measure one round. A failure is recorded in the sample, so that the other targets still run."""
        try:
            if operation != "put" and not turn.objects:
                self._seed(turn, max(min(SEED_OBJECTS, self._limits.bytes // max(turn.size, 1)), 1))
            if operation in MIXED_OPERATIONS:
                return self._mixed(turn, uploads=operation.endswith("put"))
            return {"put": self._put, "get": self._get, "list": self._list, "delete": self._delete}[operation](turn)
        except TargetRefused as problem:
            return Sample(Outcome(0, 1, 0, 0.0, 0.0, 0.0, 0.0, 0, 0, str(problem)), 0.0, 0.0, 0.0)

    def _timed(self, turn: Turn, requests: list[Request], *, repeat_up_to: int = 0) -> Sample:
        target = turn.target
        others = {pid for other in self._targets for pid in other.pids} - target.pids
        if others or target.more_ports:
            os.sync()  # Earlier writes and deletions must not compete for the disk.
        before, others_before, read_before = target.cost(), measure(others), disk_read_bytes(target.pids)
        with self._watch():
            outcome = self._driver.run(
                target,
                requests,
                clients=turn.clients,
                seconds=self._limits.seconds,
                most=repeat_up_to or len(requests),
                wrap=bool(repeat_up_to),
                body=self._body.path,
            )
        other_seconds = measure(others).cpu_seconds - others_before.cpu_seconds
        if not repeat_up_to:
            self._settle([target])  # Work that follows the response to a write counts towards its CPU time.
        after = target.cost(memory=True)
        return Sample(
            outcome,
            after.cpu_seconds - before.cpu_seconds,
            after.rss_mib,
            after.pss_mib,
            disk_read_bytes(target.pids) - read_before,
            other_seconds / outcome.seconds if outcome.seconds else 0.0,
        )

    def _untimed(self, turn: Turn, requests: list[Request]) -> None:
        count, body = len(requests), self._body.path
        outcome = self._driver.run(
            turn.target,
            requests,
            clients=max(turn.clients, 4),
            seconds=UNHURRIED_SECONDS,
            most=count,
            wrap=False,
            body=body,
        )
        if outcome.requests != count:
            method = requests[0].head.split()[0].decode()
            raise TargetRefused(f"{turn.target.name}: {outcome.errors} of {count} {method}s failed: {outcome.excerpt}")

    def _puts(self, turn: Turn, count: int) -> dict[str, Request]:
        """Return PUTs of new keys. Their bodies differ, because Garage stores identical blocks only once."""
        size, serial = turn.size, next(self._serial)
        first = zlib.crc32(str(size).encode()) + self._bodies_used[turn.target.name, size] + turn.written
        requests = {}
        for number in range(count):
            key, offset = f"{size}/{serial:04d}/{number:06d}", (first + number) % BODY_OFFSETS
            head = turn.target.head("PUT", key, body_bytes=size, body_sha256=self._body.sha256(size, offset))
            requests[key] = Request(head, size, body_offset=offset)
        return requests

    def _record(self, turn: Turn, puts: dict[str, Request], count: int) -> None:
        """Record the keys of the first `count` PUTs. The load generator sends requests in order."""
        turn.objects |= {key: put.body_offset for key, put in itertools.islice(puts.items(), count)}
        turn.written += count

    def _put(self, turn: Turn) -> Sample:
        puts = self._puts(turn, self._limits.requests_of(turn.size, turn.clients))
        sample = self._timed(turn, list(puts.values()))
        self._record(turn, puts, sample.outcome.requests + sample.outcome.errors)
        return sample

    def _seed(self, turn: Turn, count: int) -> None:
        puts = self._puts(turn, count)
        self._record(turn, puts, count)
        self._untimed(turn, list(puts.values()))

    def _gets(self, turn: Turn) -> list[Request]:
        count = max(min(MAX_DIFFERENT_KEYS_READ, MAX_DIFFERENT_BYTES_READ // max(turn.size, 1)), 1)
        return [Request(turn.target.head("GET", key), reply_bytes=turn.size) for key in list(turn.objects)[-count:]]

    def _get(self, turn: Turn) -> Sample:
        key, offset = next(iter(turn.objects.items()))
        status, data = turn.target.call("GET", key)
        if status != 200 or hashlib.sha256(data).hexdigest() != self._body.sha256(turn.size, offset):
            raise TargetRefused(
                f"{turn.target.name}: GET {key} gave status {status}, {len(data)} bytes, not what was put"
            )
        requests = self._gets(turn)
        if turn.size >= LARGE_BYTES:
            self._untimed(turn, requests)  # Large writes may bypass the page cache.
        return self._timed(turn, requests, repeat_up_to=self._limits.requests_of(turn.size, turn.clients) * 4)

    def _mixed(self, turn: Turn, *, uploads: bool) -> Sample:
        """Return the outcome of the small reads. Their CPU time cannot be separated from that of the transfers."""
        small, seconds = Turn(turn.target, 1 << 10, 1), self._limits.seconds
        self._seed(small, 1)
        puts = self._puts(turn, turn.clients if uploads else 0)
        self._record(turn, puts, len(puts))
        repeat = partial(self._driver.run, turn.target, most=self._limits.requests, wrap=True, body=self._body.path)
        with ThreadPoolExecutor(1) as thread:
            bulk = list(puts.values()) or self._gets(turn)
            transfers = thread.submit(repeat, bulk, clients=turn.clients, seconds=seconds + 2 * RAMP_SECONDS)
            repeat(self._gets(small), clients=1, seconds=RAMP_SECONDS)
            outcome = repeat(self._gets(small), clients=1, seconds=seconds)
        self._untimed(small, self._deletes(small))
        if (background := transfers.result()).errors:
            outcome = replace(background, requests=0)
        cost = turn.target.cost(memory=True)
        return Sample(outcome, 0.0, cost.rss_mib, cost.pss_mib)

    def _list(self, turn: Turn) -> Sample:
        query = {"list-type": "2", "prefix": f"{turn.size}/", "max-keys": str(LIST_KEYS)}
        if len(turn.objects) < LIST_KEYS and turn.size * LIST_KEYS <= LARGE_BYTES:
            self._seed(turn, LIST_KEYS - len(turn.objects))  # Every target must return a full page.
        status, answer = turn.target.call("GET", query=query)
        listed, wanted = answer.count(b"<Key>"), min(len(turn.objects), LIST_KEYS)
        if status != 200 or listed < wanted:
            raise TargetRefused(f"{turn.target.name}: LIST gave status {status} and {listed} keys, not {wanted}")
        return self._timed(
            turn, [Request(turn.target.head("GET", "", query=query))], repeat_up_to=self._limits.requests
        )

    def _deletes(self, turn: Turn) -> list[Request]:
        return [Request(turn.target.head("DELETE", key)) for key in turn.objects]

    def _delete(self, turn: Turn) -> Sample:
        sample = self._timed(turn, self._deletes(turn))
        if not sample.outcome.errors:
            turn.objects = dict(itertools.islice(turn.objects.items(), sample.outcome.requests, None))
        return sample

    def _clean_up(self, turn: Turn) -> None:
        """Delete the turn's objects, unless they are small and there is room for them.

        Servers free the space of deleted objects minutes later, which would fill the disk and slow down another
        target's turn. The files of a disposable server are therefore removed immediately.
        """
        target, storage = turn.target, turn.target.storage
        left = self._bytes_left[target.name] + turn.written * turn.size
        if target.disposable and turn.size < LARGE_BYTES and left <= MAX_BYTES_LEFT // len(self._targets):
            self._bytes_left[target.name] = left
        elif storage and storage.shared_files:
            self._replace_bucket(target)
        else:
            if turn.objects:
                self._untimed(turn, self._deletes(turn))
            if storage and target.disposable:
                self._settle([target])
                storage.remove_files_since(turn.started_at)
                return  # The next turn can reuse these bodies and their digests.
        self._bodies_used[target.name, turn.size] += turn.written

    def _replace_bucket(self, target: Target) -> None:
        status, content = target.call("DELETE")
        if status != 204:
            raise TargetRefused(f"{target.name}: deleting the bucket failed with status {status}: {content[:300]!r}")
        target.bucket = f"bench-{next(self._serial)}"
        target.make_bucket()
        target.call("PUT", "first", body=bytes(4096))  # The first write creates the bucket's files.
