"""Database agents with their etcd, Patroni and PostgreSQL, but without the rest of a node."""

from __future__ import annotations

import dataclasses
import json
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

import psycopg

from anvil_durability.cluster.certificates import CertificateAuthority, ensure_key
from anvil_durability.cluster.database.etcd import prepare_first_member
from anvil_durability.cluster.database.state import DatabaseFiles
from anvil_durability.cluster.database.status import ClusterDatabaseStatus, read_cluster_database_status, status_path
from anvil_durability.cluster.membership import ClusterFiles, Member, MembershipRecord, save_membership
from anvil_durability.databases.postgres import EmbeddedPostgres, socket_url
from anvil_durability.storage_layout import StorageLayout
from tests.support.node_process import READY_SECONDS
from tests.support.programs.local_cluster import PORTS_APART, free_port_block
from tests.support.waiting import wait_until

_SETTINGS = {"max_connections": "20", "shared_buffers": "16MB", "min_wal_size": "32MB", "max_wal_size": "64MB"}
_WITH_FREQUENT_CHECKS = """
from anvil_durability.cluster.database.upkeep import replacement
from anvil_site.cluster import database
replacement._CHECK_SECONDS = 2.0
database.main()
"""
_AGENT = [sys.executable, "-c", _WITH_FREQUENT_CHECKS]


def eventually(condition: Callable[[], Any], what: str) -> Any:
    def attempt() -> Any:
        with suppress(psycopg.OperationalError):
            return condition()
        return None

    return wait_until(attempt, what, READY_SECONDS, 0.5)


class DatabaseNode:
    def __init__(self, directory: Path, record: MembershipRecord) -> None:
        self.record, self.name = record, record.node.name
        self.layout = StorageLayout(directory / self.name)
        self.files = DatabaseFiles(self.layout)
        self.log = directory / f"{self.name}.log"
        self.process: subprocess.Popen[bytes] | None = None
        self.environment = dict(os.environ)
        for path in (self.layout.run, self.layout.logs):
            path.mkdir(parents=True, exist_ok=True)
        EmbeddedPostgres(self.layout.postgres).make_directories()
        save_membership(self.layout, record)

    @property
    def status(self) -> ClusterDatabaseStatus:
        return read_cluster_database_status(self.layout) or ClusterDatabaseStatus(None, ())

    @property
    def problems(self) -> str:
        return "\n".join(self.status.problems)

    def change_record(self, **changes: Any) -> None:
        self.record = dataclasses.replace(self.record, **changes)
        save_membership(self.layout, self.record)

    def start(self, **arguments: object) -> None:
        with socket.create_server(("127.0.0.1", self.record.node.postgres_port)) as port, self.log.open("ab") as log:
            given = {"store": str(self.layout.root), "settings": _SETTINGS, "listener": port.fileno(), **arguments}
            given |= {"is_standalone": False, "log_level": "INFO", "log_format": "text"}
            self.process = subprocess.Popen(
                [*_AGENT, json.dumps(given)], env=self.environment, pass_fds=[port.fileno()], stdout=log, stderr=log
            )

    def stop(self) -> None:
        if self.process is not None:
            self.process.send_signal(signal.SIGQUIT)
            self.process.wait()
        status_path(self.layout).unlink(missing_ok=True)

    def query(self, statement: str) -> Any:
        """Run a statement on this node's own server, and return its first value."""
        with psycopg.connect(socket_url(self.files.sockets, "postgres"), autocommit=True) as connection:
            cursor = connection.execute(statement.encode())
            return next(cursor, [None])[0] if cursor.description else None


def certified_nodes(directory: Path, count: int) -> list[DatabaseNode]:
    """Return stopped nodes, of which the first may found the etcd cluster."""
    port = free_port_block(count)
    members = tuple(Member(f"node{n + 1}", "127.0.0.1", port + n * PORTS_APART) for n in range(count))
    nodes = [DatabaseNode(directory, MembershipRecord("test", member, members, "127.0.0.1")) for member in members]
    authority = CertificateAuthority.create(first := ClusterFiles(nodes[0].layout))
    for node in nodes:
        files = ClusterFiles(node.layout)
        files.ca_certificate.write_bytes(first.ca_certificate.read_bytes())
        files.certificate.write_bytes(authority.issue(node.record.node, ensure_key(files.key).public_key()))
    prepare_first_member(nodes[0].files, members[0])
    return nodes


@contextmanager
def running_nodes(directory: Path) -> Iterator[list[DatabaseNode]]:
    """Yield three starting nodes, whose database has 1,000 rows in the table `kept`."""
    nodes = certified_nodes(directory, 3)
    with ExitStack() as stack:
        server = EmbeddedPostgres(nodes[0].layout.postgres, settings=_SETTINGS)
        server.start()
        stack.callback(server.stop)
        nodes[0].query("CREATE TABLE kept AS SELECT generate_series(1, 1000) AS number")
        nodes[0].query("ALTER SYSTEM SET max_slot_wal_keep_size = '48MB'")  # A node with mirrors leaves this behind.
        server.stop()
        for node in nodes:
            stack.callback(node.stop)
            node.start()
        yield nodes


def settle(nodes: list[DatabaseNode]) -> list[DatabaseNode]:
    """Wait until the database is healthy and every node has its rows. Return the nodes, starting with the primary."""

    def is_healthy(node: DatabaseNode) -> bool:
        status = node.status
        return bool(status.tolerated_failures and not status.problems and node.query("TABLE kept OFFSET 999") == 1000)

    primary = eventually(lambda: all(map(is_healthy, nodes)) and nodes[0].status.primary, "the database is healthy")
    return sorted(nodes, key=lambda node: node.name != primary)
