"""Starts the cluster that the manual recommends, and MinIO in the same shape: three nodes of four drives, with TLS."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

from anvil_durability.node_state.primary_store import find_layout
from benchmarks.bench.peers import Peer, PeerMissing, Start, start_minio
from benchmarks.bench.signing import Signer
from benchmarks.bench.storage import Guarantees, Storage
from benchmarks.bench.target import Target
from tests.support.cluster.loopback_machine import Machine
from tests.support.node_process import READY_SECONDS, Software, node_environment, read_credentials
from tests.support.programs.local_cluster import PORTS_APART, free_port_block
from tests.support.tls import Authority
from tests.support.waiting import wait_until

NODES, DRIVES, PARITY = 3, 4, 4


@contextlib.contextmanager
def running_cluster(folder: Path, software: Software, options: Mapping[str, str] | None = None) -> Iterator[Target]:
    """Run a cluster that `cluster init` made. Its resource usage includes PostgreSQL, Patroni and etcd."""
    authority, port = Authority(folder), free_port_block(NODES)
    authority.issue(folder / "tls")
    machines = [Machine(folder / f"node{number}", port + number * PORTS_APART, DRIVES) for number in range(NODES)]
    with contextlib.ExitStack() as running:
        for machine, command in zip(machines, cluster_commands(folder), strict=True):
            machine.environment |= {**node_environment(software), **(options or {})}
            machine.start("cluster", *command, *machine.flags, f"--tls-directory={folder}/tls", software=software)
            running.callback(machine.stop)
        signer = wait_for_cluster(machines)
        claimed = Guarantees(encrypted=True, expansion=1.5, synced=True)
        yield Target(
            "anvil",
            "127.0.0.1",
            port,
            signer,
            "bench-anvil",
            {machine.process.pid for machine in machines if machine.process},
            tuple(machine.port for machine in machines[1:]),
            storage=Storage(folder, "*/*/shards/*/*/*", claimed, "8+4, TLS, one worker per node, replicated database"),
            tls=authority.client_context(),
        )


def cluster_commands(folder: Path) -> list[list[str]]:
    """Return the arguments of `anvil cluster` for each node. The nodes exchange their tokens in `folder`."""
    tokens = [f"--token-file={folder}/token{number}" for number in range(1, NODES)]
    return [["init", *tokens], *(["join", token] for token in tokens)]


def wait_for_cluster(machines: Sequence[Machine]) -> Signer:
    """Wait until all nodes are ready and the database is replicated, and return the first app's signer."""
    for machine in machines:
        machine.wait_until_ready()
    wait_until(machines[0].tolerates_a_failure, "the database is replicated", READY_SECONDS, 0.5)
    given = read_credentials(find_layout(machines[0].stores).root / "credentials.env")
    return Signer(given["AWS_ACCESS_KEY_ID"], given["AWS_SECRET_ACCESS_KEY"], given["AWS_REGION"])


def in_same_shape(peer: Peer) -> Peer:
    """Return the peer with the cluster's drives, parity and TLS. Raises `PeerMissing` for any but MinIO."""
    if peer.program != "minio":
        raise PeerMissing("only MinIO can be started with the same drives, parity and TLS")
    return replace(peer, start=partial(_minio_with_tls, encrypted=peer.name.endswith("encrypted")))


def _minio_with_tls(program: str, folder: Path, nodes: int, *, encrypted: bool) -> Start:
    start = start_minio(program, folder, nodes, encrypted=encrypted, drives_per_node=DRIVES, max_parity=PARITY)
    return with_minio_tls(start, folder)


def with_minio_tls(start: Start, folder: Path) -> Start:
    """Return MinIO's commands with a certificate of a new authority, whose own is `authority.pem` in `folder`."""
    authority, certificates = Authority(folder), folder / "certificates"
    authority.issue(certificates, start.address)
    authority.trust_in(certificates)
    (certificates / "tls.crt").rename(certificates / "public.crt")
    (certificates / "tls.key").rename(certificates / "private.key")
    commands = [
        [program, "--certs-dir", str(certificates), *(word.replace("http://", "https://") for word in words)]
        for program, *words in start.commands
    ]
    return replace(start, commands=commands, tls=authority.client_context())
