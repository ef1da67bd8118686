"""Streams an object at its client's pace, and holds almost no memory while the client is not reading.

A connection keeps the whole buffer of any piece that it cannot send at once. A download therefore passes on only as
much as the connection has room for, and then small copies until it has to wait. If the wait lasts, the download is
suspended: it drops its buffers and its reservation, and later reads on from the same position.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable
from typing import Final

from dataplane.contracts.connection import FlowControl
from dataplane.contracts.objects import ObjectVersion
from dataplane.erasure.stripes import CHUNK_BYTES
from dataplane.objects.get import OnMove
from dataplane.objects.long_reads import LongReadTracker
from dataplane.runtime.transfer_memory import TransferMemory

COPY_BYTES: Final = 32 << 10
"""The size of the copies that are passed to a connection without room."""
MAX_PIECE_BYTES: Final = 1 << 20
MAX_SOCKET_BYTES: Final = 512 << 10
"""The most unsent data in a limited socket. Data in transit does not count, so distant clients stay fast."""
CROWD: Final = 4
"""The number of suspended transfers from which other clients are no longer assumed to be fast."""
WINDOW_GROWTH: Final = 4
FAST_WINDOW_BYTES: Final = 16 << 20
"""The window at which a client has proved to be fast."""
KEPT_SHARE: Final = 2048
"""If reading again is expensive, a suspended download keeps 1/`KEPT_SHARE` of the budget in unsent data."""
MAX_KEEPING: Final = 128
"""The number of suspended transfers above which a download decompresses again instead of keeping data."""
PINNED_PIECES: Final = 2
"""A connection has let go of a piece when it has accepted both that piece and the next."""

_EMPTY: Final = memoryview(b"")


class Download:
    """An async iterator over the bytes [start, stop) of a version. Close it with `aclose`.

    The consumer must send each piece, and drop it, before it asks for the next.

        start() --> READING --returns a piece--> WAITING --the client is slow, or--> SUSPENDED
                     ^   ^                          |       others need memory           |
                     |   +--------next piece--------+                                    |
                     +-----------------next piece, once memory is free-------------------+

    - READING (`_read`) holds the reservation, and calls `GetService.read` for one window of the range at a time. Each
      window is `WINDOW_GROWTH` times the last. After its turn, a download queues for the memory again.
    - WAITING keeps the read open while the consumer sends the piece. `TransferMemory` decides when to suspend.
    - SUSPENDED (`_suspend`) has closed the read, and the next window starts small. It has released the reservation,
      unless it is pinned, which means that the connection may still hold a large piece.

    `aclose` ends any state. Until then, `long_reads` protects the shards from deletion.
    """

    def __init__(
        self,
        read: Callable[[ObjectVersion, int, int, OnMove], AsyncGenerator[bytes | memoryview]],
        long_reads: LongReadTracker,
        version: ObjectVersion,
        wanted: range,
        *,
        memory: TransferMemory,
        flow: FlowControl | None,
    ) -> None:
        self._read_range = read
        self._long_reads = long_reads
        self._version = version
        self._position, self._stop = wanted.start, wanted.stop
        self._memory = memory
        self._flow = flow
        self.rate_allowance: Callable[[], int] | None = None
        """Returns the bytes that a bandwidth limit lets through without a long wait."""
        blob = version.packed.pack if version.packed else version.blob
        self._is_remote = blob.is_remote if blob else any(part.blob.is_remote for part in version.parts)
        self._pieces: AsyncGenerator[bytes | memoryview] | None = None
        self._unsent = _EMPTY
        self._window_end = wanted.start
        self._pinned_for = 0
        """The number of pieces until the connection can no longer be holding a large one."""
        self._has_sent_view = self._is_limited = False
        self._window_bytes = len(wanted) if self._may_pin() else MAX_PIECE_BYTES
        """The length of the next read, which bounds what suspending wastes. With 0, the connection's room decides."""
        self._protection: object | None = long_reads.begin(version)

    async def start(self) -> None:
        """Read the first piece, so that an unreadable object fails before its response begins."""
        try:
            await self._read()
        except BaseException:
            await self.aclose()
            raise

    def __aiter__(self) -> Download:
        return self

    async def __anext__(self) -> bytes | memoryview:
        await self._memory.end_wait()
        if self._position == self._stop:
            raise StopAsyncIteration
        self._has_sent_view = False
        if self._pinned_for:
            self._pin(self._pinned_for - 1)
        if not self._unsent:
            await self._read()
        count = self._next_length()
        piece, self._unsent = self._unsent[:count], self._unsent[count:] or _EMPTY
        self._position += len(piece)
        self._has_sent_view = len(piece) > 2 * COPY_BYTES
        if self._position < self._stop or not self._has_sent_view:  # A large last piece fits into the socket.
            self._memory.begin_wait(self._suspend, has_cost=self._is_remote)
        return piece if self._has_sent_view else bytes(piece)

    async def aclose(self) -> None:
        try:
            await self._memory.end_wait()
            await self._close_read()
        finally:
            self._unsent = _EMPTY
            self._pin(0)
            if self._protection is not None:
                self._long_reads.end(self._protection)
                self._protection = None
            if self._is_limited and self._flow is not None:
                self._is_limited = False
                self._flow.limit_send_buffer(0)

    def _next_length(self) -> int:
        count, budget = min(len(self._unsent), MAX_PIECE_BYTES), self._memory.budget
        if self.rate_allowance is not None:
            count = min(count, max(self.rate_allowance(), COPY_BYTES))
        if self._flow is None or count <= COPY_BYTES:
            return count
        is_last = self._position + count == self._stop
        if is_last and count <= self._flow.send_room():
            return count
        if self._may_pin():
            self._pin(PINNED_PIECES)
            # Nothing waits for the last piece, so it must not leave a large buffer behind that nobody accounts for.
            return count - 1 if is_last else count
        if not self._is_limited:
            self._is_limited = True
            share_bytes = budget.total_bytes // (budget.suspended + 1)
            self._flow.limit_send_buffer(min(max(share_bytes, COPY_BYTES), MAX_SOCKET_BYTES))
        if budget.pinned_bytes > 2 * budget.idle_bytes:
            return COPY_BYTES  # Sockets take less than they report, as they do when the kernel is short of memory.
        return min(count, max(self._flow.send_room(), COPY_BYTES))

    def _may_pin(self) -> bool:
        """Return whether whole pieces may be passed on regardless of the room, which is fastest for a fast client."""
        budget = self._memory.budget
        if self._memory.has_slow_client or budget.suspended >= CROWD:
            return False
        return self._pinned_for > 0 or budget.pinned_bytes < budget.idle_bytes

    def _pin(self, pieces: int) -> None:
        self._memory.budget.pinned_bytes += self._memory.size * (bool(pieces) - bool(self._pinned_for))
        self._pinned_for = pieces

    async def _read(self) -> None:
        if self._memory.is_turn_over:
            await self._close_read()
            self._memory.release()
        await self._memory.resume()
        while not self._unsent:
            if self._pieces is None:
                self._window_end = self._next_window_end()
                self._pieces = self._read_range(self._version, self._position, self._window_end, self._follow)
            if (piece := await anext(self._pieces, None)) is None:
                self._pieces = None
            else:
                self._unsent = memoryview(piece)
        if self._version.compressed_size is not None and self._position + len(self._unsent) == self._window_end:
            await self._close_read()  # The finished read still holds a stored segment and a block.

    def _follow(self, moved: ObjectVersion) -> None:
        """Read from the data's new location from now on, and protect that location from deletion."""
        self._long_reads.end(self._protection)
        self._version, self._protection = moved, self._long_reads.begin(moved)

    def _next_window_end(self) -> int:
        length = self._window_bytes
        if not length:
            length = 2 * COPY_BYTES + (min(self._flow.send_room(), MAX_PIECE_BYTES) if self._flow else 0)
        self._window_bytes = min(length * WINDOW_GROWTH, self._stop)
        if length >= FAST_WINDOW_BYTES:
            self._memory.has_slow_client = False
        if self._is_remote or self._version.packed is not None:
            return self._stop
        is_short = length < MAX_PIECE_BYTES and self._version.compressed_size is None
        end = self._position + length
        return min(end + -end % (CHUNK_BYTES if is_short else MAX_PIECE_BYTES), self._stop)

    async def _suspend(self) -> None:
        is_compressed = self._version.compressed_size is not None
        is_expensive = self._is_remote or (is_compressed and self._memory.budget.suspended <= MAX_KEEPING)
        kept_bytes = self._memory.budget.total_bytes // KEPT_SHARE if is_expensive else 0
        self._unsent, self._window_bytes = memoryview(bytes(self._unsent[:kept_bytes])), 0
        await self._close_read()
        if self._memory.is_held and (self._has_sent_view or self._pinned_for):
            self._pin(self._pinned_for or 1)
        else:
            self._memory.release()

    async def _close_read(self) -> None:
        pieces, self._pieces = self._pieces, None
        if pieces is not None:
            await pieces.aclose()
