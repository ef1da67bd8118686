"""The faults that a production cluster must survive, each with the checks that apply while it lasts."""

from __future__ import annotations

import http.client
import itertools
import json
import signal
import socket
import ssl
import statistics
import struct
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, closing, contextmanager

import psutil

from anvil_durability.cluster.database.state import DatabaseState
from anvil_durability.cluster.membership import ClusterFiles
from tests.support.cluster.drive_losses import destroy, replace_drives, wait_for_copies
from tests.support.cluster.production import ClusterMachine, ProductionCluster
from tests.support.cluster.production_load import Load, request, retry
from tests.support.cluster.register_clients import MORE_BYTES
from tests.support.node_process import READY_SECONDS
from tests.support.waiting import wait_until

Fault = Callable[[Load, ClusterMachine], AbstractContextManager[None]]

CANARY = "canary"
"""An object that is overwritten during each fault. The failed node must never return its old content afterwards."""
RECENT_SECONDS = 15.0
BOOT_INTERVAL_SECONDS = 10.0
_STALL_SECONDS = itertools.cycle((2.0, 4.0, 5.0, 3.0, 6.0))


def _assert_no_stale_read(cluster: ProductionCluster, machine: ClusterMachine) -> None:
    reply = request(cluster.app(machine, 5), "GET", CANARY)
    assert reply is None or reply.body == b"new", f"{machine.host.name} returned {reply}"


def _wait_until_time(moment: float) -> None:
    wait_until(lambda: time.monotonic() >= moment, "the fault has lasted long enough", pause_seconds=0.2)


@contextmanager
def killed(load: Load, victim: ClusterMachine) -> Iterator[None]:
    victim.kill()
    yield
    victim.start()


@contextmanager
def frozen(load: Load, victim: ClusterMachine) -> Iterator[None]:
    victim.send_signal(signal.SIGSTOP)
    with ThreadPoolExecutor() as threads:
        try:
            yield
            # These requests are waiting when the machine resumes, before it can know what has happened.
            reads = [threads.submit(_assert_no_stale_read, load.cluster, victim) for _ in range(4)]
            _wait_until_time(time.monotonic() + 0.5)
        finally:
            victim.send_signal(signal.SIGCONT)
        for read in reads:
            read.result()


@contextmanager
def cut_off(load: Load, victim: ClusterMachine) -> Iterator[None]:
    """Separate the machine from the other two. Clients still reach all three."""
    cluster = load.cluster
    with cluster.network.cut([victim.host], [other.host for other in cluster.others(victim)]):
        began = time.monotonic()
        reply = request(cluster.app(victim, 5), "PUT", "cut-off", b"needs no shards")
        assert reply is None, f"a cut-off node responded with {reply}"
        yield
        _assert_no_stale_read(cluster, victim)
        acknowledged = load.writers[victim].since(began)
        assert not acknowledged, f"a cut-off node acknowledged {acknowledged}"


@contextmanager
def restarted(load: Load, victim: ClusterMachine) -> Iterator[None]:
    victim.stop()
    yield
    victim.start()


@contextmanager
def cut_from_one(load: Load, victim: ClusterMachine) -> Iterator[None]:
    """Separate the machine from only the first of the others. All three must write again while the cut lasts."""
    with load.cluster.network.cut([victim.host], [load.cluster.others(victim)[0].host]):
        _wait_until_time(time.monotonic() + RECENT_SECONDS)
        load.wait_for_writes(load.cluster.machines)
        yield


@contextmanager
def cut_from_etcd(load: Load, victim: ClusterMachine) -> Iterator[None]:
    """Separate the machine from the others' etcd. Replication and its Patroni stay reachable."""
    cluster, ports = load.cluster, (victim.member.etcd_client_port, victim.member.etcd_peer_port)
    with cluster.network.cut_ports(victim.host, [other.host for other in cluster.others(victim)], ports):
        _wait_until_time(time.monotonic() + RECENT_SECONDS)
        yield
        _assert_no_stale_read(cluster, victim)


@contextmanager
def stalled(load: Load, victim: ClusterMachine) -> Iterator[None]:
    """Freeze the machine so briefly that it wakes up while standbys answer reads, or during their election."""
    victim.send_signal(signal.SIGSTOP)
    try:
        _wait_until_time(time.monotonic() + next(_STALL_SECONDS))
    finally:
        victim.send_signal(signal.SIGCONT)
    yield


@contextmanager
def lost_drive(load: Load, victim: ClusterMachine) -> Iterator[None]:
    """Destroy the drive of the database while the machine keeps running. Afterwards, replace the drive."""
    lost = [victim.layout.root]
    destroy(load.cluster, lost)
    yield
    wait_until(lambda: load.cluster.is_ready(victim), "the node runs on its other drives", READY_SECONDS, 0.5)
    replace_drives(victim, lost)
    wait_for_copies(load.cluster)
    wait_until(lambda: not victim.anvil("verify --quick", check=False).returncode, "it is rebuilt", READY_SECONDS, 5)


@contextmanager
def wiped(load: Load, victim: ClusterMachine) -> Iterator[None]:
    """Destroy all stores of the machine. Afterwards, replace the node as the manual describes."""
    cluster, name = load.cluster, victim.member.name
    survivor = cluster.others(victim)[0]
    victim.kill()
    victim.empty_drives()
    yield
    survivor.anvil(f"cluster remove {name}")
    cluster.join(victim, survivor.anvil("cluster token").stdout.strip())
    cluster.wait_until_complete()

    def is_healthy() -> bool:
        return all(survivor.anvil(command, check=False).returncode == 0 for command in ("cluster status", "verify"))

    wait_until(is_healthy, "all shards are rebuilt and spread over the machines", READY_SECONDS, 15)
    survivor.anvil(f"cluster remove {name}")


