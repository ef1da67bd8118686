"""Collects the pieces of concurrent uploads, so that one call in a thread hashes a piece of each.

An upload may run a few pieces ahead of its hash, which gives the others time to supply theirs. No upload ever waits for
another client: a round starts as soon as one of them needs it.
"""

from __future__ import annotations

import asyncio
from collections import deque
from concurrent.futures import Executor
from dataclasses import dataclass, field
from functools import partial
from itertools import islice

from dataplane.hashing.lanes import LANES, LaneHash

MAX_BACKLOG_PIECES = 5
"""The maximum number of unhashed pieces of one upload."""


@dataclass(eq=False, slots=True)
class _Backlog:
    """The unhashed pieces of one upload."""

    hash: LaneHash
    pieces: deque[bytes] = field(default_factory=deque)
    progress: asyncio.Event = field(default_factory=asyncio.Event)
    awaited: bool = False
    error: BaseException | None = None

    @property
    def urgent(self) -> bool:
        return self.awaited or len(self.pieces) >= MAX_BACKLOG_PIECES


class LaneScheduler:
    """Schedules the hashes of one algorithm on one event loop, with one round running at a time."""

    def __init__(self, pool: Executor, max_bytes: int) -> None:
        """`max_bytes` is the total size of all unhashed pieces from which each upload may have only one."""
        self._pool = pool
        self._max_bytes = max_bytes
        self._backlogs: dict[LaneHash, _Backlog] = {}
        self._ready: dict[_Backlog, None] = {}
        """The backlogs that have pieces, starting with the one that has waited longest."""
        self._total_bytes = 0
        self._running = False

    async def add(self, lane_hash: LaneHash, piece: bytes) -> None:
        """Queue a piece, after waiting for room if necessary. Call `remove` when the upload has ended."""
        backlog = self._backlogs.get(lane_hash) or self._backlogs.setdefault(lane_hash, _Backlog(lane_hash))
        while len(backlog.pieces) >= (MAX_BACKLOG_PIECES if self._total_bytes < self._max_bytes else 1):
            await self._wait_for_round(backlog)
        backlog.pieces.append(piece)
        self._ready[backlog] = None
        self._total_bytes += len(piece)
        self._start_if_due()

    async def drain(self, lane_hash: LaneHash) -> None:
        """Wait until all queued pieces of a hash are processed. Raises the error of any round that failed."""
        backlog = self._backlogs.get(lane_hash)
        if backlog is None:
            return
        while backlog.pieces:
            await self._wait_for_round(backlog)
        if backlog.error is not None:
            raise backlog.error

    def remove(self, lane_hash: LaneHash) -> None:
        """Forget a hash and drop its unprocessed pieces."""
        if (backlog := self._backlogs.pop(lane_hash, None)) is not None:
            self._ready.pop(backlog, None)
            self._total_bytes -= sum(map(len, backlog.pieces))
            self._start_if_due()

    async def _wait_for_round(self, backlog: _Backlog) -> None:
        backlog.progress.clear()
        backlog.awaited = True
        self._start_if_due()
        await backlog.progress.wait()

    def _start_if_due(self) -> None:
        if self._running or not self._ready:
            return
        full = len(self._ready) >= min(LANES, len(self._backlogs)) or self._total_bytes >= self._max_bytes
        if not full and not any(backlog.urgent for backlog in self._ready):
            return
        length = len(next(iter(self._ready)).pieces[0])
        chosen = list(islice((backlog for backlog in self._ready if len(backlog.pieces[0]) == length), LANES))
        inputs = {backlog.hash: backlog.pieces[0] for backlog in chosen}
        job = asyncio.get_running_loop().run_in_executor(self._pool, LaneHash.update_together, inputs)
        job.add_done_callback(partial(self._finish_round, chosen))
        self._running = True

    def _finish_round(self, chosen: list[_Backlog], job: asyncio.Future[None]) -> None:
        self._running = False
        error = job.exception()
        for backlog in chosen:
            if backlog not in self._ready:
                continue  # The upload was aborted during the round.
            backlog.error = backlog.error or error
            self._total_bytes -= len(backlog.pieces.popleft())
            del self._ready[backlog]
            if backlog.pieces:
                self._ready[backlog] = None
            backlog.awaited = False
            backlog.progress.set()
        self._start_if_due()
