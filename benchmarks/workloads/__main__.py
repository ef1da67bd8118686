"""Measures CPU time and memory for workloads that `make bench` lacks, optionally against another version.

    python -m benchmarks.workloads
    python -m benchmarks.workloads --parts ranges,clients --before /path/to/another/checkout
    python -m benchmarks.workloads --parts large --sizes 512m,5g --stores 6

large    Shows how multipart uploads, GET, CopyObject and UploadPartCopy scale with object size.
ranges   Measures Parquet-style reads, fixed-length ranges at random offsets, and HEAD.
clients  Measures many persistent connections that send occasional requests.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from statistics import median

from benchmarks.bench.__main__ import parse_sizes, ram
from benchmarks.bench.cells import UNHURRIED_SECONDS, Body
from benchmarks.bench.loadgen import Driver, Request, binary
from benchmarks.bench.process_cost import settle
from benchmarks.bench.report import show_number, show_size
from benchmarks.workloads import large, requests
from benchmarks.workloads.versions import Figures, Version, running_versions
from dataplane.runtime.sizes import parse_size
from tests.support.node_process import ROOT

GIB = 1 << 30
FILE_PART_BYTES = 8 << 20
"""The default part size of boto3."""
READERS = 4
ASKED_PER_SECOND = 100.0


class Run:
    """Runs each workload on the versions alternately, and prints each row when it is complete."""

    def __init__(self, versions: list[Version], driver: Driver, body: Body, options: argparse.Namespace) -> None:
        self._versions = versions
        self._driver = driver
        self._body = body
        self._options = options

    def row(self, name: str, unit: str, rounds: int, action: Callable[[Version], tuple[float, Figures]]) -> None:
        """Measure and print one row. `action` returns the number of units processed and their cost."""
        took: dict[str, list[tuple[float, Figures]]] = {version.name: [] for version in self._versions}
        for _ in range(rounds):
            for version in self._versions:
                took[version.name].append(action(version))
        each = {key: [cost.cpu_seconds * 1e3 / count for count, cost in found] for key, found in took.items()}
        now = took["now"]
        fields = [name, f"{show_number(median(each['now']))} ms/{unit}"]
        fields.append(f"{show_number(median(count / cost.seconds for count, cost in now))} {unit}/s")
        fields.append(f"{max(cost.mib for _, cost in now):.0f} MiB")
        if "before" in each:
            ratios = [ours / theirs for ours, theirs in zip(each["now"], each["before"], strict=True)]
            fields += [f"{median(ratios):.2f}", f"{max(cost.mib for _, cost in took['before']):.0f} MiB"]
        print("| " + " | ".join(fields) + " |", flush=True)

    def _replay(self, version: Version, made: list[Request], clients: int = READERS) -> tuple[float, Figures]:
        def replay() -> None:
            outcome = self._driver.run(
                version.target, made, clients=clients, seconds=UNHURRIED_SECONDS, most=len(made), wrap=False
            )
            assert outcome.requests == len(made), outcome

        return float(len(made)), version.cost_of(replay)

    def large(self) -> None:
        for size in self._options.sizes:

            def upload(version: Version, size: int = size) -> tuple[float, Figures]:
                return size / GIB, version.cost_of(
                    lambda: large.upload(version, self._driver, self._body, "large", size)
                )

            def read(version: Version, size: int = size) -> tuple[float, Figures]:
                _, cost = self._replay(version, [Request(version.target.head("GET", "large"), reply_bytes=size)])
                return size / GIB, cost

            self.row(f"multipart upload, {show_size(size)}", "GiB", 1, upload)
            self.row(f"GET, {show_size(size)}", "GiB", 1, read)
            for name in large.Copies(self._versions[0], "large", size).ways():

                def copy(version: Version, name: str = name, size: int = size) -> tuple[float, Figures]:
                    return size / GIB, version.cost_of(large.Copies(version, "large", size).ways()[name])

                self.row(f"{name}, {show_size(size)}", "GiB", 1, copy)
            for version in self._versions:
                version.s3.delete_object(Bucket=version.target.bucket, Key="large")

    def ranges(self) -> None:
        size, count, rounds = self._options.file, self._options.requests, self._options.rounds
        for version in self._versions:
            large.upload(version, self._driver, self._body, "file", size, FILE_PART_BYTES)
        kinds: dict[str, Callable[[Version], list[Request]]] = {
            "as Parquet readers": lambda version: requests.as_parquet_readers(
                version.target, "file", size, count // (requests.COLUMN_CHUNKS + 2)
            )
        }
        for length in (8 << 10, 64 << 10, 1 << 20):
            kinds[f"ranges of {show_size(length)}"] = lambda version, length=length: requests.of_one_length(
                version.target, "file", size, length, count
            )
        kinds["HEAD"] = lambda version: [Request(version.target.head("HEAD", "file"), no_reply_body=True)] * count
        for name, make in kinds.items():
            self.row(name, "request", rounds, lambda version, make=make: self._replay(version, make(version)))

    def clients(self) -> None:
        for version in self._versions:
            assert version.target.call("PUT", "small", body=bytes(1024))[0] == 200
        for count in (1, self._options.clients):

            def ask(version: Version, count: int = count) -> tuple[float, Figures]:
                request = Request(version.target.head("GET", "small"), reply_bytes=1024)
                settle(version.target.pids)
                connected = requests.Connected(version.target, request, count)
                asked = 0

                def keep_asking() -> None:
                    nonlocal asked
                    asked = connected.request(ASKED_PER_SECOND, self._options.seconds)

                cost = version.cost_of(keep_asking)
                connected.close()
                return float(asked), cost

            self.row(f"{count:,} clients, {ASKED_PER_SECOND:.0f} GETs a second", "request", self._options.rounds, ask)


PARTS = ("large", "ranges", "clients")


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--parts", default=",".join(PARTS), help="which, comma separated")
    parser.add_argument("--sizes", type=parse_sizes, default="512m,5g", help="of large objects")
    parser.add_argument("--file", type=parse_size, default="512m", help="the object whose ranges are read")
    parser.add_argument("--requests", type=int, default=2200, help="of one kind in one round")
    parser.add_argument("--clients", type=int, default=1000, help="that stay connected")
    parser.add_argument("--seconds", type=float, default=20.0, help="for which they ask")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--stores", type=int, default=1)
    parser.add_argument("--before", type=Path, help="a checkout of another version, with its .venv, to compare with")
    parser.add_argument("--directory", type=Path, help="where the data goes: 7 GiB by default")
    options = parser.parse_args()
    options.parts = options.parts.split(",")
    if unknown := set(options.parts) - set(PARTS):
        parser.error(f"{','.join(sorted(unknown))}: choose from {','.join(PARTS)}")
    return options


def columns(options: argparse.Namespace) -> Iterator[str]:
    yield from ("", "CPU time", "rate", "largest process")
    if options.before:
        yield from ("CPU time to before", "largest process before")


def main() -> int:
    options = arguments()
    with (
        tempfile.TemporaryDirectory(prefix="anvil-workloads-", dir=options.directory) as made,
        tempfile.TemporaryDirectory(dir=ram()) as scratch,
    ):
        Path(made).chmod(0o755)
        driver = Driver(binary(ROOT / ".cache" / "bench"), Path(scratch))
        body = Body(Path(scratch) / "body", large.PART_BYTES)
        with running_versions(Path(made), options.before, options.stores) as versions:
            run = Run(versions, driver, body, options)
            head = list(columns(options))
            print("| " + " | ".join(head) + " |\n|---" + "|--:" * (len(head) - 1) + "|", flush=True)
            for part in options.parts:
                getattr(run, part)()
    return 0


if __name__ == "__main__":
    sys.exit(main())
