"""The server-side interface to the messages of one peer request, and its implementation over HTTP."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Protocol

from starlette.types import Receive, Send

from dataplane.runtime.budget import ByteBudget
from dataplane.transport.base import Buffer
from dataplane.transport.peers.messages import HEAD, BadMessage, Message, Seal, body_bytes


class Gone(ConnectionError):
    """The peer disconnected before the request was complete."""


class Talk(Protocol):
    """Receives and sends the messages of one peer request."""

    async def hear(self) -> Message:
        """Receive the next message. Raises `BadMessage`, or ConnectionError if the request has ended."""
        ...

    async def hold(self, count: int) -> None:
        """Release the memory of the previous message and wait until `count` bytes can be reserved."""
        ...

    async def answer(
        self, description: Mapping[str, Any], payload: Sequence[Buffer] = (), *, last: bool = True
    ) -> None: ...


class HeardTalk:
    """A `Talk` that replays a first message that has already been received."""

    def __init__(self, talk: Talk, first: Message) -> None:
        self._first: Message | None = first
        self._hear = talk.hear
        self.hold = talk.hold
        self.answer = talk.answer

    async def hear(self) -> Message:
        first, self._first = self._first, None
        return first or await self._hear()


class HeldBytes:
    """One request's reservation in the shared memory budget."""

    __slots__ = ("_bytes", "_memory")

    def __init__(self, memory: ByteBudget) -> None:
        self._memory = memory
        self._bytes = 0

    async def hold(self, count: int) -> None:
        """Release the previous reservation and wait until `count` bytes can be reserved."""
        self.let_go()
        self._bytes = self._memory.try_take(count) or await self._memory.take(count)

    def let_go(self) -> None:
        if self._bytes:
            self._memory.give(self._bytes)
            self._bytes = 0


class HttpTalk:
    """A `Talk` over the request and response bodies of one HTTP request."""

    def __init__(self, receive: Receive, send: Send, seal: Seal, memory: ByteBudget) -> None:
        self._receive = receive
        self._send = send
        self._seal = seal
        self._held = HeldBytes(memory)
        self._ended = False
        self._rest = memoryview(b"")
        self.answering = False

    async def hear(self) -> Message:
        """Receive the next message. Raises `BadMessage`, or `Gone` if the request has ended."""
        head = bytes(await self._exactly(HEAD.size))
        count = body_bytes(head)
        await self.hold(count)
        return self._seal.open(head, await self._exactly(count))

    async def hold(self, count: int) -> None:
        """Release the memory of the previous message and wait until `count` bytes can be reserved."""
        await self._held.hold(count)

    def let_go(self) -> None:
        self._held.let_go()

    async def answer(
        self, description: Mapping[str, Any], payload: Sequence[Buffer] = (), *, last: bool = True
    ) -> None:
        buffers = self._seal.seal(description, payload)
        if last:
            # Consume the end of the request body, so that the connection can be reused.
            await self._hear_end()
        if not self.answering:
            self.answering = True
            length = [(b"content-length", b"%d" % sum(map(len, buffers)))] if last else []
            await self._send({"type": "http.response.start", "status": 200, "headers": length})
        for buffer in buffers[:-1]:
            await self._send({"type": "http.response.body", "body": buffer, "more_body": True})
        await self._send({"type": "http.response.body", "body": buffers[-1], "more_body": not last})

    async def _exactly(self, count: int) -> memoryview | bytes:
        pieces: list[memoryview] = []
        missing = count
        while missing:
            if not self._rest:
                await self._more()
            piece, self._rest = self._rest[:missing], self._rest[missing:]
            pieces.append(piece)
            missing -= len(piece)
        return pieces[0] if len(pieces) == 1 else b"".join(pieces)

    async def _more(self) -> None:
        if self._ended:
            raise Gone
        event = await self._receive()
        if event["type"] != "http.request":
            raise Gone
        self._ended = not event.get("more_body", False)
        self._rest = memoryview(event.get("body", b""))

    async def _hear_end(self) -> None:
        while not self._ended and not self._rest:
            await self._more()
        if self._rest:
            raise BadMessage("something follows the last message")
