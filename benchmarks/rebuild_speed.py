"""Measures how fast three nodes of four drives refill an emptied drive at 8+4, in Anvil and MinIO with their defaults.

    python -m benchmarks.rebuild_speed --objects 6000 --size 100KiB

All processes run on this machine, and the other shards come from the page cache. The clock runs from the first rebuilt
shard to the last. CPU time covers all processes from the loss on, minus their idle usage. The drive is then emptied
again while a client reads and writes objects of 100 KiB.
"""

from __future__ import annotations

import argparse
import itertools
import os
import shutil
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from benchmarks.bench.peers import Peer, running_peer, start_minio
from benchmarks.healing_speed import cpu_now, idle_share
from benchmarks.pack_cost import IS_SETTLED
from benchmarks.pack_cost import OPTIONS as PACKING
from dataplane.runtime.sizes import parse_size
from tests.support.cluster.cluster import Cluster, empty_cluster
from tests.support.metadata import rows
from tests.support.snapshots import object_files
from tests.support.waiting import wait_until

CLIENT_SECONDS = 20.0
CLIENT_PAUSE_SECONDS = 0.01
CLIENT_KEYS = 20
CLIENT_BODY = os.urandom(100 << 10)


@dataclass(frozen=True)
class Subject:
    request: Callable[[str, str, bytes], int]
    """Sends a request with the given method, key and body, and returns the status."""
    shards: Callable[[], list[Path]]
    """Lists the shard files on the drive."""
    contents: Callable[[], list[Path]]
    """Lists the directories whose removal empties the drive."""
    settle: Callable[[], None] = lambda: None
    """Waits until the uploaded objects have reached their final files."""


@contextmanager
def anvil(directory: Path, *, packed: bool = False) -> Iterator[Subject]:
    with empty_cluster(directory, migrated=True) as cluster:
        for _ in range(3):
            member = cluster.add()
            member.options["STORAGE_PATH"] = f"{member.directory.parent}/d{{1...4}}"
            member.options |= PACKING if packed else {}
            member.start()
            member.wait_ready()
        cluster.make_first_app()
        app, drive = member.app, cluster.members[0].directory.parent / "d2"
        assert app.raw("PUT", "/bench").status == 200
        yield Subject(
            lambda method, key, body: app.raw(method, f"/bench/{key}", body=body).status,
            lambda: list(object_files([drive])),
            lambda: list((drive / "shards").iterdir()),
            partial(finish_packing, cluster) if packed else lambda: None,
        )


def finish_packing(cluster: Cluster) -> None:
    """Wait for the packs, and then pack nothing more, so that the client's reads reach every drive."""
    wait_until(lambda: rows(cluster.databases.regional_url, IS_SETTLED)[0][0], "the objects are packed", 3600, 1)
    for member in cluster.members:
        member.stop()
        member.options["PACK_AFTER_SECONDS"] = "0"
        member.start()
        member.wait_ready()


@contextmanager
def minio(directory: Path) -> Iterator[Subject]:
    peer, drive = Peer("minio", "minio", partial(start_minio, drives_per_node=4, max_parity=4)), directory / "drive5"
    with running_peer(peer, peer.program, directory, nodes=3) as target:
        yield Subject(
            lambda method, key, body: target.call(method, key, body=body)[0],
            lambda: list(drive.glob("bench/[0-9]*/*/part.1")) or list(drive.glob("bench/[0-9]*/xl.meta")),
            lambda: list(drive.iterdir()),
        )


