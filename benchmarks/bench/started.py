"""Starts and stops the Anvil nodes, Anvil clusters and other S3 servers of a benchmark run."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from benchmarks.bench.peers import Peer, PeerMissing, running_peer
from benchmarks.bench.process_cost import settle
from benchmarks.bench.signing import Signer
from benchmarks.bench.target import Target
from tests.support.node_process import RunningNode, running_node
from tests.support.programs.local_cluster import LocalCluster, local_cluster


@dataclass(frozen=True, slots=True)
class NodeSpec:
    """The servers to start."""

    stores: list[int]
    """The store count of each standalone node."""
    workers: int
    clusters: list[int]
    """The node count of each cluster."""
    peers: Mapping[Peer, str]


@dataclass(frozen=True, slots=True)
class Started:
    own: list[Target] = field(default_factory=list)
    peers: list[Target] = field(default_factory=list)
    missing: list[str] = field(default_factory=list)
    """A message for each peer that could not be started."""


def node_names(stores: list[int]) -> list[str]:
    """Return the nodes' names: "anvil" for a single node, and otherwise each node's store count."""
    return ["anvil"] if len(stores) == 1 else [f"{count} store{'s' * (count > 1)}" for count in stores]


def target_of(node: RunningNode, name: str, *, disposable: bool) -> Target:
    signer = Signer(node.access_key, node.secret_key, node.region)
    return Target(name, "127.0.0.1", node.port, signer, "bench-anvil", {node.pid}, disposable=disposable)


def _target_of_cluster(cluster: LocalCluster, *, disposable: bool) -> Target:
    """Return a target that spans all nodes. Its resource usage includes every node and the database."""
    given = cluster.credentials
    signer = Signer(given["AWS_ACCESS_KEY_ID"], given["AWS_SECRET_ACCESS_KEY"], given["AWS_REGION"])
    first, *others = cluster.ports
    name, pids = f"{len(cluster.ports)} nodes", {cluster.process.pid}
    return Target(name, "127.0.0.1", first, signer, "bench-anvil", pids, tuple(others), disposable)


@contextlib.contextmanager
def started(wanted: NodeSpec, directory: Path, *, disposable: bool) -> Iterator[Started]:
    """Start the servers and yield them. Set `disposable` if `directory` will be deleted afterwards."""
    found = Started()
    with contextlib.ExitStack() as running:
        for name, stores in zip(node_names(wanted.stores), wanted.stores, strict=True):
            node = running_node(directory / name.replace(" ", "-"), stores=stores, workers=wanted.workers)
            found.own.append(target_of(running.enter_context(node), name, disposable=disposable))
        for nodes in wanted.clusters:
            cluster = running.enter_context(local_cluster(directory / f"cluster-{nodes}", nodes))
            found.own.append(_target_of_cluster(cluster, disposable=disposable))
        for peer, program in wanted.peers.items():
            try:
                found.peers.append(running.enter_context(running_peer(peer, program, directory / peer.name)))
            except PeerMissing as problem:
                found.missing.append(f"{peer.name} was not measured: {problem}")
        for target in (*found.own, *found.peers):
            settle(target.pids)
        yield found
