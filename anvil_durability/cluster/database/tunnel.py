"""Carries PostgreSQL connections between nodes over mutual TLS, because the embedded server is built without TLS.

A client sends one line of JSON that names a service, and the server accepts it with an empty line. The service
`primary` is for Anvil's processes, `replication` is for Patroni and PostgreSQL, and `report` answers each further line
with the agent's report. `newest-copy` returns the end of the WAL in the node's most recent copy.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import socket
import ssl
from collections.abc import Callable
from pathlib import Path
from typing import cast

from anvil_durability.cluster.database.report import AgentReport
from anvil_durability.cluster.membership import ClusterFiles, Member

Stream = tuple[asyncio.StreamReader, asyncio.StreamWriter]

TIMEOUT_SECONDS = 6.0
CONNECTION_ERRORS = (OSError, EOFError, ValueError, RuntimeError)
"""uvloop raises RuntimeError for a write to a closed connection."""
_KEEPALIVE = ((socket.TCP_KEEPIDLE, 5), (socket.TCP_KEEPINTVL, 2), (socket.TCP_KEEPCNT, 3))


class TlsContexts:
    """The TLS contexts of a node, which trust only the cluster's certificate authority."""

    def __init__(self, files: ClusterFiles) -> None:
        self._files = files
        self._certificate = b""
        self.reload()

    def reload(self) -> None:
        """Use a renewed certificate for new connections. Raises OSError."""
        if (certificate := self._files.certificate.read_bytes()) != self._certificate:
            self.client = self._create(ssl.PROTOCOL_TLS_CLIENT)
            self.server = self._create(ssl.PROTOCOL_TLS_SERVER)
            self.server.sni_callback = self._select_current
            self._certificate = certificate

    def _create(self, protocol: int) -> ssl.SSLContext:
        context = ssl.SSLContext(protocol)
        context.minimum_version, context.verify_mode = ssl.TLSVersion.TLSv1_2, ssl.CERT_REQUIRED
        context.load_verify_locations(self._files.ca_certificate)
        context.load_cert_chain(self._files.certificate, self._files.key)
        return context

    def _select_current(self, connection: ssl.SSLObject | ssl.SSLSocket, _name: str | None, _context: object) -> None:
        connection.context = self.server


class _RelayEnd(asyncio.Protocol):
    def __init__(self, target: asyncio.Transport, may_forward: Callable[[], bool], closed: asyncio.Event) -> None:
        self._target = target
        self._may_forward = may_forward
        self._closed = closed

    def data_received(self, data: bytes) -> None:
        if self._target.is_closing():
            return
        if self._may_forward():
            self._target.write(data)
        else:
            self._target.abort()

    def pause_writing(self) -> None:
        if not self._target.is_closing():
            self._target.pause_reading()

    def resume_writing(self) -> None:
        if not self._target.is_closing():
            self._target.resume_reading()

    def connection_lost(self, exc: Exception | None) -> None:
        self._closed.set()


async def relay(client: Stream, server: Stream, may_forward: Callable[[], bool] = lambda: True) -> None:
    """Copy data in both directions until one side closes or `may_forward` is false. Neither may have unread data."""
    closed = asyncio.Event()
    with contextlib.closing(client[1]), contextlib.closing(server[1]):
        if any(reader.at_eof() or writer.is_closing() for reader, writer in (client, server)):
            return
        for (_, source), (_, target) in ((client, server), (server, client)):
            source.transport.set_protocol(_RelayEnd(cast("asyncio.Transport", target.transport), may_forward, closed))
        await closed.wait()


async def open_tunnel(tls: TlsContexts, member: Member, service: str, generation: int = 0) -> Stream:
    """Connect to a service of the member. Raises one of `CONNECTION_ERRORS`."""
    async with asyncio.timeout(TIMEOUT_SECONDS):
        reader, writer = await asyncio.open_connection(member.address, member.postgres_port, ssl=tls.client)
        try:
            _keep_alive(writer)
            request = {"name": member.name, "service": service, "generation": generation}
            writer.write(json.dumps(request).encode() + b"\n")
            await reader.readexactly(1)
        except BaseException:
            writer.transport.abort()
            raise
    return reader, writer


async def request_report(stream: Stream) -> AgentReport:
    stream[1].write(b"\n")
    async with asyncio.timeout(TIMEOUT_SECONDS):
        return AgentReport.decode(await stream[0].readline())


def _keep_alive(writer: asyncio.StreamWriter) -> None:
    """Detect a dead peer, so that its sessions end and release their locks."""
    if writer.is_closing():
        raise ConnectionResetError
    connection = writer.get_extra_info("socket")
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in _KEEPALIVE:
        connection.setsockopt(socket.IPPROTO_TCP, option, value)


class TunnelServer:
    """The entrance to this node's PostgreSQL server. Clients of `primary` are served only while `is_primary` holds."""

    def __init__(
        self,
        node: Member,
        server_socket: Path,
        report: Callable[[], AgentReport],
        is_primary: Callable[[], bool],
        newest_copy: Callable[[], tuple[int, int]] = lambda: (0, 0),
    ) -> None:
        self._newest_copy = newest_copy
        self.node = node
        self.server_socket = server_socket
        self.report = report
        self.is_primary = is_primary
        self._tasks: set[object] = set()

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._tasks.add(task := asyncio.current_task())  # The event loop holds only a weak reference.
        try:
            with contextlib.closing(writer), contextlib.suppress(*CONNECTION_ERRORS, KeyError, TypeError):
                await self._serve(reader, writer)
        finally:
            self._tasks.discard(task)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        _keep_alive(writer)
        async with asyncio.timeout(TIMEOUT_SECONDS):
            request = json.loads(await reader.readline())
        service = request["service"]
        if request["name"] != self.node.name:
            return  # The client wants a former member that had this address.
        if service == "report":
            writer.write(b"\n")
            while await reader.readline():
                writer.write(self.report().encode())
                await writer.drain()
        elif request["generation"] != self.report().generation:
            return
        elif service == "newest-copy":
            writer.write(b"\n")
            writer.write(json.dumps(await asyncio.to_thread(self._newest_copy)).encode() + b"\n")
            await writer.drain()
        else:
            checks: dict[str, Callable[[], bool]] = {"primary": self.is_primary, "replication": lambda: True}
            may_forward = checks[service]
            if may_forward():
                server = await asyncio.open_unix_connection(str(self.server_socket))
                writer.write(b"\n")
                await relay((reader, writer), server, may_forward)
