"""Authenticates a QUIC connection between two nodes and carries datagrams and state exchanges over it.

The handshake proves that both ends know the cluster secret, by resuming a synthetic TLS session whose ticket is derived
from that secret. Each end then proves its identity on the first stream by signing a value that only the two ends know.
No other data is accepted before that.
"""

from __future__ import annotations

import asyncio
import enum
import hashlib
from typing import Protocol

from aioquic.quic.connection import NetworkAddress, QuicConnection
from aioquic.quic.events import (
    ConnectionIdIssued,
    ConnectionIdRetired,
    ConnectionTerminated,
    DatagramFrameReceived,
    HandshakeCompleted,
    QuicEvent,
    StreamDataReceived,
    StreamReset,
)

from gossip.core.messages import NodeId
from gossip.identity import PROOF_BYTES, InvalidProofError, NodeKey, verify_proof

PROOF_STREAM = 0
MAX_EXCHANGE_BYTES = 1 << 20
"""The maximum size of an exchange message, which exceeds the state of the largest cluster."""
MAX_OPEN_EXCHANGES = 8
"""The maximum number of partially received exchanges. There is normally only one."""
MAX_UNACKED_DATAGRAMS = 64
"""The maximum number of datagrams sent without receiving anything from the peer. Further ones are dropped."""
SILENT_SECONDS = 0.3
"""The minimum time before a connection counts as silent.

A QUIC acknowledgement takes at most a round trip plus 25 ms.
"""
MAX_SILENT_SECONDS = 3.0
KEY_PACKETS = 1 << 20
"""The number of packets between key updates. An AES-GCM key may protect 2^23 packets (RFC 9001, section 6.6)."""
_CLIENT, _SERVER = b"client", b"server"


class GossipConnectionClosed(Exception):
    """The connection was closed or refused. The message gives the reason."""


class CloseCode(enum.IntEnum):
    """The QUIC application error codes with which this end closes a connection."""

    LEAVING = 0
    NO_PROOF = 1
    TOO_MUCH = 2
    MALFORMED = 3


class SessionSecret:
    """An in-memory TLS key log that retains a hash of the server's first traffic secret for channel binding.

    aioquic has no keying material exporter (RFC 8446, section 7.5). The key log is its public interface to a value that
    only the two ends know.
    """

    binding = b""

    def write(self, line: str) -> int:
        label, _, secret = line.split()
        if label == "SERVER_TRAFFIC_SECRET_0":
            self.binding = hashlib.sha256(b"anvil binding" + bytes.fromhex(secret)).digest()
        return len(line)

    def flush(self) -> None:
        """Do nothing, since writes are not buffered."""


class ConnectionOwner(Protocol):
    """The callbacks through which a connection reports to the port that owns it."""

    key: NodeKey

    def send(self, packet: bytes, address: NetworkAddress) -> None: ...

    def named(self, connection: GossipConnection, connection_id: bytes) -> None: ...

    def unnamed(self, connection_id: bytes) -> None: ...

    def proved(self, connection: GossipConnection) -> None: ...

    def ended(self, connection: GossipConnection) -> None: ...

    def on_datagram(self, data: bytes, peer: NodeId) -> None: ...

    def on_exchange(self, state: bytes, peer: NodeId) -> bytes | None:
        """Return the response to a state exchange, or None if the request is malformed."""


