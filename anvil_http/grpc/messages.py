"""Reads the request messages of a gRPC call from its HTTP/2 stream as they arrive."""

from __future__ import annotations

from anvil_http.http2 import grpc_wire
from anvil_http.http2.streams import Http2Stream
from anvil_http.limits import ListenerLimits


class PartialMessageBudget:
    """Limits the total memory that partly received messages use across all calls."""

    def __init__(self, limit_bytes: int) -> None:
        self._limit_bytes = limit_bytes
        self._held_bytes = 0

    @property
    def is_scarce(self) -> bool:
        """Whether uploads should pass on their data without waiting for the end of each message."""
        return self._held_bytes > self._limit_bytes // 4

    def change(self, count: int) -> None:
        self._held_bytes += count
        if count > 0 and self._held_bytes > self._limit_bytes:
            raise grpc_wire.GrpcStatusError(
                grpc_wire.RESOURCE_EXHAUSTED, "too many large messages at once; try again later"
            )


class RequestMessages:
    """A reader for the request messages of one call.

    It must be closed to release a partial message's share of the memory limit.
    """

    __slots__ = ("_held_bytes", "_in_pieces", "_limit_bytes", "_partial", "_reader", "_ready", "_stream")

    def __init__(
        self, stream: Http2Stream, limits: ListenerLimits, partial: PartialMessageBudget, *, in_pieces: bool = False
    ) -> None:
        """Create a reader. If `in_pieces` is set, a large message may be returned as a tuple of buffers."""
        self._in_pieces = in_pieces
        self._stream = stream
        self._partial = partial
        self._limit_bytes = limits.grpc_message_bytes
        self._reader: grpc_wire.MessageReader | None = None
        """The message parser. It is created lazily, because most bodies are one message in one buffer."""
        self._ready: list[grpc_wire.Message] = []
        """The complete messages that have not been returned yet, in reverse order."""
        self._held_bytes = 0

    async def next(self) -> grpc_wire.Message | None:
        """Return the next message, or None at the end of the request. May raise `GrpcStatusError` or `ClientGone`."""
        while not self._ready:
            pieces = await self._stream.read_pieces()
            reader = self._reader
            if not pieces:
                if reader is not None:
                    reader.finish()
                return None
            if reader is None:
                if (
                    len(pieces) == 1
                    and (only := grpc_wire.parse_single_message(pieces[0], self._limit_bytes)) is not None
                ):
                    return only
                declared = grpc_wire.declares_compression(self._stream.head.headers)
                reader = self._reader = grpc_wire.MessageReader(self._limit_bytes, compression_declared=declared)
            for piece in pieces:
                self._ready += reader.feed(piece)
            del pieces, piece
            if self._in_pieces and self._partial.is_scarce:
                self._ready += reader.take_partial_body()
            self._ready.reverse()
            if reader.held_bytes != self._held_bytes:
                change, self._held_bytes = reader.held_bytes - self._held_bytes, reader.held_bytes
                self._partial.change(change)
        message = self._ready.pop()
        return message if self._in_pieces else grpc_wire.join_message(message)

    def unread(self, message: grpc_wire.Message) -> None:
        """Have `next` return a message again."""
        self._ready.append(message)

    async def single(self) -> grpc_wire.Message:
        """Return the request of a method that takes exactly one message, once the client has ended its stream."""
        message = await self.next()
        if message is None:
            raise grpc_wire.GrpcStatusError(grpc_wire.UNIMPLEMENTED, "this method takes one message, but none was sent")
        if self._stream.at_end and not self._ready and not self._held_bytes:
            return message
        # The client decides how long this takes, so the message counts against the shared memory limit meanwhile.
        size = sum(map(len, message)) if isinstance(message, tuple) else len(message)
        try:
            self._partial.change(size)
            if await self.next() is not None:
                raise grpc_wire.GrpcStatusError(
                    grpc_wire.UNIMPLEMENTED, "this method takes one message, but more were sent"
                )
        finally:
            self._partial.change(-size)
        return message

    def close(self) -> None:
        if self._held_bytes:
            self._partial.change(-self._held_bytes)
            self._held_bytes = 0
