"""Profiles the CPU time of requests by process, Anvil function and native library.

    make bench NAME=profile                                                      # PUT of 1 MiB, one client, one store
    make bench NAME=profile ARGS="--operation get --size 1k --clients 16"
    make bench NAME=profile ARGS="--stores 6 --size 16m --seconds 20"
    make bench NAME=profile ARGS="--production --size 16m --clients 16"

The tables of stages and native symbols require `perf`. The others need no external profiler.
"""

from __future__ import annotations

import argparse
import contextlib
import sys
import tempfile
from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import replace
from operator import itemgetter
from pathlib import Path
from statistics import quantiles

from benchmarks.bench.__main__ import ram
from benchmarks.bench.cells import Bench, Body, Limits, Sample
from benchmarks.bench.loadgen import Driver, binary
from benchmarks.bench.process_cost import by_process, settle
from benchmarks.bench.production import running_cluster
from benchmarks.bench.report import show_number, show_size
from benchmarks.bench.started import target_of
from benchmarks.bench.target import Target
from benchmarks.profile import native
from benchmarks.profile.samples import injected, loop_waits, sampling
from dataplane.runtime.sizes import parse_size
from tests.support.node_process import PRESENT, ROOT, NodeFailed, running_node

OPERATIONS = ("put", "get", "list", "delete")


def arguments() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="make bench NAME=profile ARGS=...",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--operation", choices=OPERATIONS, default="put", help="default: put")
    parser.add_argument("--size", type=parse_size, default="1m", help="of an object (default 1m)")
    parser.add_argument("--clients", type=int, default=1, help="default: 1")
    parser.add_argument("--stores", type=int, help="default: 1; 6 makes 4+2")
    parser.add_argument("--production", action="store_true", help="a cluster of three nodes with four drives and TLS")
    parser.add_argument("--workers", type=int, help="default: 2")
    parser.add_argument("--seconds", type=float, default=10, help="default: 10")
    parser.add_argument("--functions", type=int, default=25, help="how many to show (default 25)")
    return parser


class Watch:
    """Collects the CPU profiles of the node's processes during a timed run."""

    def __init__(self, folder: Path, pids: set[int]) -> None:
        self.processes: dict[str, float] = defaultdict(float)
        self.functions: dict[str, float] = {}
        self.native = native.NativeProfile()
        self.loop_waits: list[float] = []
        self._folder = folder
        self._pids = pids

    @contextlib.contextmanager
    def __call__(self) -> Iterator[None]:
        before = by_process(self._pids)
        with native.recording(self._folder / "perf", set(before)), sampling(self._folder) as functions:
            yield
            for pid, (name, seconds) in by_process(self._pids).items():
                self.processes[name] += seconds - before.get(pid, ("", 0.0))[1]
        self.functions = functions


def table(title: str, seconds: Mapping[str, float], requests: int, most: int) -> None:
    total = sum(seconds.values())
    print(f"\n{title:<88}{'ms/request':>12}{'share':>8}")
    for name, spent in sorted(seconds.items(), key=itemgetter(1), reverse=True)[:most]:
        if spent > 0:
            print(f"{name[:86]:<88}{show_number(spent / requests * 1e3):>12}{spent / total:>8.1%}")


def folders(functions: Mapping[str, float]) -> dict[str, float]:
    found: dict[str, float] = defaultdict(float)
    for name, spent in functions.items():
        found[name.split(" ")[0].rpartition("/")[0] or name] += spent
    return found


@contextlib.contextmanager
def running_target(options: argparse.Namespace, folder: Path) -> Iterator[Target]:
    if options.production:
        folder.chmod(0o755)
        with running_cluster(folder / "cluster", PRESENT, injected(folder)) as target:
            yield replace(target, disposable=True)
    else:
        with running_node(
            folder / "node", stores=options.stores, workers=options.workers, options=injected(folder)
        ) as node:
            yield target_of(node, "anvil", disposable=True)


def measure(options: argparse.Namespace, folder: Path, scratch: Path) -> tuple[Sample, Watch]:
    with running_target(options, folder) as target:
        settle(target.pids)
        target.make_bucket()
        watch = Watch(folder, target.pids)
        driver = Driver(binary(ROOT / ".cache" / "bench"), scratch)
        limits = Limits(options.seconds, 100_000, 4 << 30)
        bench = Bench([target], driver, Body(scratch / "body", options.size), limits, 1, watch=watch)
        bench.warm_up(options.clients)
        (cell,) = bench.run([options.operation], [options.size], [options.clients])
    watch.native, watch.loop_waits = native.read_profile(folder / "perf"), loop_waits(folder)
    return cell.samples["anvil"][0], watch


def main() -> int:
    parser = arguments()
    options = parser.parse_args()
    if options.production and (options.stores, options.workers) != (None, None):
        parser.error("--stores and --workers apply only to a single node; remove them or --production")
    parser.set_defaults(stores=1, workers=2)
    options = parser.parse_args()
    with (
        tempfile.TemporaryDirectory(prefix="anvil-profile-") as made,
        tempfile.TemporaryDirectory(dir=ram()) as ramdisk,
    ):
        try:
            sample, watch = measure(options, Path(made), Path(ramdisk))
        except NodeFailed as problem:
            print(f"profile: {problem}", file=sys.stderr)
            return 1
    requests = sample.outcome.requests
    if not requests or sample.outcome.errors:
        print(f"profile: {sample.outcome.errors} requests failed: {sample.outcome.excerpt}", file=sys.stderr)
        return 1
    shape = "three nodes" if options.production else f"{options.stores} store(s)"
    print(
        f"{options.operation} {show_size(options.size)}, {options.clients} client(s), {shape}: "
        f"{requests} requests, {show_number(sample.outcome.requests_per_second)}/s, "
        f"{show_number(sample.cpu_ms_per_request)} ms of CPU each"
    )
    table("process", watch.processes, requests, 10)
    table("folder, with the libraries that it calls", folders(watch.functions), requests, 15)
    table("function, with the libraries that it calls", watch.functions, requests, options.functions)
    if watch.native.stages:
        table("stage", watch.native.stages, requests, len(watch.native.stages))
        table("native symbol", watch.native.symbols, requests, options.functions)
    if len(watch.loop_waits) > 1:
        cuts = quantiles(watch.loop_waits, n=100, method="inclusive")
        print(f"\nCPU ms that an event loop used before a new callback ran: p50 {cuts[49]:.1f}, p99 {cuts[98]:.1f}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
