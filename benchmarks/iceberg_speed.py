"""Measures the Iceberg catalogs of Anvil and SeaweedFS in turns: `python -m benchmarks.iceberg_speed`.

Both get the same signed requests. Commits add snapshots without data files, so only the catalog is measured.
"""

from __future__ import annotations

import argparse
import json
import statistics
import tempfile
import time
import uuid
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

from tests.support.iceberg import SCHEMA, TABLES, append
from tests.support.node_process import running_node
from tests.support.ports import free_ports
from tests.support.programs.other_stores import seaweedfs_server
from tests.support.s3_node import App

REQUESTS = 20
SNAPSHOTS = 1000


@dataclass(frozen=True)
class Server:
    app: App
    root: str

    def send(self, method: str, path: str, body: Any = None) -> bytes:
        data = json.dumps(body).encode() if body else b""
        reply = self.app.raw(method, f"{self.root}/v1/lake/{path}", body=data)
        assert reply.status == 200, reply.body
        return reply.body


class Table:
    """Tracks the head of a new table itself, so that parsing responses is not part of the measurement."""

    def __init__(self, server: Server) -> None:
        name = f"t{uuid.uuid4().hex}"
        self._server, self._path = server, f"{TABLES}/{name}"
        self._state = json.loads(server.send("POST", TABLES, {"name": name, "schema": SCHEMA}))

    def commit(self, snapshots: int = 1) -> None:
        appends = [self._append() for _ in range(snapshots)]
        updates = [update for each in appends for update in each["updates"]]
        self._server.send("POST", self._path, appends[0] | {"updates": updates})

    def _append(self) -> dict[str, Any]:
        request = append(self._state)
        snapshot = request["updates"][0]["snapshot"]
        self._state["metadata"] |= {"refs": {"main": snapshot}, "last-sequence-number": snapshot["sequence-number"]}
        return request

    def load(self) -> bytes:
        return self._server.send("GET", self._path)


def rate(*clients: Callable[[], object]) -> float:
    began = time.perf_counter()
    with ThreadPoolExecutor(len(clients)) as pool:
        list(pool.map(lambda request: [request() for _ in range(REQUESTS)], clients))
    return len(clients) * REQUESTS / (time.perf_counter() - began)


def commit_rate(server: Server, writers: int) -> float:
    return rate(*(Table(server).commit for _ in range(writers)))


def workloads(server: Server) -> dict[str, Callable[[], float]]:
    server.send("POST", "namespaces", {"namespace": ["sales"]})
    aged = Table(server)
    for _ in range(SNAPSHOTS // 20):
        aged.commit(20)
    assert len(json.loads(aged.load())["metadata"]["snapshots"]) == SNAPSHOTS
    return {
        "Commits to a new table, one writer": partial(commit_rate, server, 1),
        "Commits to eight new tables, eight writers": partial(commit_rate, server, 8),
        "Loads of a table with 1,000 snapshots": partial(rate, aged.load),
        "Commits to that table": partial(rate, aged.commit),
    }


def start_anvil(stack: ExitStack) -> Server:
    node = stack.enter_context(running_node(Path(stack.enter_context(tempfile.TemporaryDirectory()))))
    app = App(node.url, node.region, node.access_key, node.secret_key)
    app.s3().create_bucket(Bucket="lake")
    return Server(app, "/_iceberg")


def start_seaweedfs(stack: ExitStack) -> Server:
    [port] = free_ports(1)
    store = stack.enter_context(seaweedfs_server(Path(stack.enter_context(tempfile.TemporaryDirectory())), port))
    app = App(store.url, store.region, store.access_key, store.secret_key)
    app.client("s3tables").create_table_bucket(name="lake")
    return Server(replace(app, url=f"http://127.0.0.1:{port}"), "")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=5)
    rounds = parser.parse_args().rounds
    with ExitStack() as stack:
        seaweedfs, anvil = workloads(start_seaweedfs(stack)), workloads(start_anvil(stack))
        print("| Requests per second | Anvil | SeaweedFS | Ratio (range) |\n|---|---|---|---|")
        for name in anvil:
            pairs = [(anvil[name](), seaweedfs[name]()) for _ in range(rounds)]
            ours, theirs = map(statistics.median, zip(*pairs, strict=True))
            ratios = [first / second for first, second in pairs]
            spread = f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"
            print(f"| {name} | {ours:.0f} | {theirs:.0f} | {spread} |", flush=True)


if __name__ == "__main__":
    main()
