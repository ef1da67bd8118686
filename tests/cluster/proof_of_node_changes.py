"""A seventh node joins six loaded ones, then one of the six is drained and removed, while clients read.

Only what the new node is due moves, and to it alone; reads stay quick; a node is removed only when it is empty; nothing
is lost. Prints its figures. Takes minutes: `make proof NAME=cluster`, not `make test`.
"""

from __future__ import annotations

import json
import os
import random
import statistics
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

import psycopg
import pytest

from dataplane.jobs.scans.pass_names import REBALANCE
from dataplane.jobs.scans.passes import PassState
from tests.support.cluster.cluster import Cluster, empty_cluster
from tests.support.cluster.member import Member
from tests.support.crashes.crash_load import content
from tests.support.waiting import wait_until

pytestmark = pytest.mark.timeout(2400)

NODES = 6
OBJECTS = 600
SIZES = (200_000, 500_000, 1_200_000)
READERS = 2
PAUSE_SECONDS = 0.03
"""Between the reads of a client: the machine must not be full before anything moves."""
BASELINE_SECONDS = 45.0
MOVE_SECONDS = 900.0
PAUSED_SECONDS = 20.0
"""A drain that nobody has paused begins within ten."""

OPTIONS = {
    "LOG_LEVEL": "warning",
    "DELETE_GRACE_SECONDS": "1",
    # Seven nodes share the cores of one machine.
    "REPAIR_BYTES_PER_SECOND": "4MiB",
}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with empty_cluster(tmp_path_factory.mktemp("seven") / "cluster", options=OPTIONS) as cluster:
        for _ in range(NODES):
            join(cluster)
        for member in cluster.members:
            wait_until(lambda member=member: members_of(member) == NODES, f"{member.host.name} knows all", 60)
        cluster.make_first_app()
        app = cluster.members[0].app
        assert app.raw("PUT", "/loaded").status == 200
        with ThreadPoolExecutor(4) as pool:
            assert set(pool.map(lambda number: put(cluster, number), range(OBJECTS))) == {200}
        yield cluster


def join(cluster: Cluster) -> Member:
    """One node after the other: the machine has fewer cores than they would keep busy."""
    first = cluster.members[0] if cluster.members else None
    member = cluster.add({"BOOTSTRAP_ADDRS": first.cluster_address} if first else None)
    member.access = first.access if first else {}
    member.start(*([] if first else ["--init-cluster"]))
    member.wait_ready()
    return member


def members_of(member: Member) -> int:
    """How many live, as this node says."""
    checks = json.loads(member.node.get("/ready")[1])["checks"]
    return int(checks["members"]["detail"].split()[0])


def name(number: int) -> str:
    return f"/loaded/{number}"


def size(number: int) -> int:
    return SIZES[number % len(SIZES)]


def put(cluster: Cluster, number: int) -> int:
    app = cluster.members[number % NODES].app
    return app.raw("PUT", name(number), body=content(name(number), size(number))).status


class Readers:
    """Some clients that read objects at random, from any of `members`, and check each byte."""

    def __init__(self, members: list[Member]) -> None:
        self.members = members
        self.seconds: list[float] = []
        self.wrong: list[str] = []
        self._stop = threading.Event()

    @contextmanager
    def busy(self) -> Iterator[None]:
        threads = [threading.Thread(target=self._read, args=(seed,)) for seed in range(READERS)]
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            self._stop.set()
            for thread in threads:
                thread.join()

    def _read(self, seed: int) -> None:
        chance = random.Random(seed)
        while not self._stop.wait(PAUSE_SECONDS):
            number, member = chance.randrange(OBJECTS), chance.choice(self.members)
            began = time.monotonic()
            try:
                reply = member.app.raw("GET", name(number))
            except OSError as error:
                self.wrong.append(f"{member.host.name} {name(number)}: {error!r}")
                continue
            self.seconds.append(time.monotonic() - began)
            if reply.status != 200 or reply.body != content(name(number), size(number)):
                self.wrong.append(f"{member.host.name} {name(number)}: {reply.status}, {len(reply.body)} bytes")

    def since(self, count: int) -> dict[str, float]:
        """Milliseconds of all reads after the first `count`, and the machine's load in the last minute."""
        taken = self.seconds[count:]
        quantiles = statistics.quantiles(taken, n=100)
        return {
            "reads": len(taken),
            "p50_ms": round(quantiles[49] * 1000),
            "p99_ms": round(quantiles[98] * 1000),
            "load": round(os.getloadavg()[0], 1),
        }


