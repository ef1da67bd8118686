"""Measures the time and CPU that a cluster needs to store data, rebalance it, and rebuild it after a node failure.

    python -m benchmarks.healing_speed [objects of 16 MiB]

Six nodes with 4+2 erasure coding run on one machine. A seventh joins, and then one of the first six is killed. CPU time
covers all nodes and their database, minus their idle usage. Stored gigabytes count object data, while moved and rebuilt
gigabytes count shard data.
"""

from __future__ import annotations

import contextlib
import os
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from benchmarks.bench.process_cost import children, measure
from tests.support.cluster.cluster import Cluster, running_cluster
from tests.support.cluster.member import Member

NODES = 6
OBJECT_BYTES = 16 << 20
OPTIONS = {
    "LOG_LEVEL": "warning",
    "REPAIR_GRACE_SECONDS": "30",
    "REPAIR_BYTES_PER_SECOND": "10GiB",
    "SWEEP_INTERVAL_SECONDS": "5",
}
IDLE_SECONDS = 15.0
STILL_SECONDS = 20.0
"""The work is considered finished after this long without a write."""
MAX_SECONDS = 180.0
"""The timeout for the work to start. Rebalancing and repair both begin after a grace period."""
LOOK_SECONDS = 0.5


def main() -> None:
    count = int(sys.argv[1]) if len(sys.argv) > 1 else 64
    with (
        tempfile.TemporaryDirectory(prefix="anvil-healing-") as made,
        running_cluster(Path(made) / "cluster", nodes=NODES, options=OPTIONS) as cluster,
    ):
        idle = idle_share()
        print(f"idle: {idle / NODES:.3f} CPU seconds a second for each node", flush=True)
        began = time.monotonic()
        cpu = cpu_after(lambda: store(cluster, count))
        seconds = time.monotonic() - began
        show("stored", count * OBJECT_BYTES, cpu - idle * seconds, seconds)
        seventh = cluster.add({"BOOTSTRAP_ADDRS": cluster.members[0].cluster_address})
        seventh.start()
        seventh.wait_ready()
        heal("moved", [seventh], idle)
        cluster.members[0].kill()
        heal("rebuilt", cluster.members[1:], idle)


def idle_share() -> float:
    """Measure the idle cluster's CPU usage, in cores."""
    before, began = cpu_now(), time.monotonic()
    while time.monotonic() - began < IDLE_SECONDS:
        time.sleep(LOOK_SECONDS)
    return (cpu_now() - before) / (time.monotonic() - began)


def store(cluster: Cluster, count: int) -> None:
    body = os.urandom(OBJECT_BYTES)
    assert cluster.members[0].app.raw("PUT", "/bench").status == 200
    for number in range(count):
        member = cluster.members[number % NODES]
        assert member.app.raw("PUT", f"/bench/{number}", body=body).status == 200


def heal(what: str, members: Sequence[Member], idle: float) -> None:
    """Wait for shards to start and then stop arriving on `members`, and print the cost."""
    before, cpu, began = held(members), cpu_now(), time.monotonic()
    last, first_seen, last_seen, spent = before, 0.0, 0.0, cpu
    while last == before or time.monotonic() - last_seen < STILL_SECONDS:
        assert last != before or time.monotonic() - began < MAX_SECONDS, f"nothing was {what}"
        time.sleep(LOOK_SECONDS)
        now = held(members)
        if now != last:
            last, last_seen, spent = now, time.monotonic(), cpu_now()
            first_seen = first_seen or last_seen - LOOK_SECONDS
    show(what, last - before, spent - cpu - idle * (last_seen - began), last_seen - first_seen)


def held(members: Sequence[Member]) -> int:
    """Return the total size of the shard files. Querying the nodes would cost more CPU than the measured work."""
    total = 0
    for member in members:
        for path in member.shards:
            with contextlib.suppress(FileNotFoundError):  # The shard has been moved.
                total += path.stat().st_size
    return total


def cpu_now() -> float:
    return measure(children(os.getpid())).cpu_seconds


def cpu_after(work: Callable[[], None]) -> float:
    before = cpu_now()
    work()
    return cpu_now() - before


def show(what: str, count: float, cpu: float, seconds: float) -> None:
    gigabytes = count / 1e9
    print(f"{what}: {gigabytes:.2f} GB in {seconds:.0f} s, {cpu / gigabytes:.1f} CPU seconds for each GB", flush=True)


if __name__ == "__main__":
    main()
