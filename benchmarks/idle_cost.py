"""Measures the memory, CPU time, wake-ups, SQL statements and network traffic of an idle node or cluster.

    python -m benchmarks.idle_cost [--seconds 60] [--settle 60] [--statements 10] [--stores 6] [--burst]
    python -m benchmarks.idle_cost --nodes 6
    python -m benchmarks.idle_cost --production

Statements are counted in a second period of the same length, because logging them uses CPU time. The traffic is
measured with --production, and needs root, because each node gets a network namespace.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import re
import tempfile
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import astuple, dataclass
from pathlib import Path

import boto3
import psycopg
from botocore.config import Config
from psycopg.conninfo import make_conninfo

from anvil_durability.databases.postgres import socket_url
from benchmarks.bench import production
from benchmarks.bench.process_cost import TICKS_PER_SECOND, let_pass
from benchmarks.node_memory import memory_by_process
from tests.support.cluster.network import why_not_isolated
from tests.support.cluster.production import production_cluster
from tests.support.node_process import PRESENT, RunningNode, running_node
from tests.support.programs.local_cluster import local_cluster

ENTRY = re.compile(r"^[-\d]+ [:.\d]+ UTC \[\d+\] ", re.MULTILINE)
STATEMENT = re.compile(r"LOG:  (?:statement|execute [^:]*): (.*)", re.DOTALL)
ROLES = {"worker": "workers", "steward": "steward", "postgres": "PostgreSQL", "etcd": "etcd"}
MODULE_ROLES = {
    "patroni": "Patroni",
    "anvil_site.cluster.database": "agent",
    "anvil_durability.cluster.database.routing.forwarder": "forwarders",
    "anvil_site.local_cluster": "launcher",
}
BURST_CLIENTS = 16


@dataclass(frozen=True, slots=True)
class Use:
    cpu_seconds: float = 0.0
    wakeups: int = 0

    def __add__(self, other: Use) -> Use:
        return Use(self.cpu_seconds + other.cpu_seconds, self.wakeups + other.wakeups)


def role_of(pid: int) -> str:
    """Determine a process's role from its name, or from the Python module that it runs."""
    words = Path(f"/proc/{pid}/comm").read_text().strip().split("-")
    if words[0].startswith(("postgres", "pg_")):
        return "PostgreSQL"
    for argument in Path(f"/proc/{pid}/cmdline").read_text().split("\0"):
        if argument in MODULE_ROLES:
            return MODULE_ROLES[argument]
    return next((ROLES[word] for word in words if word in ROLES), "supervisor")


def use_by_role(*roots: int) -> dict[str, Use]:
    """Return the cumulative usage of each role. The CPU time of a reaped child counts towards its parent."""
    found: dict[str, Use] = {}
    for pid in (pid for root in roots for pid in _family(root)):
        try:
            role, wakeups = role_of(pid), _wakeups(pid)
            fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
        except OSError:  # The process has exited.
            continue
        cpu_seconds = sum(int(field) for field in fields[11:15]) / TICKS_PER_SECOND
        found[role] = found.get(role, Use()) + Use(cpu_seconds, wakeups)
    return found


def _family(pid: int) -> list[int]:
    children: list[int] = []
    with contextlib.suppress(OSError):  # The process has exited.
        for thread in Path(f"/proc/{pid}/task").iterdir():
            with contextlib.suppress(OSError):  # The thread has exited.
                children += map(int, (thread / "children").read_text().split())
    return [pid, *(each for child in children for each in _family(child))]


def _wakeups(pid: int) -> int:
    """Return the number of voluntary context switches of all threads in a process."""
    return sum(
        int(line.split()[1])
        for status in Path(f"/proc/{pid}/task").glob("*/status")
        for line in status.read_text().splitlines()
        if line.startswith("voluntary_ctxt_switches")
    )


def sent_bytes(roots: list[int]) -> int | None:
    """Return the bytes that the nodes have sent, with all headers, or None unless each has a network of its own."""
    if len({Path(f"/proc/{pid}/ns/net").readlink() for pid in roots}) < 2:
        return None
    rows = [line.split() for pid in roots for line in Path(f"/proc/{pid}/net/dev").read_text().splitlines()]
    return sum(int(row[9]) for row in rows if row[0] == "eth0:")


def print_memory(roots: list[int], title: str) -> None:
    """Print the PSS of each role as it would be without other processes on the machine."""
    roles = {}
    for pid in (pid for root in roots for pid in _family(root)):
        with contextlib.suppress(OSError):  # The process has exited.
            roles[pid] = role_of(pid)
    memory = memory_by_process(roles)
    print(f"{title}, PSS in MiB\n{'':12}{'processes':>12}{'anonymous':>12}{'shared':>12}{'files':>12}{'total':>12}")
    for role in (*sorted(set(roles.values())), "all"):
        rows = [astuple(used) for pid, used in memory.items() if role in (roles[pid], "all")]
        sums = [sum(column) for column in zip(*rows, strict=True)]
        print(f"{role:12}{len(rows):>12}" + "".join(f"{mib:>12.0f}" for mib in (*sums, sum(sums))), flush=True)


