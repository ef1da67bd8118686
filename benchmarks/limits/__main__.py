"""Checks a node's memory and latency limits under full load, and exits with 1 if any is exceeded.

    make bench NAME=limits
    make bench NAME=limits ARGS="--size 128m --parts memory"
    make bench NAME=limits ARGS="--stores 6 --workers 1 --directory /mnt/fast"

memory  Measures each process's peak RSS during parallel PUTs and GETs of large objects.
crowd   Compares small-request latency with and without thousands of idle and hundreds of stalled connections.
fair    Measures small-request latency while large transfers saturate the node.
drain   Sends SIGTERM during transfers of every kind, and checks that each completes intact.
"""

from __future__ import annotations

import argparse
import contextlib
import hashlib
import os
import signal
import statistics
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from benchmarks.bench.loadgen import Driver, Outcome, Request, binary
from benchmarks.bench.signing import Signer
from benchmarks.bench.target import Target
from benchmarks.limits.crowd import crowd
from benchmarks.limits.memory import NodeMemory, table
from benchmarks.limits.transfers import Job, Transfers
from dataplane.runtime.sizes import parse_size
from tests.support.crashes.halfway import AllKinds, content
from tests.support.node_process import ROOT, RunningNode, running_node

MIB = 1 << 20
BUCKET = "limits"
SMALL_KEYS = 64
SMALL_BYTES = 1024
LARGE_BYTES = 64 * MIB
WARM_UP_SECONDS = 1.0
SATURATED_P99_MS = 1000.0
"""The latency limit for small requests while large transfers saturate the CPU. They must not queue behind those."""
PARTS = ("memory", "crowd", "fair", "drain")


@dataclass(frozen=True, slots=True)
class Probe:
    """The latency and error count of a series of small requests."""

    p50_ms: float
    p99_ms: float
    errors: int


class Run:
    """The measurements on one node. `broken` lists the failed checks."""

    def __init__(self, node: RunningNode, folder: Path, options: argparse.Namespace) -> None:
        self.node = node
        self.options = options
        self.broken: list[str] = []
        signer = Signer(node.access_key, node.secret_key, node.region)
        self.target = Target("node", "127.0.0.1", node.port, signer, BUCKET)
        self.memory = NodeMemory(node.pid)
        self._driver = Driver(binary(ROOT / ".cache"), folder)
        self._body = folder / "small"
        self._body.write_bytes(bytes(SMALL_BYTES))
        self.target.make_bucket()
        for number in range(SMALL_KEYS):
            self.target.call("PUT", f"small/{number}", body=bytes(SMALL_BYTES))

    def check(self, what: str, value: float, bound: float, unit: str) -> None:
        verdict = "ok" if value <= bound else "BROKEN"
        print(f"  {what}: {value:.4g} {unit}, at most {bound:.4g}: {verdict}", flush=True)
        if value > bound:
            self.broken.append(what)

    def probe(self, seconds: float) -> dict[str, Probe]:
        """Measure small GETs and then small PUTs. Each client waits for a response before its next request."""
        gets = [Request(self.target.head("GET", f"small/{n}"), reply_bytes=SMALL_BYTES) for n in range(SMALL_KEYS)]
        digest = hashlib.sha256(bytes(SMALL_BYTES)).hexdigest()
        puts = [
            Request(self.target.head("PUT", f"small/{n}", body_bytes=SMALL_BYTES, body_sha256=digest), SMALL_BYTES)
            for n in range(SMALL_KEYS)
        ]
        return {
            name: _probed(
                self._driver.run(
                    self.target,
                    requests,
                    clients=self.options.clients,
                    seconds=seconds,
                    most=1 << 30,
                    wrap=True,
                    body=self._body,
                )
            )
            for name, requests in (("GET 1 KiB", gets), ("PUT 1 KiB", puts))
        }


def _probed(outcome: Outcome) -> Probe:
    return Probe(outcome.p50_ms, outcome.p99_ms, outcome.errors)


def measure_memory(run: Run) -> None:
    options = run.options
    transfers = Transfers(run.target, options.size)
    keys = [f"large/{number}" for number in range(options.parallel)]
    puts, gets = [Job("PUT", key) for key in keys], [Job("GET", key) for key in keys]
    for what, jobs in (("PUT", puts), ("GET", gets), ("PUT and GET", [*puts, *gets])):
        run.memory.reset()
        seconds = transfers.run(jobs)
        peaks = run.memory.peaks_mib()
        rate = len(jobs) * options.size / seconds / 1e6
        title = f"{options.parallel} x {options.size / MIB:.0f} MiB {what}"
        print(f"  {title}: {rate:.0f} MB/s; MiB: {table(peaks)}", flush=True)
        run.check(f"{title}, largest process", max(peaks.values()), options.most_mib, "MiB")
    for key in keys:
        run.target.call("DELETE", key)


