"""Multiplexes a node's incoming and outgoing QUIC connections over one UDP socket.

Any peer that knows an accepted cluster secret and has a node key may connect. Others are rejected cheaply and learn
nothing. Both the total number of connections and the number of unauthenticated ones are limited.
"""

from __future__ import annotations

import asyncio
import dataclasses
import datetime
import functools
import logging
import socket
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import TextIO, cast

from aioquic.buffer import Buffer  # as its documentation names it
from aioquic.quic.configuration import SMALLEST_MAX_DATAGRAM_SIZE, QuicConfiguration
from aioquic.quic.connection import NetworkAddress, QuicConnection
from aioquic.quic.packet import QuicPacketType, pull_quic_header
from aioquic.tls import CipherSuite, SessionTicket
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import NameOID

from gossip.cluster_secret import ClusterSecret
from gossip.core.messages import NodeId
from gossip.identity import NodeKey
from gossip.transport.connection import CloseCode, GossipConnection, GossipConnectionClosed, SessionSecret

logger = logging.getLogger("gossip.transport.quic")

MAX_CONNECTIONS = 1024
"""The maximum number of connections, each of which takes about 65 KB.

Even in a large cluster, a node uses only a few at a time, and idle ones are closed.
"""
MAX_UNAUTHENTICATED = 64
"""The maximum number of unauthenticated incoming connections.

The oldest is evicted, since a legitimate peer authenticates within milliseconds.
"""
IDLE_SECONDS = 60.0
DIAL_SECONDS = 3.0
"""The timeout for the handshake and authentication. It allows for one or two retransmissions."""
_AUTHENTICATION_TIMEOUT = "authentication timeout"
_TIMEOUTS = (_AUTHENTICATION_TIMEOUT, "Idle timeout")
"""The reasons for closing a connection to a silent peer. The second is aioquic's."""
WARN_EVERY_SECONDS = 10.0
"""The minimum interval between warnings about rejected peers."""
_ID_BYTES = 8
_PROTOCOL = "anvil-gossip/1"
_SERVER_NAME = "anvil"
_VALIDITY = (datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC), datetime.datetime(9999, 1, 1, tzinfo=datetime.UTC))


class MemberUnreachable(Exception):
    """No cluster member could be reached at an address. The message gives the reason."""


@dataclass(slots=True)
class GossipTraffic:
    """The cumulative traffic counters of a port."""

    sent_bytes: int = 0
    received_bytes: int = 0
    refused_connections: int = 0


