"""The server-side interface to the messages of one peer request."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any, Protocol, TypeVar

from dataplane.runtime.budget import ByteBudget
from dataplane.transport.base import Buffer, Extent, OpenShard
from dataplane.transport.peers.messages import PeerMessage

Result = TypeVar("Result")


class ShardAccess(Protocol):
    """A function that calls its argument with an open shard, in a thread if the shard's drive may be needed."""

    def __call__(self, use: Callable[[OpenShard], Result], /) -> Awaitable[Result]: ...


class Exchange(Protocol):
    """Receives and sends the messages of one peer request."""

    async def receive_message(self) -> PeerMessage:
        """Receive the next message. Raises `BadMessage`, or ConnectionError if the request has ended."""
        ...

    async def hold(self, count: int) -> None:
        """Release the memory of the previous message and wait until `count` bytes can be reserved."""
        ...

    async def respond(self, description: Mapping[str, Any], payload: Sequence[Buffer] = ()) -> None: ...

    async def respond_unsigned(self, description: Mapping[str, Any], payload: Sequence[Buffer]) -> None:
        """Send the last response, and leave its payload unsigned."""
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
