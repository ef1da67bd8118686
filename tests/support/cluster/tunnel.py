"""Both ends of a database tunnel with their forwarders, in front of a real PostgreSQL server."""

from __future__ import annotations

import math
import os
import socket
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import NamedTuple

import psutil

from anvil_durability.cluster.certificates import CertificateAuthority, ensure_key
from anvil_durability.cluster.database.report import AgentReport
from anvil_durability.cluster.database.routing import forwarder
from anvil_durability.cluster.database.routing.forwarders import Forwarders
from anvil_durability.cluster.database.routing.gate_state import GateState
from anvil_durability.cluster.database.routing.router import Router
from anvil_durability.cluster.database.routing.tunnel import TlsContexts, TunnelServer
from anvil_durability.cluster.database.state import SERVER_PORT, primary_url, socket_path
from anvil_durability.cluster.membership import ClusterFiles, Member
from anvil_durability.databases.postgres import EmbeddedPostgres
from anvil_durability.storage_layout import StorageLayout
from dataplane.memory_file import create_memory_file
from tests.support.process_tree import command_line_of
from tests.support.waiting import wait_until


def certify(directory: Path, member: Member) -> ClusterFiles:
    files = ClusterFiles(StorageLayout(directory))
    files.directory.mkdir()
    files.certificate.write_bytes(CertificateAuthority.create(files).issue(member, ensure_key(files.key).public_key()))
    return files


class TunnelEnd(NamedTuple):
    sockets: Path
    gate: GateState
    forwarders: Forwarders
    member: Member

    @property
    def url(self) -> str:
        return primary_url(self.sockets, "postgres")

    def processes(self) -> list[psutil.Process]:
        wait_until(lambda: self.forwarders.are_ready, "the forwarders run")
        name = f'"name": "{self.member.name}"'
        return [child for child in psutil.Process().children() if name in command_line_of(child.pid)]

    def open_gate(self) -> None:
        self.gate.leader_revision, self.gate.open_until, self.gate.is_suspended = 1, math.inf, False


@contextmanager
def forwarded_tunnel(on_primary: int, on_other: int) -> Iterator[tuple[TunnelEnd, TunnelEnd]]:
    """Yield the primary and another node, with the given numbers of forwarders."""
    with tempfile.TemporaryDirectory() as store, ExitStack() as stack:
        tls = TlsContexts(certify(Path(store), Member("primary", "127.0.0.1", 1)))
        server = EmbeddedPostgres(Path(store, "postgres"))
        server.start()
        stack.callback(server.stop)

        def start(name: str, sockets: Path, count: int, primary: Member | None = None) -> TunnelEnd:
            listener, shared = socket.create_server(("127.0.0.1", 0)), create_memory_file("gate")
            stack.callback(os.close, shared)
            member, gate = Member(name, "127.0.0.1", listener.getsockname()[1] - 2), GateState.map(shared)
            path = socket_path(sockets, SERVER_PORT)
            local = TunnelServer(member, path, lambda: AgentReport(is_primary=gate.term() > 0), gate.is_open)
            forwarders = Forwarders(count, forwarder.ForwarderSettings(member, store, str(sockets), 0, shared))
            router = stack.enter_context(closing(Router(tls, sockets, 0, local, forwarders)))
            router.accept(listener)
            wait_until(lambda: forwarders.are_ready, "the forwarders run")
            router.configure([primary or member], {})
            return TunnelEnd(sockets, gate, forwarders, member)

        first = start("primary", server.socket_dir, on_primary)
        first.open_gate()
        yield first, start("other", Path(store), on_other, first.member)
