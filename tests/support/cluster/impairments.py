"""Faults that leave a machine of a production cluster half working. The clients' own links are not affected."""

from __future__ import annotations

import math
import os
import re
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from pathlib import Path

import pytest

from anvil_site.node.cluster.membership_feed import feed_path, fetch_view
from anvil_site.node.processes.running_node import read_running_node
from gossip.health.impairment import Impairment
from tests.support.cluster.network import Host
from tests.support.cluster.production import ClusterMachine, ProductionCluster
from tests.support.waiting import wait_until

Applied = AbstractContextManager[None]
Impair = Callable[[ProductionCluster, ClusterMachine], Applied]


def impairments_at(machine: ClusterMachine) -> tuple[Impairment, ...]:
    return fetch_view(feed_path(read_running_node(machine.layout).socket_dir), 60).impairments


def wait_for_recovery(cluster: ProductionCluster) -> None:
    cluster.wait_until_complete()
    wait_until(lambda: not any(map(impairments_at, cluster.machines)), "nothing is impaired", 700, 0.5)
    cluster.wait_until_complete()


def other_end(cluster: ProductionCluster, victim: ClusterMachine) -> ClusterMachine:
    """Return the standby to which a fault of one link leads."""
    return next(machine for machine in cluster.others(victim) if machine is not cluster.primary)


def _peers(cluster: ProductionCluster, victim: ClusterMachine) -> list[Host]:
    return [machine.host for machine in cluster.others(victim)]


def packet_loss(cluster: ProductionCluster, victim: ClusterMachine) -> Applied:
    return cluster.network.losing_between(victim.host, _peers(cluster, victim), 0.15)


def large_packets_dropped(cluster: ProductionCluster, victim: ClusterMachine) -> Applied:
    return cluster.network.dropping(victim.host, _peers(cluster, victim), "-m", "length", "--length", "1401:65535")


def delay(cluster: ProductionCluster, victim: ClusterMachine) -> Applied:
    return cluster.network.delayed(victim.host, _peers(cluster, victim), 0.15)


def narrow_link(cluster: ProductionCluster, victim: ClusterMachine) -> Applied:
    """Limit all that the machine sends. Unlike the other faults, this includes its responses to clients."""
    return cluster.network.slowed([victim.host], 2000)


def cut_link(cluster: ProductionCluster, victim: ClusterMachine) -> Applied:
    return cluster.network.cut([victim.host], [other_end(cluster, victim).host])


def one_way_link(cluster: ProductionCluster, victim: ClusterMachine) -> Applied:
    return cluster.network.cut_one_way([victim.host], [other_end(cluster, victim).host])


@contextmanager
def slow_drive(cluster: ProductionCluster, victim: ClusterMachine, seconds: float = 0.2) -> Iterator[None]:
    assert victim.delayed_drive is not None, "the cluster must be delayable"
    victim.delayed_drive.delay.value = seconds
    try:
        yield
    finally:
        victim.delayed_drive.delay.value = 0.0


def hanging_drive(cluster: ProductionCluster, victim: ClusterMachine) -> Applied:
    return slow_drive(cluster, victim, math.inf)


@contextmanager
def starved_cpu(cluster: ProductionCluster, victim: ClusterMachine) -> Iterator[None]:
    """Limit all processes of the machine to a twentieth of one core."""
    own = re.search(r":cpu(?:,cpuacct)?:/(.*)", Path("/proc/self/cgroup").read_text())
    if own is None:
        pytest.skip("limiting the CPU time needs control groups of version 1")
    group = Path("/sys/fs/cgroup/cpu", own[1], f"anvil-starved-{os.getpid()}")
    group.mkdir()
    try:
        _move([str(process.pid) for process in victim.processes()], group)
        (group / "cpu.cfs_quota_us").write_text("5000")
        yield
    finally:
        (group / "cpu.cfs_quota_us").write_text("-1")
        while pids := (group / "cgroup.procs").read_text().split():
            _move(pids, group.parent)
        group.rmdir()


def _move(pids: list[str], group: Path) -> None:
    for pid in pids:
        with suppress(ProcessLookupError):
            (group / "cgroup.procs").write_text(pid)


OF_LINKS: tuple[Impair, ...] = cut_link, one_way_link
OF_NETWORKS: tuple[Impair, ...] = large_packets_dropped, packet_loss, narrow_link, delay
OF_HARDWARE: tuple[Impair, ...] = slow_drive, starved_cpu
