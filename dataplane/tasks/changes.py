"""Detects commits to the databases, so that jobs that depend only on them can pause while nothing changes.

A PostgreSQL snapshot identifies the transactions that it sees, so two equal snapshots show the same rows. This holds
for any writer of any release, and also behind a pooler, where LISTEN does not work.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable

from dataplane.runtime.clock import seconds_to_next_multiple
from dataplane.tasks.waiting import pause

logger = logging.getLogger("dataplane.tasks.changes")

POLL_SECONDS = 1.0

SNAPSHOT = "SELECT concat(pg_current_snapshot(), ' ', pg_postmaster_start_time())"
"""The query for a fingerprint of all databases on a server.

It includes the server's start time, because a promoted standby may reuse transaction ids.
"""


class CommitWatcher:
    """Tracks whether the databases have changed. Without a current snapshot, it assumes that they always have."""

    def __init__(self) -> None:
        self._snapshot: str | None = None
        self._count = 0
        self._changed = asyncio.Event()

    @property
    def count(self) -> int:
        """The change counter to pass to `after`. Read it before reading the databases."""
        return self._count

    def show(self, snapshot: str | None) -> None:
        """Record the latest snapshot and wake waiters if it differs. None means that the databases are unavailable."""
        if snapshot is None or snapshot != self._snapshot:
            self._count += 1
            self._changed.set()
            self._changed = asyncio.Event()
        self._snapshot = snapshot

    async def after(self, count: int) -> None:
        """Wait until the databases may have changed since `count` was read."""
        while self._snapshot is not None and self._count == count:
            await self._changed.wait()

    async def watch(self, look: Callable[[], Awaitable[str]], stop: asyncio.Event) -> None:
        """Poll `look` for the current snapshot once a second, until `stop` is set."""
        while not stop.is_set():
            try:
                self.show(await look())
            except Exception as error:
                if self._snapshot is not None:
                    logger.warning("Cannot read whether the databases have changed", extra={"reason": repr(error)})
                self.show(None)
            await pause(stop, seconds_to_next_multiple(POLL_SECONDS))
