"""Broadcasts cache invalidations to the workers of all nodes by gossip.

Database notifications are authoritative. The broadcast helps workers that cannot receive them and would otherwise use
stale entries for up to a second. Delivery is therefore best effort, and excess notices are dropped.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from pathlib import Path

from anvil_durability.storage_layout import StorageLayout
from anvil_site.node.processes.running_node import read_running_node

MAX_NOTICE_BYTES = 256
MAX_PENDING = 256
"""The maximum number of queued notices.

Sending them takes about two seconds, by which time the database has delivered the changes anyway.
"""
PAUSE_SECONDS = 0.1
"""The minimum interval between a node's broadcasts, so that invalidations cannot crowd out membership updates."""

InvalidationSender = Callable[[str], None]


def _path(socket_dir: str) -> Path:
    return Path(socket_dir) / "changes"


def invalidation_sender(layout: StorageLayout) -> InvalidationSender:
    """Return a function that sends a notice to the local steward, if it is running.

    Any thread or process may call it.
    """

    def send(notice: str) -> None:
        with contextlib.suppress(OSError, ValueError), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as steward:
            steward.setblocking(False)
            steward.sendto(notice.encode(), str(_path(read_running_node(layout).socket_dir)))

    return send


class InvalidationBroadcast:
    """The steward's relay, which batches invalidations from local processes for its workers and all other nodes."""

    def __init__(self, socket_dir: str, broadcast: Callable[[bytes], None], limit_bytes: int) -> None:
        """Create the relay.

        `broadcast` receives payloads for `unpack_notices` of at most `limit_bytes`, which must exceed
        `MAX_NOTICE_BYTES`.
        """
        self._path = _path(socket_dir)
        self._broadcast = broadcast
        self._limit_bytes = limit_bytes
        self._waiting: dict[bytes, None] = {}
        self._pause: asyncio.TimerHandle | None = None

    @asynccontextmanager
    async def listening(self) -> AsyncIterator[None]:
        loop = asyncio.get_running_loop()
        self._path.unlink(missing_ok=True)  # A killed steward leaves its socket behind.
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as listening:
            listening.setblocking(False)
            listening.bind(str(self._path))
            loop.add_reader(listening, self._receive, listening)
            try:
                yield
            finally:
                loop.remove_reader(listening)
                if self._pause is not None:
                    self._pause.cancel()

    def _receive(self, listening: socket.socket) -> None:
        with contextlib.suppress(BlockingIOError):
            for _ in range(MAX_PENDING):
                notice = listening.recv(MAX_NOTICE_BYTES + 1)
                if len(notice) <= MAX_NOTICE_BYTES and b"\n" not in notice and len(self._waiting) < MAX_PENDING:
                    self._waiting[notice] = None
        if self._pause is None:
            self._send()

    def _send(self) -> None:
        self._pause = None
        if self._waiting:
            self._broadcast(self._take_batch())
            self._pause = asyncio.get_running_loop().call_later(PAUSE_SECONDS, self._send)

    def _take_batch(self) -> bytes:
        batch = b""
        for notice in list(self._waiting):
            if len(batch) + len(notice) >= self._limit_bytes:
                break
            batch += notice + b"\n"
            del self._waiting[notice]
        return batch


def unpack_notices(payload: bytes) -> Sequence[str]:
    """Split a broadcast payload into notices. A newer version may send notices in an unknown format."""
    return payload.decode(errors="replace").splitlines()
