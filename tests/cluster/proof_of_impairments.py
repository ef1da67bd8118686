"""Three machines work around one that is half dead: `make proof NAME=impairments`.

All selected scenarios share one cluster and one load, whose complete history is checked at the end.

The table has one run of each fault, at a standby and at the primary, with machines of four drives on two shared cores.
Clients use the other two machines, or both ends of a cut link. The slowdown is that of the median PUT and GET of 2 MiB
from 20 s after the fault began. Ten minutes of 5 % loss on all links, or of full links, impaired nothing.

| Fault | Pause: standby | primary | Slowdown: standby | primary |
|---|--:|--:|--:|--:|
| Packets over 1,400 bytes are dropped | 6 s | 12 s | 0.7 | 0.6 |
| 15 % of packets are lost | 0 s | 6 s | 1.4 | 1.4 |
| The machine sends 2 Mbit/s | 1 s | 6 s | 1.3 | 1.1 |
| Round trips take 150 ms | 0 s | 4 s | 1.3 | 1.1 |
| One link is cut | 5 s | 12 s | 1.1 | 1.0 |
| One link is cut in one direction | 6 s | 12 s | 1.7 | 1.2 |
| The database's drive needs 0.2 s for each request | 5 s | 14 s | 0.9 | 0.9 |
| The database's drive hangs | | 10 s | | |
| The machine has a twentieth of a core | 4 s | 12 s | 0.7 | 0.5 |
"""

from __future__ import annotations

import json
import os
import random
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from statistics import median

import pytest

from anvil_durability.cluster.database.routing.tunnel import TIMEOUT_SECONDS
from tests.support.cluster import impairments as faults
from tests.support.cluster.production import ClusterMachine, ProductionCluster, production_cluster
from tests.support.cluster.production_load import PAUSE_SECONDS, Load, request, retry, under_load
from tests.support.waiting import wait_until

MAX_PAUSE_SECONDS = 15.0
MAX_SLOWDOWN = 2.0
MAX_STATUS_SECONDS = 10.0
SETTLE_SECONDS = 20.0
DRIVE_GIVEN_UP = "Recovering from a storage failure"
BODY = random.Random(0).randbytes(2 << 20)

pytestmark = pytest.mark.timeout(1800)


@pytest.fixture(scope="module")
def load(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Load]:
    with production_cluster(tmp_path_factory.mktemp("cluster"), delayable=True) as cluster, under_load(cluster) as load:
        yield load


def median_seconds(cluster: ProductionCluster, machines: Sequence[ClusterMachine]) -> float:
    """Return the median time for writing a large object and reading one from before the fault."""
    times = []
    for machine in [*machines] * 12:
        began, app = time.monotonic(), cluster.app(machine, 10)
        assert retry(app, "PUT", "timed", BODY).status == 200
        assert retry(app, "GET", "earlier").body == BODY
        times.append(time.monotonic() - began)
    return median(times)


@pytest.mark.parametrize("role", ["standby", "primary"])
@pytest.mark.parametrize("fault", [*faults.OF_NETWORKS, *faults.OF_LINKS, *faults.OF_HARDWARE])
def test_one_is_impaired(load: Load, fault: faults.Impair, role: str) -> None:
    cluster = load.cluster
    faults.wait_for_recovery(cluster)
    primary = cluster.primary
    victim = primary if role == "primary" else cluster.others(primary)[0]
    affected = [victim, faults.other_end(cluster, victim)] if fault in faults.OF_LINKS else [victim]
    serving = affected if fault in faults.OF_LINKS else cluster.others(victim)
    names, primary_name, witness = {each.member.name for each in affected}, primary.member.name, serving[-1]
    assert retry(cluster.app(witness), "PUT", "earlier", BODY).status == 200
    usual_seconds, earlier_log = median_seconds(cluster, serving), victim.log.read_text()
    print(f"\n{time.strftime('%T')} {fault.__name__} at the {role} {victim.host.name}: ", end="", flush=True)
    with fault(cluster, victim):
        began = time.monotonic()
        witness.anvil("cluster status", check=False)
        status_seconds = time.monotonic() - began
        wait_until(lambda: time.monotonic() >= began + SETTLE_SECONDS, "the cluster has had its time", 60, 0.2)
        slowdown = median_seconds(cluster, serving) / usual_seconds
        pause_seconds = load.longest_outage(serving, began) - PAUSE_SECONDS
        print(f"pause {pause_seconds:.1f} s, slowdown {slowdown:.1f}, status after {status_seconds:.1f} s")
        status = witness.anvil("cluster status --format json", check=False)
        troubles = json.loads(status.stdout)["troubles"]
        assert status.returncode == 1
        assert not any("remove" in text for text in troubles), troubles
        naming = [text for text in troubles if names <= set(text.split())]
        if fault is faults.slow_drive and DRIVE_GIVEN_UP in victim.log.read_text().removeprefix(earlier_log):
            # Requests have queued up until the drive counts as hung, so the node moves its database to another.
            assert naming, troubles
        elif fault is faults.starved_cpu:
            # The node also misses heartbeats, so it alternates between impaired and silent.
            assert any("impaired" in text or "does not answer" in text for text in naming), troubles
        else:
            assert any("impaired" in text for text in naming), troubles
            assert [set(each.names) for each in faults.impairments_at(witness)] == [names]
            metrics = cluster.app(witness).raw_signed("GET", "/metrics", {"Host": witness.host.address}, b"")
            assert b"anvil_cluster_impaired{" in metrics.body
        assert witness.database_status.primary not in (None, *names)
        assert victim is primary or witness.database_status.primary == primary_name
    assert pause_seconds <= MAX_PAUSE_SECONDS
    assert slowdown <= MAX_SLOWDOWN
    assert status_seconds <= MAX_STATUS_SECONDS


