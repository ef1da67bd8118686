"""Two regions in network namespaces, of which a token has added the second, set up with the commands of the manual."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from anvil_durability.cluster.database.requirements import missing_programs
from tests.support.cluster.network import Network, why_not_isolated
from tests.support.cluster.production import ClusterMachine, ProductionCluster
from tests.support.manual.blocks import shell_block
from tests.support.node_process import READY_SECONDS, read_credentials
from tests.support.tls import Authority
from tests.support.waiting import wait_until

_TOKEN = re.compile(r"anvil1-[\w-]+(?=\s)")


def why_no_regions() -> str:
    return why_not_isolated() or " ".join(missing_programs())


def start_cluster(cluster: ProductionCluster, token: str = "") -> None:
    """Start the first region, or with a token, another one."""
    first, *others = cluster.machines
    for machine in cluster.machines:
        cluster.authority.issue(machine.root / "etc/anvil/tls", machine.host.address)
    if token:
        first.start(shell_block("deploy/regions.md", "cluster init", {"TOKEN": token.strip()}))
    else:
        first.start(shell_block("deploy/cluster.md", "cluster init"))
    wait_until(lambda: cluster.is_ready(first), "the first node is ready", READY_SECONDS, 0.5)
    for machine, join_token in zip(others, _TOKEN.findall(first.log.read_text()), strict=False):
        cluster.join(machine, join_token)
    if others:
        cluster.wait_until_complete()


@contextmanager
def two_regions(
    directory: Path, sizes: tuple[int, int], round_trip_seconds: float
) -> Iterator[tuple[ProductionCluster, ProductionCluster]]:
    """Yield us-east-1 and europe, with the calling thread on their network. One of them must have a single machine."""
    if reason := why_no_regions():
        pytest.skip(reason)
    directory.chmod(0o755)
    with ExitStack() as stack:
        network, authority, clusters = Network(), Authority(directory), []
        stack.callback(network.close)
        for region, size in zip(("home", "europe"), sizes, strict=True):
            names = [f"{region}{number}" for number in range(size)]
            machines = [ClusterMachine(network.host(name), directory / name, None) for name in names]
            for machine in machines:
                stack.callback(machine.kill)
            clusters.append(ProductionCluster(network, machines, authority))
        home, europe = clusters
        single, several = sorted(clusters, key=lambda cluster: len(cluster.machines))
        hosts = [machine.host for machine in several.machines]
        stack.enter_context(network.delayed(single.machines[0].host, hosts, round_trip_seconds))
        stack.enter_context(network.host("clients").entered())
        start_cluster(home)
        token = home.machines[0].anvil(shell_block("deploy/regions.md", "cluster token").removeprefix("anvil ")).stdout
        start_cluster(europe, token)
        home.credentials = europe.credentials = read_credentials(home.machines[0].layout.root / "credentials.env")
        yield home, europe


@contextmanager
def cut(one: ProductionCluster, other: ProductionCluster) -> Iterator[None]:
    with one.network.cut(*([machine.host for machine in cluster.machines] for cluster in (one, other))):
        yield
