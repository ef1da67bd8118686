"""Updates digests while a body is streamed, with slow algorithms in threads and fast ones inline.

Each digest receives every byte once, in order. Digests marked `parallel` (MD5, SHA) run in a bounded thread pool if the
piece is large enough to justify the handoff. At most one piece per digest is in progress, so a body cannot outrun its
digests.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from concurrent.futures import Executor

from blake3 import blake3

from dataplane.ports import Digest

PARALLEL_PIECE_BYTES = 256 << 10
"""The minimum piece size for hashing in a thread. Its MD5 takes 0.3 ms, and the handoff about 0.05 ms."""


class ContentHash:
    """A BLAKE3 hash with the `dataplane.ports.Digest` interface."""

    parallel = True

    def __init__(self) -> None:
        self._hash = blake3()

    def update(self, data: bytes, /) -> None:
        self._hash.update(data)

    def digest(self) -> bytes:
        return self._hash.digest()


class DigestFeed:
    """Feeds one body to its digests. It must be used by a single task."""

    def __init__(self, digests: Sequence[Digest], pool: Executor) -> None:
        slow = [digest for digest in digests if digest.parallel]
        self._inline = [digest for digest in digests if not digest.parallel]
        # The first digest, MD5, is as slow as all others together, so it gets its own thread.
        self._lanes = [lane for lane in (slow[:1], slow[1:]) if lane]
        self._pool = pool
        self._running: list[asyncio.Future[None]] = []

    async def feed(self, data: bytes) -> None:
        """Wait until the previous piece has been hashed, then start hashing `data`."""
        await self.drain()
        if len(data) >= PARALLEL_PIECE_BYTES:
            loop = asyncio.get_running_loop()
            self._running = [loop.run_in_executor(self._pool, _update, lane, data) for lane in self._lanes]
        else:
            for lane in self._lanes:
                _update(lane, data)
        _update(self._inline, data)

    async def drain(self) -> None:
        """Wait until every digest has processed all data fed so far."""
        while self._running:
            await self._running[-1]
            self._running.pop()


def _update(digests: Sequence[Digest], data: bytes) -> None:
    for digest in digests:
        digest.update(data)