class QuicEndpoint(asyncio.DatagramProtocol):
    """A node's QUIC endpoint. Call `open()` from within the event loop. `close()` notifies all connected peers."""

    def __init__(
        self,
        key: NodeKey,
        secrets: Sequence[ClusterSecret],
        *,
        on_datagram: Callable[[bytes, NodeId], None],
        on_exchange: Callable[[bytes, NodeId], bytes | None],
    ) -> None:
        """Create the endpoint.

        `secrets` holds the current secret, followed by the others that are still accepted. `on_datagram` handles
        incoming datagrams, and `on_exchange` handles incoming exchanges.
        """
        self.key = key
        self.on_datagram = on_datagram
        self.on_exchange = on_exchange
        self.traffic = GossipTraffic()
        self._ticket_names: dict[GossipConnection, bytes] = {}
        """The name of the secret with which each connection was opened."""
        self.set_secrets(secrets)
        self._server_config = _server_configuration()
        self._transport: asyncio.DatagramTransport | None = None
        self._by_connection_id: dict[bytes, GossipConnection] = {}
        self._all: dict[GossipConnection, set[bytes]] = {}
        self._unauthenticated: dict[GossipConnection, None] = {}
        self._links: dict[NodeId, GossipConnection] = {}
        self._next_warning = float("-inf")

    async def open(self, udp: socket.socket) -> None:
        self._transport, _ = await asyncio.get_running_loop().create_datagram_endpoint(lambda: self, sock=udp)

    def close(self) -> None:
        for connection in list(self._all):
            connection.close("the node is shutting down")
            connection.drop("the node is shutting down")
        if self._transport is not None:
            self._transport.close()

    def set_secrets(self, secrets: Sequence[ClusterSecret]) -> None:
        """Accept only these secrets, and close the connections that were opened with another one."""
        self._secrets = list(secrets)
        self._tickets = {ticket.ticket: ticket for ticket in map(_ticket, secrets)}
        for connection, name in list(self._ticket_names.items()):
            if name not in self._tickets:
                connection.close("the cluster secret has been revoked")
                connection.drop("the cluster secret has been revoked")

    def link(self, node: NodeId) -> GossipConnection | None:
        """Return the most recent open connection to the node, if any."""
        return self._links.get(node)

    async def dial(self, address: NetworkAddress) -> GossipConnection:
        """Open an authenticated connection to an address of the socket's family. Raises `MemberUnreachable`.

        Each secret is tried in turn, because during a rotation the peer may know only the old one.
        """
        reason = ""
        for secret in list(self._secrets):
            if secret not in self._secrets:
                continue  # It was revoked during the previous attempt.
            if len(self._all) >= MAX_CONNECTIONS:
                raise MemberUnreachable(f"the limit of {MAX_CONNECTIONS} connections is reached")
            connection = self._begin(QuicConnection(configuration=self._dialling(secret, log := SessionSecret())), log)
            self._ticket_names[connection] = secret.name.encode()
            connection.connect(address)
            try:
                async with asyncio.timeout(DIAL_SECONDS):
                    await connection.ready
            except TimeoutError:
                connection.drop("no answer")
                raise MemberUnreachable(f"no answer within {DIAL_SECONDS:g} s") from None
            except GossipConnectionClosed as error:
                reason = str(error)
            except asyncio.CancelledError:
                connection.drop("cancelled")
                raise
            else:
                self._secrets.sort(key=lambda one: one is not secret)  # Try this secret first next time.
                return connection
        raise MemberUnreachable(f"the node there rejected this node's CLUSTER_SECRET ({reason})")

    # --- What connections say -----------------------------------------------------------------------------------------

    def send(self, packet: bytes, address: NetworkAddress) -> None:
        if self._transport is not None and not self._transport.is_closing():
            self.traffic.sent_bytes += len(packet)
            self._transport.sendto(packet, address)

    def named(self, connection: GossipConnection, connection_id: bytes) -> None:
        self._by_connection_id[connection_id] = connection
        self._all[connection].add(connection_id)

    def unnamed(self, connection_id: bytes) -> None:
        if (connection := self._by_connection_id.pop(connection_id, None)) is not None:
            self._all[connection].discard(connection_id)

    def proved(self, connection: GossipConnection) -> None:
        assert connection.peer is not None
        self._unauthenticated.pop(connection, None)
        before = self._links.get(connection.peer)
        self._links[connection.peer] = connection
        if before is not None and before.is_silent():
            before.drop("replaced by a newer connection")

    def ended(self, connection: GossipConnection) -> None:
        self._ticket_names.pop(connection, None)
        for name in self._all.pop(connection, ()):
            self._by_connection_id.pop(name, None)
        if connection in self._unauthenticated:
            del self._unauthenticated[connection]
            self._record_rejection(connection)
        if connection.peer is not None and self._links.get(connection.peer) is connection:
            del self._links[connection.peer]

    # --- What the socket says -----------------------------------------------------------------------------------------

    def datagram_received(self, data: bytes, addr: NetworkAddress) -> None:
        self.traffic.received_bytes += len(data)
        try:
            header = pull_quic_header(Buffer(data=data), host_cid_length=_ID_BYTES)
        except ValueError:
            return
        connection = self._by_connection_id.get(header.destination_cid)
        if connection is None:
            if header.packet_type is not QuicPacketType.INITIAL or len(data) < SMALLEST_MAX_DATAGRAM_SIZE:
                return
            if header.version not in self._server_config.supported_versions or len(self._all) >= MAX_CONNECTIONS:
                return
            connection = self._accept(header.destination_cid)
        try:
            connection.receive(data, addr)
        except Exception as error:
            logger.debug("Malformed packet; connection closed", exc_info=True)
            connection.drop(f"malformed packet: {error!r}")

    def error_received(self, exc: Exception) -> None:
        """Ignore a failure to send a packet, since QUIC handles packet loss."""

    def _record_rejection(self, connection: GossipConnection) -> None:
        self.traffic.refused_connections += 1
        if connection.closed in _TIMEOUTS:  # A busy or starting peer is slow. A wrong secret gives another reason.
            logger.debug("A peer did not authenticate in time", extra={"address": format_address(connection.address)})
            return
        now = asyncio.get_running_loop().time()
        if now >= self._next_warning:
            self._next_warning = now + WARN_EVERY_SECONDS
            logger.warning(
                "Unknown peer rejected: it has another CLUSTER_SECRET, is not an Anvil node, or was cut off meanwhile",
                extra={"address": format_address(connection.address), "reason": connection.closed},
            )

    def _accept(self, destination_id: bytes) -> GossipConnection:
        while len(self._unauthenticated) >= MAX_UNAUTHENTICATED:
            next(iter(self._unauthenticated)).drop("too many unauthenticated connections")

        def fetch_ticket(name: bytes) -> SessionTicket | None:
            if name in self._tickets:
                self._ticket_names[connection] = name
            return self._tickets.get(name)

        log = SessionSecret()
        quic = QuicConnection(
            configuration=_with_log(self._server_config, log),
            original_destination_connection_id=destination_id,
            session_ticket_fetcher=fetch_ticket,
        )
        connection = self._begin(quic, log)
        self.named(connection, destination_id)
        self._unauthenticated[connection] = None
        asyncio.get_running_loop().call_later(DIAL_SECONDS, _close_unauthenticated, connection)
        return connection

    def _begin(self, quic: QuicConnection, log: SessionSecret) -> GossipConnection:
        connection = GossipConnection(quic, log, self, dialled=quic.configuration.is_client)
        self._all[connection] = set()
        self.named(connection, quic.host_cid)
        return connection

    def _dialling(self, secret: ClusterSecret, log: SessionSecret) -> QuicConfiguration:
        """Return the client configuration. It trusts no peer's certificate, so only a resumed session can succeed."""
        return _with_log(_configuration(is_client=True, session_ticket=_ticket(secret)), log)