def send_burst(node: RunningNode) -> None:
    """Write and read one large object and twenty small ones with each of several concurrent clients."""
    s3 = boto3.client(
        "s3",
        endpoint_url=node.url,
        aws_access_key_id=node.access_key,
        aws_secret_access_key=node.secret_key,
        region_name=node.region,
        config=Config(max_pool_connections=BURST_CLIENTS),
    )
    bodies = [os.urandom(16 << 20), *[os.urandom(64 << 10)] * 20]

    def transfer(client: int) -> None:
        for body in bodies:
            s3.put_object(Bucket="burst", Key=f"{client}/{len(body)}", Body=body)
            assert s3.get_object(Bucket="burst", Key=f"{client}/{len(body)}")["Body"].read() == body

    with contextlib.closing(s3), ThreadPoolExecutor(BURST_CLIENTS) as pool:
        s3.create_bucket(Bucket="burst")
        list(pool.map(transfer, range(BURST_CLIENTS)))


def find_primary(directory: Path) -> tuple[str, Path]:
    """Return the connection string and the log of the primary PostgreSQL server below `directory`."""
    for file in directory.glob("**/data/postmaster.pid"):
        if not file.with_name("standby.signal").exists():
            port, sockets = file.read_text().splitlines()[3:5]
            log = file.parent.with_name("patroni.log")
            address = make_conninfo(socket_url(Path(sockets), "postgres"), port=port)
            return address, log if log.exists() else log.with_name("server.log")
    raise SystemExit(f"No primary PostgreSQL server runs in {directory}.")


def logged_statements(directory: Path, seconds: float) -> Counter[str]:
    """Count the statements that the primary server receives during `seconds`, excluding the benchmark's own."""
    address, log = find_primary(directory)
    with psycopg.connect(address, autocommit=True) as connection:
        _log_all(connection, "all")
        connection.execute("SET log_statement = 'none'")
        let_pass(1)  # Each backend reloads its settings at its next statement.
        start = log.stat().st_size
        let_pass(seconds)
        end = log.stat().st_size
        _log_all(connection, "none")
    with log.open("rb") as file:
        file.seek(start)
        text = file.read(end - start).decode(errors="replace")
    logged = [found for entry in ENTRY.split(text) if (found := STATEMENT.match(entry))]
    return Counter(" ".join(found[1].split()) for found in logged)


def _log_all(connection: psycopg.Connection[tuple[object, ...]], which: str) -> None:
    connection.execute(f"ALTER SYSTEM SET log_statement = '{which}'")
    connection.execute("SELECT pg_reload_conf()")


@contextlib.contextmanager
def running(arguments: argparse.Namespace, directory: Path) -> Iterator[list[int]]:
    """Run the selected node or cluster, and yield the processes from which all its others descend."""
    if arguments.production and not why_not_isolated():
        (folder := Path(directory, "cluster")).mkdir()
        with production_cluster(folder) as machines:
            yield [machine.pid for machine in machines.machines]
    elif arguments.production:
        print(f"The traffic is not measured: {why_not_isolated()}")
        with production.running_cluster(directory / "cluster", PRESENT) as target:
            yield list(target.pids)
    elif arguments.nodes > 1:
        with local_cluster(directory / "cluster", arguments.nodes) as cluster:
            yield [cluster.process.pid]
    else:
        with running_node(directory, stores=arguments.stores) as node:
            if arguments.burst:
                send_burst(node)
                print_memory([node.pid], "Directly after the burst")
            yield [node.pid]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=60.0, help="how long each measurement takes")
    parser.add_argument("--settle", type=float, default=60.0, help="how long the node is left alone before")
    parser.add_argument("--statements", type=int, default=0, help="show so many of the most frequent statements")
    parser.add_argument("--stores", type=int, default=1, help="the number of stores; several have database mirrors")
    parser.add_argument("--burst", action="store_true", help="send a burst of requests before the node is left alone")
    shape = parser.add_mutually_exclusive_group()
    shape.add_argument("--nodes", type=int, default=1, help="the number of nodes, which share one PostgreSQL server")
    shape.add_argument("--production", action="store_true", help="three nodes of four drives, made by `cluster init`")
    arguments = parser.parse_args()
    nodes = production.NODES if arguments.production else arguments.nodes
    if nodes < 1 or (nodes > 1 and (arguments.burst or arguments.stores != 1)):
        parser.error("--nodes must be at least 1, and --burst and --stores apply only to a single node")
    with tempfile.TemporaryDirectory(prefix="anvil-idle-") as directory:
        Path(directory).chmod(0o755)
        with running(arguments, Path(directory)) as roots:
            let_pass(arguments.settle)
            before, sent_before, began = use_by_role(*roots), sent_bytes(roots), time.monotonic()
            let_pass(arguments.seconds)
            after, sent_after, took = use_by_role(*roots), sent_bytes(roots), time.monotonic() - began
            print_memory(roots, "Idle")
            statements = logged_statements(Path(directory), arguments.seconds)
    shares = {
        role: ((use.cpu_seconds - before[role].cpu_seconds) / took, (use.wakeups - before[role].wakeups) / took)
        for role, use in after.items()
        if role != "launcher"
    }
    print(f"{'':12}{'% of a core':>12}{'per node':>12}{'wake-ups/s':>12}")
    for role, (share, wakeups) in [
        *sorted(shares.items()),
        ("all", tuple(map(sum, zip(*shares.values(), strict=True)))),
    ]:
        print(f"{role:12}{share:>12.2%}{share / nodes:>12.2%}{wakeups:>12.1f}")
    if sent_before is not None and sent_after is not None:
        print(f"{(sent_after - sent_before) / took / 1000:.1f} KB a second between the nodes")
    print(f"{statements.total() / arguments.seconds:.1f} SQL statements a second")
    for statement, count in statements.most_common(arguments.statements):
        print(f"{count / arguments.seconds:8.2f}/s  {statement[:200]}")


if __name__ == "__main__":
    main()
