"""Carries PostgreSQL connections between nodes over mutual TLS, because the embedded server is built without TLS.

A client sends one line of JSON that names a service, and the server accepts it with an empty line. The service
`primary` is for Anvil's processes, `replication` is for Patroni and PostgreSQL, and `report` answers each further line
with the agent's report. `newest-copy` returns the end of the WAL in the node's most recent copy. `standby` is for
reads while no primary serves. Each of the `queries` answers with lines of JSON, followed by an empty line.

A server with its own TLS would need no tunnel, but its clients would bypass the gate.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import json
import socket
import ssl
from collections.abc import Awaitable, Callable, Iterator, Mapping
from pathlib import Path

from anvil_durability.cluster.certificates import PeerIdentity, authority_names, identify_peer
from anvil_durability.cluster.database.report import AgentReport
from anvil_durability.cluster.database.routing.relay import Barrier, Stream, relay
from anvil_durability.cluster.membership import ClusterFiles, Member, TlsFiles
from anvil_durability.cluster.revocations import Revocations, is_guest_name

Handler = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]
Query = Callable[[], Iterator[object]]
ReadState = tuple[int, int]
"""The revision of an expired grant, and the WAL position at which a standby answers reads."""

TIMEOUT_SECONDS = 6.0
CONNECTION_ERRORS = (OSError, EOFError, ValueError, RuntimeError)
"""uvloop raises RuntimeError for a write to a closed connection."""
_CHANGES = b"changes\n"
"""Asks for the changes since the last report. Versions before 0.5 answer with all fields."""
_GATE_POLL_SECONDS = 0.05
_GUEST_MS = 20_000
"""How long a guest may leave data unconfirmed. Keepalives pause meanwhile, so a cut would leave its locks in place."""
_KEEPALIVE = ((socket.TCP_KEEPIDLE, 5), (socket.TCP_KEEPINTVL, 2), (socket.TCP_KEEPCNT, 3))


class TlsContexts:
    """The TLS contexts of a node and its check of peers. Both follow from files, so any process can have its own."""

    def __init__(self, files: ClusterFiles) -> None:
        self.loaded = TlsFiles()
        self._files = files
        self._guarded: dict[Callable[[], object], PeerIdentity] = {}
        """The peer of each guarded connection, by a thread-safe function that aborts the connection."""
        self.reload()

    def reload(self) -> None:
        """Reload the certificate, authorities and revocations, and disconnect peers that are no longer admitted.

        Call this every second. Raises OSError.
        """
        try:
            self._load()
        finally:
            for abort, peer in self._guarded.copy().items():
                if not self.admits(peer):
                    abort()

    def _load(self) -> None:
        self._revocations = Revocations.load(self._files)
        if (found := TlsFiles.read(self._files)) != self.loaded:
            client, server = self._create(ssl.PROTOCOL_TLS_CLIENT), self._create(ssl.PROTOCOL_TLS_SERVER)
            server.sni_callback = self._select_current
            self._authorities = authority_names(found.authorities)
            self.client, self.server, self.loaded = client, server, found

    def admits(self, peer: PeerIdentity) -> bool:
        """Return whether a connection that has passed the handshake may continue. This does not touch a drive."""
        is_trusted = peer.issuer in self._authorities or peer.key in self._revocations.member_keys
        return is_trusted and self._revocations.admits(peer.name)

    def guard(self, serve: Handler) -> Handler:
        """Wrap a server's handler, so that a connection is served only as long as its peer is admitted."""

        async def guarded(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            try:
                peer = self.check_peer(writer)
                if is_guest_name(peer.name):
                    writer.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, _GUEST_MS)
            except CONNECTION_ERRORS:
                writer.transport.abort()
                return
            abort = functools.partial(asyncio.get_running_loop().call_soon_threadsafe, writer.transport.abort)
            self._guarded[abort] = peer
            try:
                await serve(reader, writer)
            finally:
                del self._guarded[abort]

        return guarded

    def check_peer(self, writer: asyncio.StreamWriter) -> PeerIdentity:
        """Return the other end of a TLS connection if it is admitted, or raise one of `CONNECTION_ERRORS`."""
        if writer.is_closing():
            raise ConnectionResetError
        peer = identify_peer(writer.get_extra_info("ssl_object").getpeercert(binary_form=True))
        if not self.admits(peer):
            raise ConnectionRefusedError(f"{peer.name} is no longer a member of the cluster")
        return peer

    def _create(self, protocol: int) -> ssl.SSLContext:
        context = ssl.SSLContext(protocol)
        context.minimum_version, context.verify_mode = ssl.TLSVersion.TLSv1_2, ssl.CERT_REQUIRED
        context.load_verify_locations(self._files.ca_certificate)
        context.load_cert_chain(self._files.certificate, self._files.key)
        return context

    def _select_current(self, connection: ssl.SSLObject | ssl.SSLSocket, _name: str | None, _context: object) -> None:
        connection.context = self.server


