"""The server-side interface to the messages of one peer request, and its implementation over HTTP."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any, Protocol, TypeVar

from starlette.types import Receive, Send

from dataplane.runtime.budget import ByteBudget
from dataplane.transport.base import Buffer, Extent, OpenShard
from dataplane.transport.peers.auth import AuthenticatedRequest
from dataplane.transport.peers.messages import HEAD, BadMessage, MessageAuthenticator, PeerMessage, body_bytes

Result = TypeVar("Result")


class ShardAccess(Protocol):
    """A function that calls its argument with an open shard, in a thread if the shard's drive may be needed."""

    def __call__(self, use: Callable[[OpenShard], Result], /) -> Awaitable[Result]: ...


class PeerDisconnected(ConnectionError):
    """The peer disconnected before the request was complete."""


class Exchange(Protocol):
    """Receives and sends the messages of one peer request."""

    async def receive_message(self) -> PeerMessage:
        """Receive the next message. Raises `BadMessage`, or ConnectionError if the request has ended."""
        ...

    async def hold(self, count: int) -> None:
        """Release the memory of the previous message and wait until `count` bytes can be reserved."""
        ...

    async def respond(
        self, description: Mapping[str, Any], payload: Sequence[Buffer] = (), *, last: bool = True
    ) -> None: ...

    async def respond_unsigned(self, description: Mapping[str, Any], payload: Sequence[Buffer]) -> None:
        """Send the last response. The payload is left unsigned if the connection supports that."""
        ...

    async def respond_from_file(
        self, description: Mapping[str, Any], with_shard: ShardAccess, extents: Sequence[Extent]
    ) -> bool:
        """Send extents of a shard as the unsigned payload, or return False if the connection does not support that.

        Raises `ShardFailure` if the shard is unavailable, in which case nothing has been sent.
        """
        ...


class StartedExchange:
    """A `Exchange` that replays a first message that has already been received."""

    def __init__(self, exchange: Exchange, first: PeerMessage) -> None:
        self._first: PeerMessage | None = first
        self._next_message = exchange.receive_message
        self.hold = exchange.hold
        self.respond = exchange.respond
        self.respond_unsigned = exchange.respond_unsigned
        self.respond_from_file = exchange.respond_from_file

    async def receive_message(self) -> PeerMessage:
        first, self._first = self._first, None
        return first or await self._next_message()


class MemoryReservation:
    """One request's reservation in the shared memory budget."""

    __slots__ = ("_bytes", "_memory")

    def __init__(self, memory: ByteBudget) -> None:
        self._memory = memory
        self._bytes = 0

    async def hold(self, count: int) -> None:
        """Release the previous reservation and wait until `count` bytes can be reserved."""
        self.release()
        self._bytes = self._memory.try_take(count) or await self._memory.take(count)

    def release(self) -> None:
        if self._bytes:
            self._memory.give(self._bytes)
            self._bytes = 0


class HttpExchange:
    """A `Exchange` over the request and response bodies of one HTTP request."""

    def __init__(self, receive: Receive, send: Send, admitted: AuthenticatedRequest, memory: ByteBudget) -> None:
        self._receive = receive
        self._send = send
        self._keys = admitted.signed_with
        self._seal = MessageAuthenticator(admitted.key, asks=False)
        self._reservation = MemoryReservation(memory)
        self._ended = False
        self._rest = memoryview(b"")
        self.response_started = False

    async def receive_message(self) -> PeerMessage:
        """Receive the next message. Raises `BadMessage`, or `PeerDisconnected` if the request has ended."""
        head = bytes(await self._read_exactly(HEAD.size))
        count = body_bytes(head)
        await self.hold(count)
        return self._seal.open(head, await self._read_exactly(count))

    async def hold(self, count: int) -> None:
        """Release the memory of the previous message and wait until `count` bytes can be reserved."""
        await self._reservation.hold(count)

    def release(self) -> None:
        self._reservation.release()

    async def respond(
        self, description: Mapping[str, Any], payload: Sequence[Buffer] = (), *, last: bool = True
    ) -> None:
        buffers = self._seal.seal(description, payload)
        if last:
            # Consume the end of the request body, so that the connection can be reused.
            await self._receive_end()
        if not self.response_started:
            self.response_started = True
            length = [(b"content-length", b"%d" % sum(map(len, buffers)))] if last else []
            await self._send({"type": "http.response.start", "status": 200, "headers": length})
        for buffer in buffers[:-1]:
            await self._send({"type": "http.response.body", "body": buffer, "more_body": True})
        await self._send({"type": "http.response.body", "body": buffers[-1], "more_body": not last})

    async def respond_unsigned(self, description: Mapping[str, Any], payload: Sequence[Buffer]) -> None:
        await self.respond(description, payload)

    async def respond_from_file(
        self, description: Mapping[str, Any], with_shard: ShardAccess, extents: Sequence[Extent]
    ) -> bool:
        return False

    async def _read_exactly(self, count: int) -> memoryview | bytes:
        pieces: list[memoryview] = []
        missing = count
        while missing:
            if not self._rest:
                await self._receive_more()
            piece, self._rest = self._rest[:missing], self._rest[missing:]
            pieces.append(piece)
            missing -= len(piece)
        return pieces[0] if len(pieces) == 1 else b"".join(pieces)

    async def _receive_more(self) -> None:
        if self._ended:
            raise PeerDisconnected
        event = await self._receive()
        if event["type"] != "http.request" or self._keys.is_revoked:
            raise PeerDisconnected
        self._ended = not event.get("more_body", False)
        self._rest = memoryview(event.get("body", b""))

    async def _receive_end(self) -> None:
        while not self._ended and not self._rest:
            await self._receive_more()
        if self._rest:
            raise BadMessage("something follows the last message")
