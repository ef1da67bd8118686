"""Compares the performance of two nodes that differ only in the number of keys in a bucket.

    python -m benchmarks.many_keys [--keys 10000000] [--few 10000] [--rounds 3] [--scattered]

The objects are created by copying one database row, because uploading them would take hours. Rows are inserted in key
order, as a sync would write them. With `--scattered`, adjacent keys are far apart in the table.
"""

from __future__ import annotations

import argparse
import os
import random
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from statistics import median

import psycopg
from psycopg import sql

from anvil_durability.databases.postgres import REGIONAL_DATABASE, running_socket_dir, socket_url
from benchmarks.bench.loadgen import Driver, Outcome, Request, binary
from benchmarks.bench.process_cost import Cost
from benchmarks.bench.started import target_of
from benchmarks.bench.target import Target
from tests.support.node_process import ROOT, running_node

FOLDERS = 1_000
SEED = "seed"
BYTES = 100
REQUESTS = 4_000
"""The number of GETs that are signed before a run and then repeated. PUT runs sign more and do not repeat them."""
ROWS_AT_ONCE = 1_000_000


@dataclass(frozen=True, slots=True)
class Node:
    name: str
    keys: int
    storage: Path
    scattered: bool

    def folder(self, number: int) -> int:
        return number % FOLDERS if self.scattered else number // (self.keys // FOLDERS)

    def key(self, number: int) -> str:
        return f"{self.folder(number):03d}/{number:010d}"


def fill(primary_store: Path, target: Target, keys: Node) -> None:
    """Upload one object and copy its row to every key. Then vacuum and checkpoint, as PostgreSQL eventually would."""
    target.make_bucket()
    assert target.call("PUT", SEED, body=b"x" * BYTES)[0] == 200
    sockets = running_socket_dir(primary_store / "postgres")
    assert sockets is not None
    with psycopg.connect(socket_url(sockets, REGIONAL_DATABASE), autocommit=True) as connection:
        named = connection.execute(
            "SELECT column_name FROM information_schema.columns WHERE table_name = 'object_version' AND column_name "
            "NOT IN ('id', 'key') AND is_generated = 'NEVER' ORDER BY ordinal_position"
        )
        columns = sql.SQL(", ").join(sql.Identifier(name) for (name,) in named)
        copy = sql.SQL(
            "INSERT INTO object_version (key, {columns}) SELECT lpad(({folder})::text, 3, '0') || '/' || "
            "lpad(n::text, 10, '0'), {columns} FROM object_version, generate_series({first}, {last}) AS n "
            "WHERE key = {seed}"
        )
        folder = sql.SQL("n % {}" if keys.scattered else "n / {}").format(
            FOLDERS if keys.scattered else keys.keys // FOLDERS
        )
        for first in range(0, keys.keys, ROWS_AT_ONCE):
            last = min(first + ROWS_AT_ONCE, keys.keys) - 1
            connection.execute(copy.format(columns=columns, folder=folder, first=first, last=last, seed=SEED))
        connection.execute("VACUUM ANALYZE object_version")
        connection.execute("CHECKPOINT")


