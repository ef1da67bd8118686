"""Measures how fast three nodes of four stores refill an emptied store, with default options.

    python -m benchmarks.rebuild_speed --objects 6000 --size 100KiB

All nodes and their database run on this machine, and the other shards come from the page cache. The clock runs from the
first rebuilt shard to the last. CPU time covers all processes from the loss on, minus their idle usage.
"""

from __future__ import annotations

import argparse
import os
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from benchmarks.healing_speed import cpu_now, idle_share
from control.sizes import parse_size
from tests.support.cluster.cluster import Cluster, empty_cluster
from tests.support.snapshots import object_files
from tests.support.waiting import wait_until


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--objects", type=int, default=6000)
    parser.add_argument("--size", type=parse_size, default="100KiB")
    parser.add_argument("--repair-rate", help="REPAIR_BYTES_PER_SECOND, instead of its default")
    arguments = parser.parse_args()
    options = {"REPAIR_BYTES_PER_SECOND": arguments.repair_rate} if arguments.repair_rate else {}
    with (
        tempfile.TemporaryDirectory(prefix="anvil-rebuild-") as directory,
        empty_cluster(Path(directory) / "cluster", options=options, migrated=True) as cluster,
    ):
        start_nodes(cluster)
        upload(cluster, arguments.objects, os.urandom(arguments.size))
        measure_rebuild(cluster)


def start_nodes(cluster: Cluster) -> None:
    for _ in range(3):
        member = cluster.add()
        member.options["STORAGE_PATH"] = f"{member.directory.parent}/d{{1...4}}"
        member.start()
        member.wait_ready()
    cluster.make_first_app()


def upload(cluster: Cluster, count: int, body: bytes) -> None:
    app = cluster.members[-1].app
    assert app.raw("PUT", "/bench").status == 200
    with ThreadPoolExecutor(6) as threads:
        assert set(threads.map(lambda number: app.raw("PUT", f"/bench/{number}", body=body).status, range(count))) == {
            200
        }


def measure_rebuild(cluster: Cluster) -> None:
    member, idle = cluster.members[0], idle_share()
    lost = sorted(object_files([member.directory]))
    size = sum(path.stat().st_size for path in lost)
    for path in lost:
        path.unlink()
    cpu, lost_at = cpu_now(), time.monotonic()
    for number in range(min(10, len(lost))):  # A read that misses a shard starts the scan of its store.
        member.app.raw("GET", f"/bench/{number}", headers={"Range": "bytes=0-0"})
    wait_until(lambda: any(path.exists() for path in lost[:50]), "the rebuild begins")
    began = time.monotonic()
    for path in lost:
        wait_until(path.exists, "the store is refilled", 3600)
    seconds = time.monotonic() - began
    cpu = cpu_now() - cpu - idle * (time.monotonic() - lost_at)
    print(f"{len(lost)} shards in {seconds:.1f} s: {len(lost) / seconds:.0f} shards/s, {size / seconds / 1e6:.1f} MB/s")
    print(f"CPU: {1000 * cpu / len(lost):.2f} ms per shard, {1e9 * cpu / size:.0f} s per GB")


if __name__ == "__main__":
    main()
