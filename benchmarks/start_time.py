"""Measures the time from launching a server to its first successful PUT, for a first start and for a restart.

    python -m benchmarks.start_time --before ../previous --minio .cache/other-stores/bin/minio

The servers take turns, and only one runs at a time. The first round fills the bytecode and page caches, and is not
counted. Use a quiet machine, because a start runs on several cores.
"""

from __future__ import annotations

import argparse
import contextlib
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from benchmarks.bench.__main__ import parse_checkout
from benchmarks.bench.peers import ACCESS_KEY, LOOPBACK, MINIO_USER, SECRET_KEY
from benchmarks.bench.signing import Signer
from benchmarks.bench.target import Target, TargetRefused
from tests.support.node_process import PRESENT, READY_SECONDS, Software, is_alive, node_environment
from tests.support.ports import free_ports

STARTS = ("first start", "restart")
BEFORE = "anvil before"
POLL_SECONDS = 0.01


@dataclass(frozen=True, slots=True)
class Timing:
    seconds: float
    cpu_seconds: float


@contextlib.contextmanager
def launched(server: Software | Path, folder: Path, options: argparse.Namespace) -> Iterator[Target]:
    """Launch a checkout of Anvil or MinIO's program, without waiting for it."""
    port, console_port = free_ports(2)
    drives = [str(folder / f"drive{number}") for number in range(options.drives)]
    addresses = ["--address", f"{LOOPBACK}:{port}", "--console-address", f"{LOOPBACK}:{console_port}"]
    if isinstance(server, Software):
        command = server.command("server", f"--workers={options.workers}", *addresses, *drives)
        environment = node_environment(server) | {"DRAIN_SECONDS": "0"}
    else:
        command = [str(server), "server", *addresses, *drives]
        environment = {"MINIO_ROOTDRIVE_THRESHOLD_SIZE": "1MiB"}
    environment |= MINIO_USER | {"HOME": str(folder)}
    with (
        (folder / "server.log").open("wb") as log,
        subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log) as process,
    ):
        try:
            yield Target("server", LOOPBACK, port, Signer(ACCESS_KEY, SECRET_KEY, "us-east-1"), "start", {process.pid})
        finally:
            process.terminate()


def time_start(server: Software | Path, folder: Path, options: argparse.Namespace, *, is_first: bool) -> Timing:
    """Time one start. Only a first start creates the bucket, so a restart must find its data."""
    began = time.monotonic()
    with launched(server, folder, options) as target:
        while time.monotonic() - began < READY_SECONDS and all(map(is_alive, target.pids)):
            with contextlib.suppress(TargetRefused):
                if is_first:
                    target.make_bucket()
                if target.call("PUT", "key", body=b"x")[0] == 200:
                    return Timing(time.monotonic() - began, target.cost().cpu_seconds)
            time.sleep(POLL_SECONDS)
    sys.exit(f"{server} accepted no PUT. Its log ends with:\n{(folder / 'server.log').read_text()[-2000:]}")


def report(timings: dict[tuple[str, str], list[Timing]]) -> None:
    medians = {row: statistics.median(each.seconds for each in found) for row, found in timings.items()}
    print("| start | server | median, s | range, s | CPU, s | relative to before |\n|---|---|--:|--:|--:|--:|")
    for (start, name), found in sorted(timings.items()):
        seconds, cpu = [each.seconds for each in found], statistics.median(each.cpu_seconds for each in found)
        ratio = f"{medians[start, name] / medians[start, BEFORE]:.2f}" if (start, BEFORE) in medians else ""
        spread = f"{min(seconds):.2f} to {max(seconds):.2f}"
        print(f"| {start} | {name} | {medians[start, name]:.2f} | {spread} | {cpu:.2f} | {ratio} |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--before", type=parse_checkout, metavar="PATH", help="also start the Anvil of this checkout")
    parser.add_argument("--minio", type=Path, metavar="PROGRAM", help="also start this MinIO")
    parser.add_argument("--rounds", type=int, default=5, help="the number of counted rounds (default 5)")
    parser.add_argument("--drives", type=int, default=1, help="the number of storage directories (default 1)")
    parser.add_argument("--workers", type=int, default=1, help="the number of Anvil's workers (default 1)")
    parser.add_argument("--directory", type=Path, help="where the data is written (default: the temporary directory)")
    options = parser.parse_args()
    if min(options.rounds, options.drives, options.workers) < 1:
        parser.error("--rounds, --drives and --workers must be at least 1")
    servers = {"anvil": PRESENT, BEFORE: options.before, "minio": options.minio}
    timings: dict[tuple[str, str], list[Timing]] = defaultdict(list)
    for number in range(options.rounds + 1):
        for name in filter(servers.get, servers):
            with tempfile.TemporaryDirectory(prefix="anvil-start-", dir=options.directory) as folder:
                Path(folder).chmod(0o755)
                for start in STARTS:
                    timing = time_start(servers[name], Path(folder), options, is_first=start == STARTS[0])
                    if number:
                        timings[start, name].append(timing)
    report(timings)


if __name__ == "__main__":
    main()