def compare(
    run: Run,
    what: str,
    crowded: Callable[[], contextlib.AbstractContextManager[object]],
    *,
    most_ratio: float | None = None,
) -> None:
    """Compare latency with and without the `crowded` load. The two alternate to cancel drift in the machine's speed."""
    seen: dict[tuple[str, bool], list[Probe]] = {}
    for _ in range(run.options.rounds):
        for crowd_is_there in (False, True):
            with crowded() if crowd_is_there else contextlib.nullcontext():
                run.probe(WARM_UP_SECONDS)  # Exclude the cost of setting up the connections.
                for name, probe in run.probe(run.options.seconds).items():
                    seen.setdefault((name, crowd_is_there), []).append(probe)
    for name in dict.fromkeys(name for name, _ in seen):
        before, beside = seen[name, False], seen[name, True]
        run.check(f"{name} {what}, errors", sum(probe.errors for probe in (*before, *beside)), 0, "errors")
        p99 = [statistics.median(probe.p99_ms for probe in probes) for probes in (before, beside)]
        p50 = [statistics.median(probe.p50_ms for probe in probes) for probes in (before, beside)]
        print(f"  {name} {what}: p50 {p50[0]:.3g} -> {p50[1]:.3g} ms, p99 {p99[0]:.3g} -> {p99[1]:.3g} ms", flush=True)
        if most_ratio is not None:
            run.check(f"{name} {what}, p99 ratio", p99[1] / p99[0], most_ratio, "times")
        else:
            run.check(f"{name} {what}, p99", p99[1], SATURATED_P99_MS, "ms")


def measure_crowd(run: Run) -> None:
    run.target.call("PUT", "large", body=bytes(LARGE_BYTES))
    idle, stalled = run.options.idle, run.options.stalled

    @contextlib.contextmanager
    def crowded() -> Iterator[None]:
        with crowd(run.target, idle=idle, stalled=stalled) as present:
            yield
            left = present.still_open()
        print(f"  {left[0]} of {idle} idle and {left[1]} of {stalled} stalled connections were there to the end")

    run.memory.reset()
    compare(run, "beside a crowd", crowded, most_ratio=2.0)
    peaks = run.memory.peaks_mib()
    print(f"  MiB with the crowd: {table(peaks)}")
    run.check("with the crowd, largest process", max(peaks.values()), run.options.most_mib, "MiB")


def measure_fairness(run: Run) -> None:
    transfers = Transfers(run.target, LARGE_BYTES)
    keys = [f"fair/{number}" for number in range(run.options.parallel)]
    transfers.run([Job("PUT", key) for key in keys])

    @contextlib.contextmanager
    def saturated() -> Iterator[None]:
        stop = threading.Event()
        failures: list[Exception] = []

        def repeat(key: str, number: int) -> None:
            try:
                while not stop.is_set():
                    (transfers.put if number % 2 else transfers.get)(key)
            except Exception as error:
                failures.append(error)

        threads = [threading.Thread(target=repeat, args=(key, n)) for n, key in enumerate(keys)]
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            stop.set()
            for thread in threads:
                thread.join()
        if failures:
            raise failures[0]

    compare(run, "beside large transfers", saturated)
    for key in keys:
        run.target.call("DELETE", key)


def measure_drain(run: Run) -> None:
    """Check that transfers complete after SIGTERM. This stops the node, so it must run last."""
    body = content(run.options.drain_size)
    run.target.call("PUT", "to-get", body=body)
    with AllKinds(run.target, body) as transfers:
        began = time.monotonic()
        os.kill(run.node.pid, signal.SIGTERM)
        transfers.finish()
        print(
            f"  4 transfers of {len(body) / MIB:.0f} MiB were completed {time.monotonic() - began:.1f} s after SIGTERM"
        )


MEASURES: dict[str, Callable[[Run], None]] = {
    "memory": measure_memory,
    "crowd": measure_crowd,
    "fair": measure_fairness,
    "drain": measure_drain,
}


def arguments() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="make bench NAME=limits ARGS=...",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--parts", default=",".join(PARTS), help="which, comma separated")
    parser.add_argument("--stores", default="1,6", help="one node for each of these numbers of stores")
    parser.add_argument("--workers", default="2,1", help="and for each of these numbers of workers")
    parser.add_argument("--size", type=parse_size, default=1 << 30, help="of the large objects (1g)")
    parser.add_argument("--parallel", type=int, default=16, help="large transfers at once, of each kind")
    parser.add_argument("--idle", type=int, default=2000)
    parser.add_argument("--stalled", type=int, default=200)
    parser.add_argument("--clients", type=int, default=4, help="that send small requests")
    parser.add_argument("--seconds", type=float, default=5.0, help="of each measurement of small requests")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--drain-size", type=parse_size, default=64 * MIB)
    parser.add_argument("--most-mib", type=float, default=300.0, help="resident set allowed to a process")
    parser.add_argument("--directory", type=Path, default=None, help="where the stores are made (a temporary one)")
    return parser


def main() -> int:
    options = arguments().parse_args()
    parts = options.parts.split(",")
    if unknown := set(parts) - set(PARTS):
        sys.exit(f"{','.join(sorted(unknown))}: choose from {','.join(PARTS)}")
    broken: list[str] = []
    for stores in map(int, options.stores.split(",")):
        for workers in map(int, options.workers.split(",")):
            with tempfile.TemporaryDirectory(prefix="anvil-limits-", dir=options.directory) as folder:
                where = Path(folder)
                with running_node(where / "node", stores=stores, workers=workers) as node:
                    run = Run(node, where, options)
                    for part in PARTS:
                        if part in parts:
                            print(f"{part}, {stores} stores, {workers} workers", flush=True)
                            MEASURES[part](run)
                    broken += [f"{what} ({stores} stores, {workers} workers)" for what in run.broken]
    print("\n".join(["broken:", *broken]) if broken else "every bound holds")
    return 1 if broken else 0


if __name__ == "__main__":
    sys.exit(main())
