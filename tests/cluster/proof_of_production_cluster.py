"""Three machines survive every fault of any one of them, and a power loss of all: `make proof NAME=production`.

All selected scenarios share one cluster and one load, whose complete history is checked at the end.
"""

from __future__ import annotations

import itertools
import os
import statistics
from collections import defaultdict
from collections.abc import Iterator

import pytest

from tests.support.cluster import production_faults as faults
from tests.support.cluster.production import ClusterMachine, production_cluster
from tests.support.cluster.production_load import Load, under_load
from tests.support.crashes.crashable_drive import why_not

MAX_OUTAGE_SECONDS = 30.0
MAX_RETURN_SECONDS = 15.0
CORES_FOR_RETURN = 4
"""A start is limited by CPU time, so that limit needs a core for each machine, and one for clients and drives."""
MAX_IDLE_SECONDS = 5.0
"""The limit with fewer cores, on the time that they spend idle while the machines wait."""
FAULT_SECONDS = 25.0
"""The minimum duration of a fault. It exceeds Patroni's TTL, so that a standby's membership expires too."""

pytestmark = pytest.mark.timeout(1800)

Victims = dict[faults.Fault, list[ClusterMachine]]


@pytest.fixture(scope="module")
def load(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Load]:
    directory = tmp_path_factory.mktemp("cluster")
    if reason := why_not(directory):
        pytest.skip(reason)
    with production_cluster(directory, crashable=True) as cluster, under_load(cluster) as running:
        yield running


@pytest.fixture(scope="module")
def victims() -> Victims:
    return defaultdict(list)


def test_certificates_are_required(load: Load) -> None:
    faults.assert_certificate_required(load.cluster)


@pytest.mark.parametrize("turn", ["standby", "other", "primary"])
@pytest.mark.parametrize("fault", [faults.wiped, faults.killed, faults.frozen, faults.cut_off])
def test_one_machine_fails(load: Load, victims: Victims, fault: faults.Fault, turn: str) -> None:
    primary = load.cluster.primary
    standbys = [machine for machine in load.cluster.others(primary) if machine not in victims[fault]]
    victim = primary if turn == "primary" else standbys[0]
    victims[fault].append(victim)
    seconds = faults.survive(load, fault, victim, min_seconds=FAULT_SECONDS)
    print(f"\n{fault.__name__} {victim.host.name} ({turn}): writes paused for {seconds:.1f} s")
    assert seconds <= MAX_OUTAGE_SECONDS
    assert victim is primary or load.cluster.primary is primary, "the failure of a standby caused a failover"


@pytest.mark.parametrize("order", ["".join(order) for order in itertools.permutations("PAB")])
def test_power_loss(load: Load, order: str) -> None:
    """P is the primary at the time of the power loss, and A and B are the standbys."""
    primary = load.cluster.primary
    machines = dict(zip("PAB", [primary, *load.cluster.others(primary)], strict=True))
    seconds = faults.lose_power(load, [machines[letter] for letter in order])
    print(f"\npower loss, order {order}: writes work {seconds:.1f} s after the second machine started")


def test_power_loss_with_a_simultaneous_boot(load: Load) -> None:
    runs = [faults.lose_power_and_boot_together(load) for _ in range(3)]
    for seconds, idle_seconds in runs:
        print(f"\npower loss: writes work {seconds:.1f} s after the start, with {idle_seconds:.1f} s of idle cores")
    if len(os.sched_getaffinity(0)) >= CORES_FOR_RETURN:
        assert statistics.median(seconds for seconds, _ in runs) <= MAX_RETURN_SECONDS
    else:
        assert statistics.median(idle_seconds for _, idle_seconds in runs) <= MAX_IDLE_SECONDS