def format_address(address: NetworkAddress | None) -> str:
    """Format a socket address for logging."""
    return "" if address is None else f"{address[0]} port {address[1]}"


def _close_unauthenticated(connection: GossipConnection) -> None:
    if connection.peer is None and not connection.closed:
        connection.close(_AUTHENTICATION_TIMEOUT, CloseCode.NO_PROOF)


def _configuration(*, is_client: bool, session_ticket: SessionTicket | None = None) -> QuicConfiguration:
    return QuicConfiguration(
        alpn_protocols=[_PROTOCOL],
        certificate_verifier=_require_ticket_certificate if is_client else None,
        connection_id_length=_ID_BYTES,
        idle_timeout=IDLE_SECONDS,
        is_client=is_client,
        max_datagram_frame_size=65_535,  # Accept any frame that fits in a packet.
        server_name=_SERVER_NAME if is_client else None,
        session_ticket=session_ticket,
    )


def _server_configuration() -> QuicConfiguration:
    """Return the server configuration.

    QUIC requires a certificate, so a self-signed one is generated. Only clients that do not know the secret receive it.
    """
    configuration = _configuration(is_client=False)
    configuration.certificate, configuration.private_key = _new_certificate()
    return configuration


def _new_certificate() -> tuple[x509.Certificate, ec.EllipticCurvePrivateKey]:
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, _SERVER_NAME)])
    builder = x509.CertificateBuilder(name, name, key.public_key(), x509.random_serial_number(), *_VALIDITY)
    return builder.sign(key, SHA256()), key


@functools.cache
def _ticket_certificate() -> x509.Certificate:
    """Return the certificate that aioquic requires in a ticket. Its key is discarded, so no peer can present it."""
    return _new_certificate()[0]


def _require_ticket_certificate(certificates: list[x509.Certificate], _server_name: str | None) -> None:
    if certificates != [_ticket_certificate()]:
        raise ValueError("the peer has another CLUSTER_SECRET")


def _with_log(configuration: QuicConfiguration, log: SessionSecret) -> QuicConfiguration:
    return dataclasses.replace(configuration, secrets_log_file=cast(TextIO, log))


def _ticket(secret: ClusterSecret) -> SessionTicket:
    """Build a synthetic session ticket from the secret. Early data is disabled because it could be replayed."""
    return SessionTicket(
        age_add=0,
        cipher_suite=CipherSuite.AES_256_GCM_SHA384,
        not_valid_before=_VALIDITY[0],
        not_valid_after=_VALIDITY[1],
        peer_certificates=[_ticket_certificate().public_bytes(Encoding.DER)],
        resumption_secret=secret.key,
        server_name=_SERVER_NAME,
        ticket=secret.name.encode(),
    )