def survive(load: Load, fault: Fault, victim: ClusterMachine, *, min_seconds: float = 0.0) -> float:
    """Apply a fault and undo it. Return the longest write outage on the other nodes, including the victim's return."""
    cluster = load.cluster
    survivors = cluster.others(victim)
    assert retry(cluster.app(victim), "PUT", CANARY, b"old").status == 200
    assert retry(cluster.app(victim), "GET", CANARY).body == b"old"
    began = time.monotonic()
    with fault(load, victim):
        load.wait_for_writes(survivors)
        assert retry(cluster.app(survivors[0]), "PUT", CANARY, b"new").status == 200
        load.assert_nothing_lost(survivors[1], began - RECENT_SECONDS)
        _wait_until_time(began + min_seconds)
    assert retry(cluster.app(victim), "GET", CANARY).body == b"new"
    cluster.wait_until_complete()
    load.wait_for_writes(cluster.machines)
    return load.longest_outage(survivors, began)


def _cut_power(machines: Sequence[ClusterMachine]) -> None:
    for machine in machines:
        machine.send_signal(signal.SIGSTOP)
    drives = [machine.drive for machine in machines if machine.drive is not None]
    assert len(drives) == len(machines), "the cluster must be crashable"
    for drive in drives:
        drive.cut()
    for machine, drive in zip(machines, drives, strict=True):
        machine.kill()
        drive.unmount()
        drive.mount()


def _idle_seconds() -> float:
    """Return the time that an average core has spent idle or waiting for drives."""
    return statistics.fmean(core.idle + core.iowait for core in psutil.cpu_times(percpu=True))


def lose_power_and_boot_together(load: Load) -> tuple[float, float]:
    """Cut the power of all machines and boot them at once.

    Return the time until one of them writes shards, and the part of it for which the cores were idle.
    """
    machines, began = load.cluster.machines, time.monotonic()
    _cut_power(machines)
    booted_at, idle_before = time.monotonic(), _idle_seconds()
    for machine in machines:
        machine.start()

    def first_write_at() -> float | None:
        writes = (write for writer in load.writers.values() for write in writer.since(booted_at))
        return min((write.ended for write in writes if write.size == MORE_BYTES), default=None)

    seconds = wait_until(first_write_at, "a write succeeds", pause_seconds=0.2) - booted_at
    idle_seconds = _idle_seconds() - idle_before
    load.wait_for_writes(machines)
    load.assert_nothing_lost(machines[0], began - RECENT_SECONDS)
    load.cluster.wait_until_complete()
    return seconds, idle_seconds


def lose_power(load: Load, order: Sequence[ClusterMachine]) -> float:
    """Cut the power of all machines and boot them in `order`. Return the time from the second boot to a write."""
    began = time.monotonic()
    _cut_power(order)
    first, second, third = order
    first.start()
    _wait_until_time(time.monotonic() + BOOT_INTERVAL_SECONDS)
    second.start()
    majority_at = time.monotonic()
    load.wait_for_writes([first, second])
    seconds = time.monotonic() - majority_at
    load.assert_nothing_lost(second, began - RECENT_SECONDS)
    third.start()
    load.cluster.wait_until_complete()
    load.wait_for_writes(order)
    return seconds


def assert_certificate_required(cluster: ProductionCluster) -> None:
    """Check that etcd, Patroni and PostgreSQL serve a client with a member's certificate, and no other client."""
    primary = cluster.primary
    files = ClusterFiles(cluster.others(primary)[0].layout)
    member, anonymous, foreign = (ssl.create_default_context(cafile=files.ca_certificate) for _ in range(3))
    member.load_cert_chain(files.certificate, files.key)
    cluster.authority.ca.issue_cert(primary.host.address, common_name=primary.member.name).configure_cert(foreign)
    clients = {"member": member, "anonymous": anonymous, "foreign": foreign, "plaintext": None}
    for machine in cluster.machines:
        ports, generation = machine.member, DatabaseState.load(machine.layout).generation
        tunnel = json.dumps({"name": ports.name, "service": "replication", "generation": generation})
        paths = {ports.etcd_client_port: "/version", ports.etcd_peer_port: "/version", ports.patroni_port: "/patroni"}
        for port in (*paths, ports.postgres_port):
            address = machine.host.address, port
            served = [
                name for name, context in clients.items() if _is_served(address, context, paths.get(port), tunnel)
            ]
            assert served == ["member"], f"{address} serves the clients {served}"


def _is_served(address: tuple[str, int], context: ssl.SSLContext | None, path: str | None, tunnel: str) -> bool:
    """Send an HTTP request for `path`, or else a PostgreSQL startup message through the tunnel."""
    plain = socket.create_connection(address, timeout=30)
    try:
        with context.wrap_socket(plain, server_hostname=address[0]) if context else plain as connection:
            if path is None:
                connection.sendall(f"{tunnel}\n".encode())
                connection.recv(1)
                parameters = b"user\0anvil\0database\0postgres\0\0"
                connection.sendall(struct.pack("!ihh", 8 + len(parameters), 3, 0) + parameters)
                return connection.recv(1) == b"R"
            connection.sendall(f"GET {path} HTTP/1.0\r\n\r\n".encode())
            with closing(http.client.HTTPResponse(connection)) as response:
                response.begin()
                return response.status == 200
    except OSError, http.client.HTTPException:
        return False
