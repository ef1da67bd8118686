"""Measures the speed and the space of small objects on one node with six stores (4+2), beside MinIO.

    python -m benchmarks.pack_cost --objects 100000 --size 32KiB

The sustained rate includes the time until packing has caught up. Reads come from the page cache. Anvil runs with its
defaults, except that its waiting periods are shortened.
"""

from __future__ import annotations

import argparse
import hashlib
import os
import random
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

import psycopg

from anvil_durability.databases.postgres import REGIONAL_DATABASE, running_socket_dir, socket_url
from benchmarks.bench.loadgen import Driver, Outcome, Request, binary
from benchmarks.bench.peers import Peer, running_peer, start_minio
from benchmarks.bench.started import target_of
from benchmarks.bench.target import Target
from benchmarks.idle_cost import use_by_role
from dataplane.contracts.packs import PACK_BYTES
from dataplane.runtime.sizes import parse_size
from tests.support.node_process import RunningNode, running_node
from tests.support.snapshots import object_files
from tests.support.waiting import wait_until

CLIENTS = 32
OPTIONS = {"PACK_AFTER_SECONDS": "5", "DELETE_GRACE_SECONDS": "1"}
DATABASE_COPIES = 3
TABLES = ["object_version", "blob", "pack", "pack_garbage", "staged_version", "retired_blobs"]
IS_SETTLED = """
    SELECT NOT EXISTS (
        SELECT FROM staged_version UNION ALL SELECT FROM pack_garbage UNION ALL SELECT FROM retired_blobs
        UNION ALL SELECT FROM pack WHERE live_bytes < size / 2 UNION ALL SELECT FROM blob WHERE refs = 0
    )
    """


class Load:
    def __init__(self, directory: Path, size: int) -> None:
        self.size, self._body = size, directory / "body"
        self._body.write_bytes(os.urandom(size))
        self._driver = Driver(binary(directory), directory)

    def run(self, target: Target, method: str, keys: Sequence[str]) -> Outcome:
        body = self._body.read_bytes() if method == "PUT" else b""
        digest, reply_bytes = hashlib.sha256(body).hexdigest(), self.size if method == "GET" else -1
        heads = (target.head(method, key, body_bytes=len(body), body_sha256=digest) for key in keys)
        requests = (Request(head, len(body), reply_bytes) for head in heads)
        outcome = self._driver.run(
            target, requests, clients=CLIENTS, seconds=850, most=len(keys), wrap=False, body=self._body
        )
        assert (outcome.errors, outcome.requests) == (0, len(keys)), outcome
        print(f"{target.name} {method}: {outcome.requests_per_second:,.0f}/s, p99 {outcome.p99_ms:.0f} ms", flush=True)
        return outcome


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--objects", type=int, default=100_000)
    parser.add_argument("--minio-objects", type=int, default=10_000)
    parser.add_argument("--size", type=parse_size, default="32KiB")
    arguments = parser.parse_args()
    keys = [f"{number // 1000:06}/{number:043}" for number in range(arguments.objects)]
    with tempfile.TemporaryDirectory(prefix="anvil-packs-") as name:
        directory = Path(name)
        load = Load(directory, arguments.size)
        with running_node(directory / "anvil", stores=6, options=OPTIONS) as node:
            measure_anvil(node, load, keys)
        if keys := keys[: arguments.minio_objects]:
            with running_peer(Peer("minio", "minio", start_minio), "minio", directory / "minio") as target:
                target.make_bucket()
                load.run(target, "PUT", keys)
                load.run(target, "GET", random.Random(1).sample(keys, len(keys)))


def measure_anvil(node: RunningNode, load: Load, keys: Sequence[str]) -> None:
    target, shuffled = target_of(node, "anvil", disposable=True), random.Random(1).sample(keys, len(keys))
    target.make_bucket()
    url = socket_url(running_socket_dir(node.storage[0] / "postgres"), REGIONAL_DATABASE)
    with psycopg.connect(url, autocommit=True) as database:

        def wait_for(query: str) -> None:
            wait_until(lambda: database.execute(query).fetchone()[0], query, 3600, 0.5)

        wait_for("SELECT count(*) = 2 FROM pg_stat_replication WHERE sync_state <> 'async'")
        before = use_by_role(node.pid)
        seconds = load.run(target, "PUT", keys).seconds
        began = time.monotonic()
        wait_for(f"SELECT coalesce(sum(size), 0) < {PACK_BYTES} FROM staged_version")
        print(f"anvil PUT, sustained: {len(keys) / (seconds + time.monotonic() - began):,.0f}/s")
        for role, use in use_by_role(node.pid).items():
            print(f"  {role}: {1000 * (use.cpu_seconds - before[role].cpu_seconds) / len(keys):.2f} ms of CPU each")
        wait_for(IS_SETTLED)
        wait_for(f"SELECT pg_relation_size(reltoastrelid) < {PACK_BYTES} FROM pg_class WHERE relname = '{TABLES[0]}'")
        report_space(node, database, len(keys), load.size)
        load.run(target, "GET", shuffled[:50_000])
        load.run(target, "DELETE", shuffled[len(keys) // 10 :])
        wait_for(IS_SETTLED)
        report_space(node, database, len(keys) // 10, load.size)


def report_space(node: RunningNode, database: psycopg.Connection, count: int, size: int) -> None:
    """Print the space without the journal and the write-ahead log. Each mirror counts as one copy of the tables."""
    query = "SELECT name, pg_total_relation_size(name) FROM unnest(%s::text[]) AS name"
    tables, files = dict(database.execute(query, [TABLES]).fetchall()), object_files(node.storage)
    in_shards, in_tables = sum(file.stat().st_blocks * 512 for file in files), sum(tables.values())
    print(f"{count:,} objects in {len(files):,} files; shards take {in_shards / count / size:.2f} times their size")
    print(f"  all drives: {(in_shards + DATABASE_COPIES * in_tables) / count / size:.2f} times")
    print(f"  PostgreSQL: {in_tables // count} bytes each", {name: used // count for name, used in tables.items()})


if __name__ == "__main__":
    main()
