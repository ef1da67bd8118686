"""Starts and stops the Anvil nodes, Anvil clusters and other S3 servers of a benchmark run."""

from __future__ import annotations

import contextlib
import itertools
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path

from benchmarks.bench import production
from benchmarks.bench.peers import Peer, PeerMissing, running_peer
from benchmarks.bench.process_cost import settle
from benchmarks.bench.signing import Signer
from benchmarks.bench.storage import Guarantees, Storage
from benchmarks.bench.target import Target
from tests.support.node_process import PRESENT, RunningNode, Software, running_node
from tests.support.programs.local_cluster import LocalCluster, local_cluster

EXPANSION = {1: 1.0, 3: 1.5, 6: 1.5}
"""The stored bytes per object byte that Anvil's default profile should give, by number of stores."""


@dataclass(frozen=True, slots=True)
class NodeSpec:
    """The servers to start."""

    stores: list[int]
    """The store count of each standalone node."""
    workers: int
    clusters: list[int]
    """The node count of each cluster."""
    peers: Mapping[Peer, str]
    before: Software | None = None
    """Another version of Anvil, which is started in the same configurations."""
    production: bool = False
    """Whether the cluster is the one of `benchmarks.bench.production`."""
    has_anvil: bool = True

    @property
    def node_counts(self) -> list[int]:
        """The node count of each group of servers. 0 stands for the standalone ones."""
        return [0, *self.clusters] if self.stores or not self.clusters else self.clusters

    @property
    def versions(self) -> dict[str, Software]:
        """The versions of Anvil, by the suffix of their names."""
        return {"": PRESENT} | ({" before": self.before} if self.before else {}) if self.has_anvil else {}

    def parts(self, nodes: int) -> list[NodeSpec]:
        """Split a group into the servers that may run at the same time.

        A cluster's background work would slow the other products, and pausing its processes would cause a failover.
        """
        if not nodes:
            return [self]
        peers = [replace(self, peers={peer: program}, has_anvil=False) for peer, program in self.peers.items()]
        return [replace(self, peers={}), *peers]


@dataclass(frozen=True, slots=True)
class Group:
    """Servers with the same number of nodes, which are compared with each other."""

    own: list[Target] = field(default_factory=list)
    others: list[Target] = field(default_factory=list)
    missing: list[str] = field(default_factory=list)
    """A message for each peer that could not be started."""


def node_names(stores: list[int]) -> list[str]:
    """Return the nodes' names: "anvil" for a single node, and otherwise each node's store count."""
    return ["anvil"] if len(stores) == 1 else [f"{count} store{'s' * (count > 1)}" for count in stores]


def target_of(node: RunningNode, name: str, *, disposable: bool) -> Target:
    signer = Signer(node.access_key, node.secret_key, node.region)
    return Target(name, "127.0.0.1", node.port, signer, "bench-anvil", {node.pid}, disposable=disposable)


def _target_of_cluster(cluster: LocalCluster) -> Target:
    """Return a target that spans all nodes. Its resource usage includes every node and the database."""
    given = cluster.credentials
    signer = Signer(given["AWS_ACCESS_KEY_ID"], given["AWS_SECRET_ACCESS_KEY"], given["AWS_REGION"])
    first, *others = cluster.ports
    name, pids = f"{len(cluster.ports)} nodes", {cluster.process.pid}
    return Target(name, "127.0.0.1", first, signer, "bench-anvil", pids, tuple(others))


@contextlib.contextmanager
def _anvil(folder: Path, software: Software, nodes: int, stores: int, workers: int) -> Iterator[Target]:
    """Run a cluster, or a standalone node if `nodes` is 0."""
    claimed = Guarantees(encrypted=True, expansion=EXPANSION.get(stores), synced=True)
    with contextlib.ExitStack() as running:
        if nodes:
            target = _target_of_cluster(running.enter_context(local_cluster(folder, nodes, software=software)))
            description = "one store and one worker per node, one shared PostgreSQL server"
        else:
            node = running.enter_context(running_node(folder, stores=stores, workers=workers, software=software))
            target = target_of(node, "anvil", disposable=False)
            description = f"{stores} store(s), {workers} workers"
        target.storage = Storage(folder, "*/shards/*/*/*", claimed, description)
        yield target


@contextlib.contextmanager
def started(wanted: NodeSpec, nodes: int, directory: Path, *, disposable: bool) -> Iterator[Group]:
    """Run the group for one of `wanted.node_counts`. Set `disposable` if `directory` will be deleted afterwards."""
    group = Group()
    layouts = {f"{nodes} nodes": nodes} if nodes else dict(zip(node_names(wanted.stores), wanted.stores, strict=True))
    directory.mkdir(parents=True, exist_ok=True)
    with contextlib.ExitStack() as running:
        for (name, stores), (suffix, software) in itertools.product(layouts.items(), wanted.versions.items()):
            folder = directory / ((f"cluster-{nodes}" if nodes else name) + suffix).replace(" ", "-")
            if nodes and wanted.production:
                target = running.enter_context(production.running_cluster(folder, software))
            else:
                target = running.enter_context(_anvil(folder, software, nodes, stores, wanted.workers))
            target.name, target.disposable = name + suffix, disposable
            (group.others if suffix else group.own).append(target)
        for peer, program in wanted.peers.items():
            name = f"{peer.name} x{nodes}" if nodes else peer.name
            try:
                folder = directory / name.replace(" ", "-")
                shaped = production.in_same_shape(peer) if nodes and wanted.production else peer
                target = running.enter_context(running_peer(shaped, program, folder, nodes or 1))
            except PeerMissing as problem:
                group.missing.append(f"{name} was not measured: {problem}")
            else:
                target.name = name
                group.others.append(target)
        for target in (*group.own, *group.others):
            settle(target.pids, timeout=15, interval=0.3, idle_share=0.2)
        yield group
