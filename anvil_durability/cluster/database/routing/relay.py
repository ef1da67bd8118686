"""Copies data between two connections, and holds it back while it may not pass."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from typing import NamedTuple, cast

Stream = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class Barrier(NamedTuple):
    is_open: Callable[[], bool]
    """Returns whether data may pass at once."""
    confirm: Callable[[], Awaitable[bool]]
    """Decides whether the data that arrived before the call may pass. If not, the connections end."""


class _RelayEnd(asyncio.Protocol):
    other: _RelayEnd

    def __init__(self, stream: Stream, barrier: Barrier | None, closed: asyncio.Event) -> None:
        self.transport = cast("asyncio.Transport", stream[1].transport)
        self.is_full = False
        self._barrier = barrier
        self._closed = closed
        self._held: list[bytes] = []
        self._releasing: asyncio.Task[None] | None = None

    def data_received(self, data: bytes) -> None:
        target = self.other.transport
        if target.is_closing():
            return
        if self._barrier is None or (self._releasing is None and self._barrier.is_open()):
            target.write(data)
            return
        self._held.append(data)
        if self._releasing is None:
            self._releasing = asyncio.create_task(self._release(self._barrier))
            self.update_reading()

    async def _release(self, barrier: Barrier) -> None:
        target = self.other.transport
        while self._held:
            held, self._held = self._held, []
            if not await barrier.confirm() or target.is_closing():
                for transport in (self.transport, target):
                    if not transport.is_closing():
                        transport.abort()
                return
            target.writelines(held)
        self._releasing = None
        self.update_reading()

    def update_reading(self) -> None:
        if self.transport.is_closing():
            return
        if self._releasing is not None or self.other.is_full:
            self.transport.pause_reading()
        else:
            self.transport.resume_reading()

    def pause_writing(self) -> None:
        self.is_full = True
        self.other.update_reading()

    def resume_writing(self) -> None:
        self.is_full = False
        self.other.update_reading()

    def connection_lost(self, exc: Exception | None) -> None:
        self._closed.set()


async def relay(
    client: Stream, server: Stream, requests: Barrier | None = None, responses: Barrier | None = None
) -> None:
    """Copy data between two streams in both directions, and close both when either one closes.

    A direction with a barrier holds its data until the barrier confirms it, and aborts both streams if it does not.
    The streams' readers must have no buffered data, because it would not be copied.
    """
    closed = asyncio.Event()
    with contextlib.closing(client[1]), contextlib.closing(server[1]):
        if any(reader.at_eof() or writer.is_closing() for reader, writer in (client, server)):
            return
        near, far = _RelayEnd(client, requests, closed), _RelayEnd(server, responses, closed)
        near.other, far.other = far, near
        for end in (near, far):
            end.transport.set_protocol(end)
        await closed.wait()
