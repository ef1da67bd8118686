"""Implements the server side of message-based peer connections, which carry one request at a time."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from typing import Any, Final

from dataplane.runtime.budget import ByteBudget
from dataplane.transport.base import Buffer, Extent, ShardFailure
from dataplane.transport.peers.auth import NONCE_BYTES, AuthenticatedRequest, derive_connection_key
from dataplane.transport.peers.exchange import MemoryReservation, ShardAccess
from dataplane.transport.peers.file_response import FileResponse
from dataplane.transport.peers.messages import (
    UNSIGNED_BYTES,
    BadMessage,
    ConnectionAuthenticator,
    MessageAuthenticator,
    PeerMessage,
)
from dataplane.transport.peers.wire import NONCE_HEADER, PROTOCOL, MessageWire

logger = logging.getLogger("dataplane.transport.peers.server_stream")

IDLE_SECONDS: Final = 180.0
"""The idle timeout of a connection. Peers close unused connections well before it expires."""


class ServerStream(MessageWire):
    """A peer connection on which `PeerServer` handlers receive requests and send responses, one at a time."""

    def __init__(
        self,
        admitted: AuthenticatedRequest,
        serve: Callable[[str, ServerStream], Awaitable[None]],
        memory: ByteBudget,
        step_seconds: float,
    ) -> None:
        """Set up the stream for `admitted`, the request that opened the connection.

        `serve` is called with the path of each later request. `step_seconds` is the timeout for the next message within
        a request.
        """
        super().__init__(MessageAuthenticator(admitted.key, asks=False))
        self.sender = admitted.sender
        self._keys = admitted.signed_with
        self._nonce = os.urandom(NONCE_BYTES)
        self._connection_seal = ConnectionAuthenticator(derive_connection_key(admitted.key, self._nonce), asks=False)
        self._serve = serve
        self._reservation = MemoryReservation(memory)
        self._next: PeerMessage | None = None
        self._connections: set[Any] = set()
        self._task: asyncio.Task[None] | None = None
        self._step_seconds = step_seconds
        self._serving = False
        self._stopping = False
        self._since = self.loop.time()
        """The time at which the wait for the next message began, or at which a part of it last arrived."""
        self._timer: asyncio.TimerHandle | None = None

    @property
    def headers(self) -> Sequence[tuple[bytes, bytes]]:
        return [(b"upgrade", PROTOCOL.encode()), (NONCE_HEADER.encode(), self._nonce.hex().encode())]

    def take_over(self, transport: asyncio.Transport, received: bytes, connections: set[Any]) -> None:
        self._connections = connections
        connections.add(self)
        self.start(transport, received)
        self._timer = self.loop.call_later(IDLE_SECONDS / 2, self._tick)
        self._task = asyncio.create_task(self._run())

    def shutdown(self) -> None:
        self._stopping = True
        if not self._serving:
            self.close()

    def buffer_updated(self, nbytes: int) -> None:
        self._since = self.loop.time()
        super().buffer_updated(nbytes)

    def connection_lost(self, exc: Exception | None) -> None:
        super().connection_lost(exc)
        self._connections.discard(self)
        if self._timer is not None:
            self._timer.cancel()

    async def receive(self, hold: Callable[[int], Awaitable[None]] | None = None) -> PeerMessage:
        message = await super().receive(hold)
        if self._keys.is_revoked:
            raise ConnectionAbortedError("the connection's cluster secret has been revoked")
        return message

    def _tick(self) -> None:
        self._timer = self.loop.call_later(IDLE_SECONDS / 2, self._tick)
        if self.waits and self.loop.time() - self._since > (self._step_seconds if self._serving else IDLE_SECONDS):
            self.abort()

    # -- one request ---------------------------------------------------------------------------------------------

    async def receive_message(self) -> PeerMessage:
        """Receive the next message. Raises `BadMessage` or `ConnectionError`."""
        if self._next is not None:
            message, self._next = self._next, None
            return message
        self._since = self.loop.time()
        return await self.receive(self.hold)

    async def hold(self, count: int) -> None:
        """Release the memory reserved for the previous message and wait until `count` bytes are reserved."""
        await self._reservation.hold(count)

    async def respond(self, description: Mapping[str, Any], payload: Sequence[Buffer] = ()) -> None:
        self.write_buffers(self.seal.seal(description, payload))
        await self.drained()

    async def respond_unsigned(self, description: Mapping[str, Any], payload: Sequence[Buffer]) -> None:
        self.write_buffers([self._announce(description, sum(map(len, payload))), *payload])
        await self.drained()

    async def respond_from_file(
        self, description: Mapping[str, Any], with_shard: ShardAccess, extents: Sequence[Extent]
    ) -> bool:
        descriptor = self._direct_descriptor()
        if descriptor is None:
            return False
        announce = partial(self._announce, description, sum(length for _, length in extents))
        response = FileResponse(descriptor, announce, extents)
        try:
            with contextlib.closing(response):
                await with_shard(response.send)
            if response.unsent_extents:
                # Memory is reserved only now, so that requests for a hanging drive cannot use it up.
                await self.hold(sum(length for _, length in response.unsent_extents))
                self.write_buffers([response.unsent_message, *await with_shard(response.read_unsent)])
                await self.drained()
        except ShardFailure as failure:
            if response.started:
                raise ConnectionAbortedError(str(failure)) from failure
            raise
        return True

    def _announce(self, description: Mapping[str, Any], count: int) -> bytes:
        """Return the signed message that precedes `count` unsigned bytes."""
        return b"".join(self.seal.seal({**description, UNSIGNED_BYTES: count}))

    def _direct_descriptor(self) -> int | None:
        """Return the socket's descriptor, or None if writing to it would bypass TLS or buffered data."""
        transport = self.transport
        if transport is None or transport.is_closing() or transport.get_write_buffer_size():
            return None
        connection = transport.get_extra_info("socket")
        return None if connection is None or transport.get_extra_info("sslcontext") else int(connection.fileno())

    async def _run(self) -> None:
        """Serve requests until the peer closes the connection or violates the protocol."""
        try:
            await self.receive(self.hold)
            self.seal = self._connection_seal
            await self.respond({})
            while not self._stopping:
                self._reservation.release()
                self._serving = False
                self._since = self.loop.time()
                self._next = await self.receive(self.hold)
                self._serving = True
                await self._serve(str(self._next.description.get("ask")), self)
        except ConnectionError:
            if self._serving:
                logger.info("Peer cancelled a request", extra={"peer": self.sender})
        except BadMessage as error:
            logger.warning("Malformed message from a peer", extra={"peer": self.sender, "reason": str(error)})
            with contextlib.suppress(ConnectionError):
                await self.respond({"refused": str(error)})
        except Exception:
            logger.exception("Could not answer a peer", extra={"peer": self.sender})
        finally:
            self._reservation.release()
            self.close()
