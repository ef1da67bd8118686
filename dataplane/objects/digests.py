"""Updates digests while a body is streamed, with slow algorithms in threads and fast ones inline.

Each digest receives every byte once, in order. Digests marked `parallel` (MD5, SHA) run in a bounded thread pool if the
piece is large enough to justify the handoff. At most one piece per digest is in progress, so a body cannot outrun its
digests. Large uploads instead share their MD5 and SHA-256 work through `dataplane.hashing`, which has its own bound.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from concurrent.futures import Executor

from blake3 import blake3

from dataplane.checksums import HashDigest
from dataplane.hashing.lanes import LaneHash, new_lane_hash
from dataplane.hashing.scheduler import LaneScheduler
from dataplane.ports import Digest
from dataplane.runtime.bulk import BULK_BYTES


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

    def __init__(
        self, digests: Sequence[Digest], pool: Executor, schedulers: Mapping[str, LaneScheduler] | None = None
    ) -> None:
        """Create a feed. With `schedulers` (by algorithm), the digests must be empty and `close` must be called."""
        self._shared: dict[LaneHash, LaneScheduler] = {}
        slow: list[Digest] = []
        for digest in digests:
            if schedulers and isinstance(digest, HashDigest) and (lane_hash := new_lane_hash(digest.name)):
                digest.continue_with(lane_hash)
                self._shared[lane_hash] = schedulers[digest.name]
            elif digest.parallel:
                slow.append(digest)
        self._inline = [digest for digest in digests if not digest.parallel]
        # The first digest, usually MD5, is as slow as all others together, so it gets its own thread.
        self._groups = [group for group in (slow[:1], slow[1:]) if group]
        if self._groups:  # The fast digests need no handoff of their own here.
            self._groups[-1] += self._inline
            self._inline = []
        self._pool = pool
        self._running: list[asyncio.Future[None]] = []

    async def feed(self, data: bytes) -> None:
        """Wait until the digests can accept another piece, then start hashing `data`."""
        _update(self._inline, data)
        await self._wait_for_threads()
        if len(data) >= BULK_BYTES:
            loop = asyncio.get_running_loop()
            self._running = [loop.run_in_executor(self._pool, _update, group, data) for group in self._groups]
        else:
            for group in self._groups:
                _update(group, data)
        for lane_hash, scheduler in self._shared.items():
            await scheduler.add(lane_hash, data)

    async def drain(self) -> None:
        """Wait until every digest has processed all data fed so far."""
        for lane_hash, scheduler in self._shared.items():
            await scheduler.drain(lane_hash)
        await self._wait_for_threads()

    def close(self) -> None:
        """Leave the schedulers. The digests are valid only if `drain` has returned."""
        for lane_hash, scheduler in self._shared.items():
            scheduler.remove(lane_hash)

    async def _wait_for_threads(self) -> None:
        while self._running:
            await self._running[-1]
            self._running.pop()


def _update(digests: Sequence[Digest], data: bytes) -> None:
    for digest in digests:
        digest.update(data)