class GossipConnection:
    """A QUIC connection to another node. `peer` is None until that node has authenticated."""

    def __init__(self, quic: QuicConnection, secret: SessionSecret, owner: ConnectionOwner, *, dialled: bool) -> None:
        # By default, aioquic acknowledges after 1 ms, which takes a timer and a packet besides the response. It has no
        # option for this.
        quic._ack_delay = 0.0
        self._quic = quic
        self._secret = secret
        self._owner = owner
        self._outgoing = dialled
        self._loop = asyncio.get_running_loop()
        self._timer: asyncio.TimerHandle | None = None
        self._transmit_scheduled = False
        self._dropped = False
        self._streams: dict[int, bytearray] = {}
        self._pending_exchanges: dict[int, asyncio.Future[bytes]] = {}
        self._unacked = 0
        self._unacked_since = 0.0
        self._started_at = self._loop.time()
        self._round_trip_seconds = 0.0
        self._packets = 0
        """The number of packets sent and received with the current keys."""
        self.peer: NodeId | None = None
        self.ready: asyncio.Future[None] = self._loop.create_future()
        """A future that completes when the peer has authenticated, or fails with `GossipConnectionClosed`."""
        self.closed = ""
        """The reason why the connection closed, or "" while it is open."""

    @property
    def address(self) -> NetworkAddress | None:
        return self._quic.get_peer_address()

    def is_silent(self) -> bool:
        """Return whether a response is overdue, which may mean that the peer's process has exited."""
        longest = min(MAX_SILENT_SECONDS, max(SILENT_SECONDS, 2 * self._round_trip_seconds))
        return bool(self._unacked) and self._loop.time() - self._unacked_since > longest

    def connect(self, address: NetworkAddress) -> None:
        self._quic.connect(address, now=self._loop.time())
        self._transmit()

    def receive(self, packet: bytes, address: NetworkAddress) -> None:
        self._unacked = 0
        self._packets += 1
        self._quic.receive_datagram(packet, self._packet_address(address), now=self._loop.time())
        self._process_events()

    def send(self, data: bytes) -> None:
        """Send a datagram without retransmission."""
        if self.closed or self._unacked >= MAX_UNACKED_DATAGRAMS:
            return
        if not self._unacked:
            self._unacked_since = self._loop.time()
        self._unacked += 1
        self._quic.send_datagram_frame(data)
        self._transmit_soon()

    async def exchange(self, state: bytes) -> bytes:
        """Send a state and return the peer's response.

        Raises `GossipConnectionClosed`. The caller must apply a timeout.
        """
        if self.closed:
            raise GossipConnectionClosed(self.closed)
        stream = self._quic.get_next_available_stream_id()
        response: asyncio.Future[bytes] = self._loop.create_future()
        self._pending_exchanges[stream] = response
        try:
            self._quic.send_stream_data(stream, state, end_stream=True)
            self._transmit_soon()
            return await response
        finally:
            del self._pending_exchanges[stream]
            self._streams.pop(stream, None)

    def close(self, why: str, code: CloseCode = CloseCode.LEAVING) -> None:
        if not self.closed:
            self._quic.close(error_code=code, reason_phrase=why)
            self._end(why)
            self._transmit()

    def drop(self, why: str) -> None:
        """Discard the connection immediately, without notifying the peer."""
        self._dropped = True
        self._end(why)
        if self._timer is not None:
            self._timer.cancel()
        self._owner.ended(self)

    def _packet_address(self, address: NetworkAddress) -> NetworkAddress:
        """Return the address to attribute a packet to, which is the dialled one for an outgoing connection.

        A multihomed host may reply from another address, but only the dialled one is known to accept packets. The
        connection's keys authenticate the packets.
        """
        dialed = self.address if self._outgoing else None
        return dialed or address

    # --- Driving QUIC -------------------------------------------------------------------------------------------------

    def _process_events(self) -> None:
        while not self._dropped and (event := self._quic.next_event()) is not None:
            self._handle(event)
        self._transmit()

    def _transmit_soon(self) -> None:
        """Defer transmission to the next event loop iteration, so that consecutive sends share packets."""
        if not self._transmit_scheduled:
            self._transmit_scheduled = True
            self._loop.call_soon(self._transmit)

    def _transmit(self) -> None:
        self._transmit_scheduled = False
        if self._dropped:
            return
        for packet, address in self._quic.datagrams_to_send(now=self._loop.time()):
            self._packets += 1
            self._owner.send(packet, address)
        if self._packets >= (KEY_PACKETS if self._outgoing else 2 * KEY_PACKETS):  # One end updates both keys.
            self._packets = 0
            self._quic.request_key_update()
        if self._timer is not None:
            self._timer.cancel()
        due = self._quic.get_timer()
        self._timer = None if due is None else self._loop.call_at(due, self._wake, due)

    def _wake(self, due: float) -> None:
        self._timer = None
        self._quic.handle_timer(now=max(due, self._loop.time()))
        self._process_events()

    # --- What happens -------------------------------------------------------------------------------------------------

    def _handle(self, event: QuicEvent) -> None:
        match event:
            case ConnectionIdIssued(connection_id=name):
                self._owner.named(self, name)
            case ConnectionIdRetired(connection_id=name):
                self._owner.unnamed(name)
            case ConnectionTerminated():
                self._end(event.reason_phrase or f"it was closed with error {event.error_code:#x}, or timed out")
                self._owner.ended(self)
            case _ if self.closed:
                pass
            case HandshakeCompleted():
                self._on_handshake(event)
            case StreamDataReceived():
                self._read(event)
            case DatagramFrameReceived(data=data) if self.peer is not None:
                self._owner.on_datagram(data, self.peer)
            case StreamReset(stream_id=stream) if stream in self._pending_exchanges:
                _fail(self._pending_exchanges[stream], GossipConnectionClosed("the peer refused the exchange"))

    def _on_handshake(self, event: HandshakeCompleted) -> None:
        if not event.session_resumed or event.early_data_accepted or not self._secret.binding:
            self.close("the peer has another CLUSTER_SECRET", CloseCode.NO_PROOF)
        elif self._outgoing:
            self._send_proof(_CLIENT)

    def _send_proof(self, role: bytes) -> None:
        self._quic.send_stream_data(PROOF_STREAM, self._owner.key.prove(role, self._secret.binding), end_stream=True)

    def _read(self, event: StreamDataReceived) -> None:
        stream = event.stream_id
        is_ours = stream != PROOF_STREAM and (stream % 2 == 0) == self._outgoing
        if is_ours and stream not in self._pending_exchanges:
            return  # The exchange was abandoned.
        if self.peer is None and stream != PROOF_STREAM:
            self.close("an exchange before authentication", CloseCode.NO_PROOF)
            return
        read = self._streams.setdefault(stream, bytearray())
        read += event.data
        limit = PROOF_BYTES if stream == PROOF_STREAM else MAX_EXCHANGE_BYTES
        if len(read) > limit or len(self._streams) > MAX_OPEN_EXCHANGES:
            self.close("a message over the size limit", CloseCode.TOO_MUCH)
        elif event.end_stream:
            data = bytes(self._streams.pop(stream))
            if stream == PROOF_STREAM:
                self._verify_peer(data)
            elif is_ours:
                _resolve(self._pending_exchanges[stream], data)
            else:
                self._respond(stream, data)

    def _verify_peer(self, proof: bytes) -> None:
        if self.peer is not None:
            return
        try:
            self.peer = verify_proof(proof, _SERVER if self._outgoing else _CLIENT, self._secret.binding)
        except InvalidProofError as error:
            self.close(str(error), CloseCode.NO_PROOF)
            return
        # The client has waited for two round trips (handshake and proof), and the server for one.
        self._round_trip_seconds = (self._loop.time() - self._started_at) / (2 if self._outgoing else 1)
        if not self._outgoing:
            self._send_proof(_SERVER)
        _resolve(self.ready, None)
        self._owner.proved(self)

    def _respond(self, stream: int, question: bytes) -> None:
        assert self.peer is not None
        response = self._owner.on_exchange(question, self.peer)
        if response is None:
            self.close("a malformed exchange", CloseCode.MALFORMED)
        else:
            self._quic.send_stream_data(stream, response, end_stream=True)

    def _end(self, reason: str) -> None:
        if self.closed:
            return
        self.closed = reason
        _fail(self.ready, GossipConnectionClosed(reason))
        for pending in self._pending_exchanges.values():
            _fail(pending, GossipConnectionClosed(reason))
        self._streams.clear()


def _resolve[T](future: asyncio.Future[T], value: T) -> None:
    if not future.done():
        future.set_result(value)


def _fail[T](future: asyncio.Future[T], error: Exception) -> None:
    if not future.done():
        future.set_exception(error)
        future.exception()  # Mark it as retrieved, in case nothing awaits it.