SERVERS = {"anvil": anvil, "anvil-packed": partial(anvil, packed=True), "minio": minio}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--objects", type=int, default=6000)
    parser.add_argument("--size", type=parse_size, default="100KiB")
    parser.add_argument("--only", choices=SERVERS)
    arguments = parser.parse_args()
    for name in [arguments.only] if arguments.only else SERVERS:
        with (
            tempfile.TemporaryDirectory(prefix="anvil-rebuild-") as directory,
            SERVERS[name](Path(directory) / name) as subject,
        ):
            print(name, flush=True)
            upload(subject, arguments.objects, os.urandom(arguments.size))
            subject.settle()
            sizes = {path: path.stat().st_size for path in sorted(subject.shards())}
            for number in range(CLIENT_KEYS):
                assert subject.request("PUT", f"client-{number}", CLIENT_BODY) == 200
            measure_idle(subject, sizes, Path(directory))
            measure_with_client(subject, sizes, Path(directory))


def upload(subject: Subject, count: int, body: bytes) -> None:
    with ThreadPoolExecutor(4) as threads:
        assert set(threads.map(lambda number: subject.request("PUT", str(number), body), range(count))) == {200}


def empty_drive(subject: Subject, trash: Path) -> None:
    target = tempfile.mkdtemp(dir=trash)
    for path in subject.contents():
        shutil.move(path, target)


def measure_idle(subject: Subject, sizes: Mapping[Path, int], trash: Path) -> None:
    idle, cpu, lost_at = idle_share(), cpu_now(), time.monotonic()
    empty_drive(subject, trash)
    for number in range(CLIENT_KEYS):  # A read that misses a shard starts a scan. These are too few to count as load.
        subject.request("GET", f"client-{number}", b"")
        time.sleep(1.0)
        if any(map(Path.exists, list(sizes)[:100])):
            break
    for path in sizes:
        wait_until(path.exists, "the drive is refilled", 3600, 0.2)
    seconds = time.monotonic() - lost_at
    cpu = cpu_now() - cpu - idle * seconds
    print(f"  idle: {describe_rate(sizes)}; complete {seconds:.0f} s after the loss")
    print(f"  CPU: {1000 * cpu / len(sizes):.2f} ms per shard, {1e9 * cpu / sum(sizes.values()):.0f} s per GB")


def measure_with_client(subject: Subject, sizes: Mapping[Path, int], trash: Path) -> None:
    sample = list(sizes)[:: max(1, len(sizes) // 50)]
    before = run_client(subject, CLIENT_SECONDS, lambda: False)
    empty_drive(subject, trash)
    run_client(subject, 600, lambda: any(map(Path.exists, sample)))
    during = run_client(subject, CLIENT_SECONDS, lambda: all(map(Path.exists, sample)))
    print(f"  with a client: {describe_rate(sizes)}")
    for method, seconds in during.items():
        old, new = (
            1000 * statistics.quantiles(each, n=100, method="inclusive")[98] for each in (before[method], seconds)
        )
        print(f"  {method} p99: {old:.1f} ms before, {new:.1f} ms during ({new / old:.1f}x, {len(seconds)} requests)")


def run_client(subject: Subject, seconds: float, is_done: Callable[[], bool]) -> dict[str, list[float]]:
    """Send two GETs for each PUT, and return the latencies by method."""
    latencies: dict[str, list[float]] = {"GET": [], "PUT": []}
    deadline = time.monotonic() + seconds
    for number, method in enumerate(itertools.cycle(("GET", "GET", "PUT"))):
        began = time.monotonic()
        assert subject.request(method, f"client-{number % CLIENT_KEYS}", CLIENT_BODY * (method == "PUT")) == 200
        latencies[method].append(time.monotonic() - began)
        time.sleep(CLIENT_PAUSE_SECONDS)
        if began >= deadline or (number >= 6 and is_done()):
            break
    return latencies


def describe_rate(sizes: Mapping[Path, int]) -> str:
    times = {path: path.stat().st_ctime for path in sizes if path.exists()}
    seconds, size = max(times.values()) - min(times.values()), sum(sizes[path] for path in times)
    return (
        f"{len(times)} shards in {seconds:.1f} s, {len(times) / seconds:.0f} shards/s, {size / seconds / 1e6:.1f} MB/s"
    )


if __name__ == "__main__":
    main()
