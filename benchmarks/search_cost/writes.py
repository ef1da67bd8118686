"""Measures the CPU time of a 1 KiB PUT with and without a text index, and optionally on an earlier version.

With an index, the measurement includes the background work until the document is searchable.
"""

from __future__ import annotations

import hashlib
import os
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path
from statistics import median
from typing import Final

from benchmarks.bench.loadgen import Driver, Request, binary
from benchmarks.bench.process_cost import settle
from benchmarks.bench.target import Target
from benchmarks.search_cost.texts import make_index
from benchmarks.workloads.versions import running_versions
from tests.support.node_process import ROOT
from tests.support.s3_node import App
from tests.support.text_search import wait_until_fresh

BODY: Final = (b"every word of a text that is found again " * 30)[:1024]
PUTS: Final = 2_000
"""The number of PUTs per variant and round."""


def measure(folder: Path, before: Path | None, rounds: int) -> None:
    with running_versions(folder, before, 1) as versions:
        driver = Driver(binary(ROOT / ".cache" / "bench"), folder)
        body = folder / "body"
        body.write_bytes(BODY)
        now = versions[-1].target
        indexed = replace(now, bucket="indexed")
        indexed.make_bucket()
        make_index(now, indexed.bucket)
        node = versions[-1].node
        app = App(node.url, node.region, node.access_key, node.secret_key)
        runs: dict[str, Callable[[], float]] = {
            **{each.name: put(driver, body, each.target) for each in versions},
            "with an index": put(driver, body, indexed, partial(wait_until_fresh, app, indexed.bucket)),
        }
        for target in (each.target for each in versions):
            settle(target.pids)
        took: dict[str, list[float]] = {name: [] for name in runs}
        for _ in range(rounds):
            for name, run in runs.items():
                took[name].append(run())
    print("| PUT 1 KiB | CPU ms, least | median | to the first |\n|---|--:|--:|--:|")
    first = next(iter(took.values()))
    for name, times in took.items():
        ratio = median(time / other for time, other in zip(times, first, strict=True))
        print(f"| {name} | {min(times):.3f} | {median(times):.3f} | {ratio:.3f} |")


def put(
    driver: Driver, body: Path, target: Target, afterwards: Callable[[], object] = lambda: None
) -> Callable[[], float]:
    """Return a function that measures CPU milliseconds per PUT, including the node's work until `afterwards`
    returns.
    """

    digest = hashlib.sha256(BODY).hexdigest()

    def run() -> float:
        keys = (f"{os.urandom(8).hex()}.txt" for _ in range(PUTS))
        heads = [target.head("PUT", key, body_bytes=len(BODY), body_sha256=digest) for key in keys]
        requests = [Request(head, len(BODY)) for head in heads]
        before = target.cost().cpu_seconds
        outcome = driver.run(target, requests, body=body, clients=4, seconds=600, most=PUTS, wrap=False)
        assert outcome.requests == PUTS, outcome.excerpt
        afterwards()
        return (target.cost().cpu_seconds - before) / PUTS * 1000

    return run