def measured(target: Target, driver: Driver, keys: Node) -> dict[str, Callable[[int, float], Outcome]]:
    """Return a function for each operation that measures it with a given client count and duration."""
    chance = random.Random(keys.keys)
    numbers = [chance.randrange(keys.keys) for _ in range(REQUESTS)]
    fresh = (f"{number % FOLDERS:03d}/new-{number}" for number in iter(lambda: chance.getrandbits(60), None))

    def run(requests: list[Request], clients: int, seconds: float, *, wrap: bool = True) -> Outcome:
        outcome = driver.run(target, requests, clients=clients, seconds=seconds, most=1_000_000, wrap=wrap)
        assert not outcome.errors, outcome.excerpt
        return outcome

    def put(clients: int, seconds: float) -> Outcome:
        requests = [Request(target.head("PUT", next(fresh))) for _ in range(REQUESTS * 4)]
        return run(requests, clients, seconds, wrap=False)

    def get(clients: int, seconds: float) -> Outcome:
        return run([Request(target.head("GET", keys.key(number))) for number in numbers], clients, seconds)

    def page(clients: int, seconds: float) -> Outcome:
        early = [keys.key(number) for number in numbers if keys.folder(number) < FOLDERS * 0.9][:200]  # Full pages.
        queries = ({"list-type": "2", "start-after": after} for after in early)
        return run([Request(target.head("GET", "", query=query)) for query in queries], clients, seconds)

    def folders(clients: int, seconds: float) -> Outcome:
        return run([Request(target.head("GET", "", query={"list-type": "2", "delimiter": "/"}))], clients, seconds)

    return {"PUT": put, "GET": get, "LIST, 1,000 keys": page, f"LIST, {FOLDERS:,} folders": folders}


def starts(nodes: list[Node], rounds: int) -> Iterator[tuple[str, float]]:
    """Start each node once per round, and yield its name and the seconds until it is ready."""
    for _ in range(rounds):
        for node in nodes:
            began = time.monotonic()
            with running_node(node.storage):
                yield node.name, time.monotonic() - began


def memory(cost: Cost) -> str:
    return f"{cost.own_mib:.0f} MiB"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--keys", type=int, default=10_000_000)
    parser.add_argument("--few", type=int, default=10_000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--scattered", action="store_true", help="keys written in another order than that of listings")
    parser.add_argument("--seconds", type=float, default=3.0, help="of one operation in one round")
    parser.add_argument("--directory", type=Path, help="where the data goes (some 6 GB for 10 million keys)")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="anvil-keys-", dir=options.directory) as scratch:
        folder = Path(scratch)
        folder.chmod(0o755)
        nodes = [
            Node(f"{count:,}", count, folder / str(count), options.scattered) for count in (options.few, options.keys)
        ]
        for node in nodes:
            with running_node(node.storage) as running:
                fill(running.storage[0], target_of(running, node.name, disposable=True), node)
        os.sync()
        compare(nodes, Driver(binary(ROOT / ".cache" / "bench"), folder), options.rounds, options.seconds)


def compare(nodes: list[Node], driver: Driver, rounds: int, seconds: float) -> None:
    few, many = nodes
    print(f"| | clients | {few.name} keys | {many.name} keys | ratio |\n|---|--:|--:|--:|--:|", flush=True)
    took: dict[str, list[float]] = {node.name: [] for node in nodes}
    for name, start_seconds in starts(nodes, rounds):
        took[name].append(start_seconds)
    fast, slow = (median(took[node.name]) for node in nodes)
    print(f"| start | | {fast:.1f} s | {slow:.1f} s | {slow / fast:.2f} |", flush=True)
    with ExitStack() as open_nodes:
        targets = [
            target_of(open_nodes.enter_context(running_node(node.storage)), node.name, disposable=True)
            for node in nodes
        ]
        at_start = [target.cost(memory=True) for target in targets]
        runs = [measured(target, driver, node) for target, node in zip(targets, nodes, strict=True)]
        for operation in runs[0]:
            for clients in (1, 16):
                pairs = [[run[operation](clients, seconds).requests_per_second for run in runs] for _ in range(rounds)]
                rates = [median(pair[which] for pair in pairs) for which in (0, 1)]
                ratio = median(pair[1] / pair[0] for pair in pairs)
                print(f"| {operation} | {clients} | {rates[0]:,.0f}/s | {rates[1]:,.0f}/s | {ratio:.2f} |", flush=True)
        at_end = [target.cost(memory=True) for target in targets]
    for when, costs in (("memory at the start", at_start), ("memory at the end", at_end)):  # Excludes shared buffers.
        ratio = costs[1].own_mib / costs[0].own_mib
        print(f"| {when} | | {memory(costs[0])} | {memory(costs[1])} | {ratio:.2f} |")


if __name__ == "__main__":
    main()