async def open_tunnel(tls: TlsContexts, member: Member, service: str, generation: int = 0) -> Stream:
    """Connect to a service of the member. Raises one of `CONNECTION_ERRORS`."""
    async with asyncio.timeout(TIMEOUT_SECONDS):
        reader, writer = await asyncio.open_connection(member.address, member.postgres_port, ssl=tls.client)
        try:
            _keep_alive(writer)
            tls.check_peer(writer)
            request = {"name": member.name, "service": service, "generation": generation}
            writer.write(json.dumps(request).encode() + b"\n")
            await reader.readexactly(1)
        except BaseException:
            writer.transport.abort()
            raise
    return reader, writer


async def request_report(stream: Stream, previous: AgentReport | None = None) -> AgentReport:
    """Return the agent's report. With the `previous` one of this stream, only the changes are transferred."""
    stream[1].write(b"\n" if previous is None else _CHANGES)
    async with asyncio.timeout(TIMEOUT_SECONDS):
        return AgentReport.decode(await stream[0].readline(), previous)


def _keep_alive(writer: asyncio.StreamWriter) -> None:
    """Detect a dead peer, so that its sessions end and release their locks."""
    if writer.is_closing():
        raise ConnectionResetError
    connection = writer.get_extra_info("socket")
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in _KEEPALIVE:
        connection.setsockopt(socket.IPPROTO_TCP, option, value)


async def _no_reads() -> None:
    return None


class TunnelServer:
    """The entrance to this node's PostgreSQL server.

    Clients of `primary` are served while `is_open` holds. Otherwise they wait as long as `term` stays the same.
    """

    def __init__(
        self,
        node: Member,
        server_socket: Path,
        report: Callable[[], AgentReport],
        is_open: Callable[[], bool],
        newest_copy: Callable[[], tuple[int, int]] = lambda: (0, 0),
        *,
        term: Callable[[], int] = lambda: 0,
        read_state: Callable[[], Awaitable[ReadState | None]] = _no_reads,
        agent_socket: Path | None = None,
    ) -> None:
        """A forwarder passes `agent_socket`, to which it relays the services that need the agent's state."""
        self._agent_socket = agent_socket
        self._newest_copy = newest_copy
        self.queries: Mapping[str, Query] = {}
        self.node = node
        self._server_socket = server_socket
        self.report = report
        self._is_open = is_open
        self._term = term
        self._read_state = read_state
        self._tasks: set[object] = set()

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Serve a TLS connection of another node."""
        await self._run(writer, self._serve(reader, writer))

    async def serve_forwarded(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Serve a connection that a forwarder has authenticated."""
        await self._run(writer, self._answer(reader, writer))

    async def _run(self, writer: asyncio.StreamWriter, work: Awaitable[None]) -> None:
        self._tasks.add(task := asyncio.current_task())  # The event loop holds only a weak reference.
        try:
            with contextlib.closing(writer), contextlib.suppress(*CONNECTION_ERRORS, KeyError, TypeError):
                await work
        finally:
            self._tasks.discard(task)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        _keep_alive(writer)
        await self._answer(reader, writer)

    async def _answer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        async with asyncio.timeout(TIMEOUT_SECONDS):
            request = json.loads(line := await reader.readline())
        service = request["service"]
        if request["name"] != self.node.name:
            return  # The client wants a former member that had this address.
        if self._agent_socket is not None and service not in ("primary", "replication"):
            agent = await asyncio.open_unix_connection(str(self._agent_socket))
            agent[1].write(line)
            await relay((reader, writer), agent)
        elif service == "report":
            writer.write(b"\n")
            report = None
            while line := await reader.readline():
                previous, report = report, self.report()
                writer.write(report.encode(previous if line == _CHANGES else None))
                await writer.drain()
        elif request["generation"] != self.report().generation:
            return
        elif service in self.queries:
            writer.write(b"\n")
            answers = self.queries[service]()
            while (answer := await asyncio.to_thread(next, answers, None)) is not None:
                writer.write(json.dumps(answer).encode() + b"\n")
                await writer.drain()
            writer.write(b"\n")
        elif service == "newest-copy":
            writer.write(b"\n")
            writer.write(json.dumps(await asyncio.to_thread(self._newest_copy)).encode() + b"\n")
            await writer.drain()
        else:
            server, requests, responses = await self.connect(service)
            writer.write(b"\n")
            await relay((reader, writer), server, requests, responses)

    async def connect(self, service: str) -> tuple[Stream, Barrier | None, Barrier | None]:
        """Return a connection to the server, with the barriers for requests and responses. Raises OSError."""
        requests = responses = None
        if service == "primary" and self._is_open():
            requests = responses = Barrier(self._is_open, functools.partial(self._wait_for_gate, self._term()))
        elif service == "standby" and (state := await self._read_state()) is not None:
            responses = Barrier(lambda: False, functools.partial(self._is_unchanged, state))
        elif service != "replication":
            raise ConnectionRefusedError(f"{self.node.name} does not offer the service {service!r} now")
        return await asyncio.open_unix_connection(str(self._server_socket)), requests, responses

    async def _wait_for_gate(self, term: int) -> bool:
        while term and self._term() == term:
            if self._is_open():
                return True
            await asyncio.sleep(_GATE_POLL_SECONDS)
        return False

    async def _is_unchanged(self, state: ReadState) -> bool:
        return await self._read_state() == state
