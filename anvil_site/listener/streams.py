"""One HTTP/2 stream: a request body that flows in under its window and a reply that flows out under the peer's.

`asgi_exchange.py` and `grpc_bridge.py` speak through it. A stream is over when its handler has returned, its reply has
been handed to the socket (or reset) and its request has ended (or been given up). Must not know ASGI messages, gRPC
or sockets.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from h2.errors import ErrorCodes

from anvil_site.listener.errors import ClientGone
from anvil_site.listener.inbox import Inbox
from anvil_site.listener.request_head import RequestHead

if TYPE_CHECKING:
    from anvil_site.listener.http2 import Http2Protocol

Headers = Sequence[tuple[bytes, bytes]] | bytes
"""Or a block of `literals`."""
_NOTHING = memoryview(b"")
COPIED_BYTES = 16 * 1024
"""Below this a copy costs less than a frame of its own for what comes before."""


class Stream:
    def __init__(self, owner: Http2Protocol, stream_id: int, head: RequestHead) -> None:
        self.id = stream_id
        self.head = head
        self._owner = owner
        self._connection = owner.connection
        self._inbox = Inbox()
        self._received_bytes = 0
        self._asked = False
        self._changed: asyncio.Event | None = None
        """Made for the first who waits: most requests are there before anybody asks."""
        self._waiting = 0
        self._drain_waiter: asyncio.Future[None] | None = None
        self._drop_bytes = 0
        self.unsent = _NOTHING
        self._behind = _NOTHING
        """Comes after `unsent` and leaves with it."""
        self.unsent_ends = False
        self.queued = False
        self.request_ended = False
        self.reply_begun = False
        self.reply_ended = False
        self.gone = False
        """Reset by either side, or the connection is lost."""
        self.when_lost: Callable[[], object] | None = None
        """Called then, where the handler does not wait for it."""
        self.task: asyncio.Task[None]
        """That of its handler."""
        self.handler_done = False
        self.moved_seconds = owner.now()
        """When bytes last moved, or when we began to wait for that."""

    @property
    def client_address(self) -> str:
        return self._owner.client_address

    @property
    def scheme(self) -> str:
        """The scheme of the connection, whatever the request's `:scheme` claims."""
        return self._owner.scheme

    # -- request -------------------------------------------------------------------------------------------------

    def data(self, piece: memoryview) -> None:
        """A piece of the body has arrived; its length has been charged to the windows."""
        self._received_bytes += len(piece)
        self.moved_seconds = self._owner.now()
        expected = self.head.content_length
        if expected is not None and self._received_bytes > expected:
            self._malformed()
        elif self.reply_ended:
            self._drop(len(piece))
        else:
            self._inbox.put(piece)
            if self._waiting:
                self._wake()

    def end_of_request(self) -> None:
        expected = self.head.content_length
        if expected is not None and self._received_bytes != expected:
            self._malformed()
            return
        self.request_ended = True
        if self._waiting:
            self._wake()
        if self.handler_done:
            self._owner.settle(self)

    def _malformed(self) -> None:
        """The body is not as long as content-length says (RFC 9113, 8.1.1)."""
        self._owner.reset(self, ErrorCodes.PROTOCOL_ERROR)

    def _drop(self, count: int) -> None:
        """After an early answer a bounded rest of the body is read and thrown away, so that the client, busy sending,
        gets to see the answer; then it is told to stop."""
        self._drop_bytes += count
        if self._drop_bytes > self._owner.limits.linger_bytes:
            self.stop_request()
        else:
            self._connection.consumed(self.id, count)
            self._owner.outlet.touch()

    def lasts(self) -> None:
        """Says that the stream stays open for as long as its client likes."""
        self._owner.allow_another()

    def served(self) -> None:
        """Says that the request was accepted, and that its client has the connection to itself."""
        if self._received_bytes > self._owner.limits.unasked_bytes:
            self._owner.expect_uploads()

    def stop_request(self) -> None:
        """Tells the client that the rest of its body is not wanted (RFC 9113, 8.1)."""
        if not self.request_ended and not self.gone:
            self._owner.reset(self, ErrorCodes.NO_ERROR)

    @property
    def awaiting_body(self) -> bool:
        return self._waiting > 0 and not self.request_ended

    async def read(self) -> bytes:
        """The next bytes of the body, as many as there are; b"" at its end. Raises `ClientGone`."""
        return b"".join(await self.read_pieces())

    async def read_pieces(self) -> Sequence[memoryview | bytearray]:
        """The same without a copy. Pieces are changed by nobody any more."""
        if not self._asked and not self.request_ended:
            self._ask()
        while True:
            if self.gone:
                raise ClientGone("the client cancelled the request")
            if self._inbox.size:
                count = self._inbox.size
                pieces = self._inbox.take()
                if not self.request_ended:
                    self._connection.consumed(self.id, count)
                    self._send_control()
                return pieces
            if self.request_ended:
                return ()
            await self._wait()

    def _ask(self) -> None:
        """The body is wanted: from now on the peer may send ahead, if there is more than it may anyway."""
        self._asked = True
        limits, expected = self._owner.limits, self.head.content_length
        if expected is None or expected > limits.unasked_bytes:
            self._connection.widen(self.id, limits.stream_window_bytes)
            self._send_control()

    def _send_control(self) -> None:
        """At once: the peer may wait for this window, and can send while the reader works."""
        if self._connection.has_output:
            self._owner.outlet.flush()

    @property
    def at_end(self) -> bool:
        """Nothing more will be read."""
        return self.request_ended and not self._inbox.size

    async def wait_gone(self) -> None:
        """Until the stream is over for its handler: reset, lost, or answered."""
        while not self.gone and not self.reply_ended:
            await self._wait()

    async def _wait(self) -> None:
        self.moved_seconds = self._owner.now()
        changed = self._changed = self._changed or asyncio.Event()
        changed.clear()
        self._waiting += 1
        try:
            await changed.wait()
        finally:
            self._waiting -= 1

    def _wake(self) -> None:
        if self._changed is not None:
            self._changed.set()

    # -- reply ---------------------------------------------------------------------------------------------------

    def send_continue(self) -> None:
        if not self.gone and not self.reply_begun:
            self._connection.send_informational(self.id, b"100")
            self._owner.outlet.touch()

    def send_head(self, headers: Headers, *, end: bool = False) -> None:
        """`headers` begins with `:status`; names are lower case."""
        self._check_open()
        self._connection.send_block(self.id, headers, end=end)
        self.reply_begun = True
        if end:
            self._reply_complete()
            self._owner.reply_leaves()
        else:
            self._owner.outlet.touch()

    async def write(self, data: bytes | memoryview, *, end: bool = False) -> None:
        """Takes one piece of the reply's body; waits while the one before has not left. The bytes must not change
        afterwards: they are sent from where they are."""
        if self.unsent:
            await self._drained()
        self._check_open()
        if data:
            self.unsent = memoryview(data).cast("B") if isinstance(data, memoryview) else memoryview(data)
            self.unsent_ends = end
            self.moved_seconds = self._owner.now()
            self._owner.outlet.enqueue(self)
        elif end:
            self._owner.outlet.end(self)
            self._reply_complete()

    async def write_with_head(self, head: bytes, data: bytes | memoryview) -> None:
        """The same for `data` with a few bytes before it, which do not cost a copy of all the others.

        Many bytes have left when it returns: the next ones would only wait in memory, and get cold there."""
        outlet, free = self._owner.outlet, not self.unsent and not self.reply_ended
        if len(data) < COPIED_BYTES:
            whole = head + data if data else head
            if not (free and outlet.send_at_once(self, whole)):
                await self.write(whole)
        elif not (free and outlet.send_alone(self, head, data)):
            await self._write_long(head, memoryview(data))
        self.moved_seconds = self._owner.now()
        if self.unsent and len(head) + len(data) >= COPIED_BYTES:
            await self._drained()

    async def _write_long(self, head: bytes, data: memoryview) -> None:
        if self.unsent:
            await self._drained()
        self._check_open()
        if self.takes(head, data):
            self._owner.outlet.send_long(self, head, data)
            self._owner.outlet.leave_soon()
        else:
            self._behind = data
            await self.write(head)

    def takes(self, head: bytes, data: bytes | memoryview) -> bool:
        """Whether many bytes, with a few before them, could leave now."""
        if self.unsent or self.reply_ended or len(head) >= COPIED_BYTES:  # such a head may need several frames
            return False
        return self._owner.outlet.takes(self, len(head), len(data))

    def answer(self, headers: bytes, head: bytes, data: bytes | memoryview, trailers: bytes) -> bool:
        """All that is missing of a reply in one write: `headers`, unless it has begun, `head`, `data` without a copy,
        `trailers`. Blocks are of `literals`. False: the peer has no room for it now, or others wait."""
        if self.reply_ended:
            return False
        outlet = self._owner.outlet
        if data or self.reply_begun or not outlet.send_reply(self, headers, head, trailers):
            if not self.takes(head, data):
                return False
            if not self.reply_begun:
                self._connection.send_block(self.id, headers, end=False)
            outlet.send_long(self, head, memoryview(data))
            self._connection.send_block(self.id, trailers, end=True)
        self.reply_begun = True
        self._reply_complete()
        self._owner.reply_leaves()
        return True

    async def send_trailers(self, headers: Headers) -> None:
        if self.unsent:
            await self._drained()
        self._check_open()
        self._connection.send_block(self.id, headers, end=True)
        self._reply_complete()
        self._owner.reply_leaves()

    def _check_open(self) -> None:
        if self.gone:
            raise ClientGone("the client cancelled the request")
        if self.reply_ended:
            raise RuntimeError("the reply is complete already")

    async def _drained(self) -> None:
        self._drain_waiter = self._owner.loop.create_future()
        try:
            await self._drain_waiter
        finally:
            self._drain_waiter = None

    def sent(self, count: int) -> None:
        """Called by the outlet."""
        self.moved_seconds = self._owner.now()
        if count < len(self.unsent):
            self.unsent = self.unsent[count:]
            return
        self.unsent, self._behind = self._behind, _NOTHING
        if self.unsent:
            return
        if self._drain_waiter is not None and not self._drain_waiter.done():
            self._drain_waiter.set_result(None)
        if self.unsent_ends:
            self._reply_complete()

    def _reply_complete(self) -> None:
        self.reply_ended = True
        if self._waiting:
            self._wake()
        unread = self._inbox.clear() if self._inbox.size else 0
        if not self.request_ended:
            self._drop(unread)
            if not self.gone:
                self._owner.loop.call_later(self._owner.limits.linger_seconds, self.stop_request)
        if self.handler_done:
            self._owner.settle(self)

    # -- end -----------------------------------------------------------------------------------------------------

    def lost(self) -> None:
        """Reset by either side, or the connection is gone: wakes whoever waits."""
        if self.gone:
            return
        self.gone = self.request_ended = self.reply_ended = True
        self.unsent = self._behind = _NOTHING
        self._inbox.clear()
        self._wake()
        if self._drain_waiter is not None and not self._drain_waiter.done():
            self._drain_waiter.set_result(None)
        if self.when_lost is not None:
            self.when_lost()
        self._owner.settle(self)

    def abandon(self, code: int) -> None:
        """Gives the stream up: the client is told by RST_STREAM."""
        if not self.gone:
            self._owner.reset(self, code)

    @property
    def over(self) -> bool:
        return self.handler_done and self.reply_ended and self.request_ended
