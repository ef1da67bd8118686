"""Three machines of four drives survive the loss of any four drives under load: `make proof NAME=drive-loss`."""

from __future__ import annotations

import itertools
import random
import time
from collections.abc import Collection, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
import pytest

from anvil_durability.cluster.database.state import DatabaseFiles
from anvil_durability.databases.postgres import socket_url
from control.services.repair.protection import MAX_LOST_SECONDS
from tests.support.cluster import drive_losses as losses
from tests.support.cluster.production import ClusterMachine, ProductionCluster, production_cluster
from tests.support.cluster.production_load import Load, request, retry, under_load
from tests.support.waiting import wait_until

pytestmark = pytest.mark.timeout(3600)
CLUSTERS, ROUNDS = 6, 5


@pytest.fixture
def load(tmp_path: Path) -> Iterator[Load]:
    with production_cluster(tmp_path) as cluster, under_load(cluster) as running:
        losses.wait_for_copies(cluster)
        yield running


def mirrors_of(machine: ClusterMachine) -> set[Path]:
    return {path.parent for store in machine.stores for path in store.glob("mirror/*/lineage")}


def write_while_destroying(cluster: ProductionCluster, drives: Collection[Path]) -> dict[str, float]:
    """Write without a pause up to the failure. Return how long before it each key was acknowledged."""
    app, acknowledged, is_over = cluster.app(cluster.machines[0], 5), {}, False

    def write() -> None:
        for number in itertools.takewhile(lambda _: not is_over, itertools.count(time.time_ns())):
            if (reply := request(app, "PUT", f"last/{number}", b"last")) is not None and reply.status == 200:
                acknowledged[f"last/{number}"] = time.monotonic()

    with ThreadPoolExecutor(1) as thread:
        writing = thread.submit(write)
        try:
            wait_until(lambda: len(acknowledged) >= 10, "writes are under way")
            losses.destroy(cluster, drives)
            failed_at = time.monotonic()
        finally:
            is_over = True
        writing.result()
    return {key: failed_at - moment for key, moment in acknowledged.items()}


def survive(load: Load, drives: Collection[Path]) -> ClusterMachine | None:
    """Lose the drives, read everything and replace them. Return the node that recovered the database, if any."""
    cluster, began = load.cluster, time.monotonic()
    moving = [machine for machine in cluster.machines if machine.layout.root in drives]
    dead = {machine: machine.member.name for machine in moving if len(set(machine.stores) - set(drives)) < 2}
    alive = [machine for machine in cluster.machines if machine not in dead]
    summary = f"{len(moving)} database drives{' with the primary' * (cluster.primary in moving)}, {len(dead)} nodes"
    last_writes = write_while_destroying(cluster, drives)
    for machine in dead:
        machine.kill()
    recovered, source = losses.recover_database(alive) if len(moving) > 1 else (None, "none")
    load.wait_for_writes(alive)
    outage = load.longest_outage(alive, began)
    for machine, name in dead.items():
        losses.replace_node(cluster, machine, name, drives)
    load.wait_for_writes(cluster.machines)
    objects = load.assert_nothing_lost(alive[0])
    lost = [age for key, age in last_writes.items() if retry(cluster.app(alive[0]), "GET", key).body != b"last"]
    assert not lost or (recovered and max(lost) <= MAX_LOST_SECONDS), lost
    names = " ".join(f"{drive.parts[-3]}/{drive.name}" for drive in sorted(drives))
    print(f"\n{names}: {summary}; recovery: {source}; outage {outage:.0f} s; {objects} read; last writes lost: {lost}")
    for machine in alive:
        losses.replace_drives(machine, drives)
    return recovered


@pytest.mark.long
def test_the_newest_mirror_replaces_all_three_database_drives_after_a_failover(load: Load) -> None:
    cluster = load.cluster
    former, mirrors = cluster.primary, [mirrors_of(machine) for machine in cluster.machines]
    former.stop()
    load.wait_for_writes(cluster.others(former))
    former.start()
    cluster.wait_until_complete()
    losses.wait_for_copies(cluster)
    assert [mirrors_of(machine) for machine in cluster.machines] == mirrors, "the mirrors follow the new timeline"
    with psycopg.connect(socket_url(DatabaseFiles(cluster.primary.layout).sockets, "postgres")) as connection:
        query = "SELECT flush_lsn FROM pg_stat_replication WHERE starts_with(application_name, 'anvil_mirror')"
        assert connection.execute(query).fetchall() == [(None,)], "a mirror must not be able to confirm a commit"

    [standby] = set(cluster.others(former)) - {cluster.primary}
    [mirror] = mirrors_of(cluster.primary)
    next(each for each in former.processes() if each.name() == "pg_receivewal").suspend()
    frozen_at = time.monotonic()
    losses.wait_for_copies(cluster, losses.DATABASE_COPIES - 1)
    print(f"\nA frozen mirror counted for {time.monotonic() - frozen_at:.0f} s")
    assert survive(load, [mirror.parents[1], *(machine.layout.root for machine in cluster.machines)]) is standby
    losses.wait_for_copies(cluster)


@pytest.mark.parametrize("number", range(CLUSTERS))
def test_any_four_drives(load: Load, seed: str, number: int) -> None:
    rng, drives = random.Random(f"{seed}/{number}"), [path for each in load.cluster.machines for path in each.stores]
    for _ in range(ROUNDS):
        losses.wait_until_healed(load.cluster)
        survive(load, rng.sample(drives, 4))


def test_the_last_drive_of_a_node_joins_its_replacement(load: Load) -> None:
    first, second, _ = load.cluster.machines
    survive(load, [*first.stores[:3], second.stores[0]])
    losses.wait_until_healed(load.cluster)