def places(cluster: Cluster) -> Mapping[str, tuple[str, int]]:
    """Each shard file: the node it is on, and its length."""
    found = {}
    for member in cluster.members:
        for file in member.shards:
            try:
                found[file.name] = (member.host.name, file.stat().st_size)
            except FileNotFoundError:  # it has just moved
                continue
    return found


def wait_slowly(condition: Callable[[], bool], what: str, seconds: float) -> None:
    """Not asked again at once: a command takes a second of a core."""
    pause = threading.Event()
    wait_until(lambda: condition() or pause.wait(3), what, seconds)


def rebalanced(database: psycopg.Connection[Any], stores: int) -> bool:
    """Whether a pass over so many stores has ended. Asked of the database: a command would slow down the reads that are
    measured."""
    row = database.execute("SELECT cursor FROM lease WHERE name = %s", [REBALANCE]).fetchone()
    state = PassState.of(row[0] if row else None)
    return sum(name.isdecimal() for name in state.about) == stores and state.began is None


def verified(member: Member) -> None:
    done = member.node.command("verify", check=False)
    assert done.returncode == 0, done.stdout[-3000:] + done.stderr[-1000:]


def test_a_seventh_node_gets_its_part(cluster: Cluster) -> None:
    first = cluster.members[0]
    before = places(cluster)
    readers = Readers(cluster.members[:NODES])
    with readers.busy():
        threading.Event().wait(BASELINE_SECONDS)
        baseline = readers.since(0)
        seventh = join(cluster)
        wait_until(lambda: seventh.shards, "shards come to the seventh node", 180)
        count, began = len(readers.seconds), time.monotonic()
        with psycopg.connect(cluster.databases.regional_url, autocommit=True) as database:
            wait_slowly(lambda: rebalanced(database, NODES + 1), "the rebalance ends", MOVE_SECONDS)
        took_seconds = time.monotonic() - began
        meanwhile = readers.since(count)
        count = len(readers.seconds)
        threading.Event().wait(BASELINE_SECONDS)
        afterwards = readers.since(count)
    wait_until(lambda: len(places(cluster)) == len(before), "no shard lies in two places", 60)
    after = places(cluster)
    moved = {shard: after[shard] for shard in before if after[shard][0] != before[shard][0]}
    share = sum(length for _, length in moved.values()) / sum(length for _, length in before.values())
    print(f"\nmoved {len(moved)} of {len(before)} shards, {share:.1%} of the bytes, in {took_seconds:.0f} s")
    print(f"reads before: {baseline}\nwhile shards moved: {meanwhile}\nafterwards: {afterwards}")
    assert readers.wrong == []
    assert {node for node, _ in moved.values()} == {seventh.host.name}
    assert 0.9 / 7 < share < 1.1 / 7
    verified(first)
    # Where reads are as slow afterwards, something else keeps the machine busy.
    assert meanwhile["p99_ms"] < 2 * baseline["p99_ms"]


def test_a_node_is_drained_and_removed(cluster: Cluster) -> None:
    first, leaving = cluster.members[0], cluster.members[2]
    node_id = leaving.node.description["node_id"]

    def remove() -> tuple[int, str]:
        done = first.node.command("nodes_remove", "--node", node_id, check=False)
        return done.returncode, done.stderr

    def state() -> str:
        return str(first.anvil("nodes_show", "--node", node_id)["state"])

    held = len(leaving.shards)
    status, said = remove()
    assert (status, f"{held:,} shards" in said, "Drain it first" in said) == (1, True, True), said
    first.anvil("repair_pause", "--reason", "a proof")
    assert first.anvil("nodes_drain", "--node", node_id)["state"] == "draining"
    threading.Event().wait(PAUSED_SECONDS)
    assert len(leaving.shards) == held, "nothing moves while healing is paused"
    status, said = remove()
    assert (status, "is draining" in said) == (1, True), said
    assert first.node.command("cluster_status", check=False).returncode == 1
    readers = Readers(cluster.members)
    with readers.busy():
        began = time.monotonic()
        first.anvil("repair_resume")
        wait_slowly(lambda: state() == "drained", "it is empty", MOVE_SECONDS)
        took_seconds = time.monotonic() - began
    print(f"\ndrained {held} shards in {took_seconds:.0f} s; reads meanwhile: {readers.since(0)}")
    assert readers.wrong == []
    wait_until(lambda: not leaving.shards, "no file is left", 60)
    assert remove()[0] == 0
    assert leaving.stop() == 0
    leaving.start()
    assert leaving.node.process.wait(60) == 1
    verified(first)
    status_now = first.node.command("cluster_status", check=False)
    print(status_now.stdout)
    assert status_now.returncode == 0