def test_a_firewall_blocks_only_the_database(load: Load) -> None:
    cluster = load.cluster
    faults.wait_for_recovery(cluster)
    primary, began = cluster.primary, time.monotonic()
    cut_off, successor = cluster.others(primary)
    with cluster.network.cut_ports(primary.host, [cut_off.host], [primary.member.postgres_port]):
        wait_until(lambda: cut_off.database_status.primary == successor.member.name, "the primary has moved", 120, 0.5)
        load.wait_for_writes(cluster.machines)
        pause_seconds = load.longest_outage(cluster.machines, began) - PAUSE_SECONDS
        print(f"\nthe database's port is blocked at the primary: pause {pause_seconds:.1f} s")
        names = {primary.member.name, cut_off.member.name}
        assert [set(each.names) for each in faults.impairments_at(successor)] == [names]
        wait_until(lambda: successor.database_status.standbys[1:], "both ends of the link replicate")
        assert successor.database_status.tolerated_failures == 0
    assert pause_seconds <= MAX_PAUSE_SECONDS + TIMEOUT_SECONDS  # The probes wait for the agent's connection to fail.


@pytest.mark.parametrize("links", ["lossy", "full"])
def test_equal_links_move_nothing(load: Load, links: str) -> None:
    """All transfers go through the primary, so its links look worse than the one between the standbys."""
    cluster = load.cluster
    faults.wait_for_recovery(cluster)
    primary, hosts = cluster.primary, [machine.host for machine in cluster.machines]
    until = time.monotonic() + 60 * float(os.environ.get("MINUTES", "10"))

    def transfer(key: str) -> None:
        while time.monotonic() < until:
            assert request(cluster.app(primary), "PUT", key, BODY) is not None
            assert (reply := request(cluster.app(primary), "GET", key)) is not None
            assert reply.body == BODY

    def has_ended() -> bool:
        assert not faults.impairments_at(primary)
        assert cluster.primary is primary
        return time.monotonic() >= until

    with ExitStack() as stack:
        network = cluster.network
        stack.enter_context(network.slowed(hosts, 100_000) if links == "full" else network.losing(hosts, 0.05))
        transfers = stack.enter_context(ThreadPoolExecutor(12)).map(
            transfer, map(str, range(12 if links == "full" else 1))
        )
        wait_until(has_ended, "the time is over", until - time.monotonic() + 60, 0.5)
        list(transfers)
        until = time.monotonic() + 2 * SETTLE_SECONDS
        wait_until(has_ended, "the probes from the time of the load have expired", 2 * SETTLE_SECONDS + 60, 0.5)


def test_hanging_drive(load: Load) -> None:
    """This comes last, because the node may go on to move its database to another drive."""
    cluster = load.cluster
    faults.wait_for_recovery(cluster)
    primary, began = cluster.primary, time.monotonic()
    with faults.hanging_drive(cluster, primary):
        load.wait_for_writes(cluster.others(primary))
        pause_seconds = load.longest_outage(cluster.others(primary), began) - PAUSE_SECONDS
    print(f"\nhanging_drive at the primary: pause {pause_seconds:.1f} s")
    cluster.wait_until_complete()
    assert pause_seconds <= MAX_PAUSE_SECONDS
