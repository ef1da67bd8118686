"""Reports the open transaction that holds back change readers, in the log and in a metric of its age.

Readers cannot pass the oldest transaction that is still writing to their database. Any transaction that stays open,
including an operator's, stalls all of them.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, NamedTuple

from prometheus_client import Gauge

from dataplane.runtime.clock import SYSTEM_CLOCK, Clock
from dataplane.telemetry import metrics

logger = logging.getLogger("dataplane.metadata.journal.open_transactions")

LONG_SECONDS = 10.0
"""The age from which a transaction is logged. The node's own transactions are shorter on a healthy database."""


class ChangeReaders(NamedTuple):
    """The log text and the gauge for reporting that an open transaction blocks a database's change log readers."""

    database: str
    waiting: str
    held_seconds: Gauge


JOURNAL_READERS = ChangeReaders("regional", "notifications, usage and watches", metrics.JOURNAL_HELD_SECONDS)
RELATION_READERS = ChangeReaders("global", "watches of relationships", metrics.RELATION_CHANGES_HELD_SECONDS)


class OpenTransactionMonitor:
    def __init__(
        self,
        find: Callable[[], Awaitable[Sequence[Any]]],
        readers: ChangeReaders = JOURNAL_READERS,
        *,
        long_seconds: float = LONG_SECONDS,
        clock: Clock = SYSTEM_CLOCK,
    ) -> None:
        """Create a monitor. `find` runs the `horizon.HOLDER` query and returns its rows."""
        self._find = find
        self._readers = readers
        self._long_seconds = long_seconds
        self._clock = clock
        self._oldest = ""
        self._seen_at = 0.0
        self._reported = ""

    async def look(self) -> None:
        found, readers = await self._find(), self._readers
        if not found:
            readers.held_seconds.set(0)
            return
        [(pid, xid, seconds, user, application, address, state)] = found
        now = self._clock.monotonic()
        if xid != self._oldest:
            self._oldest, self._seen_at = xid, now
        if seconds is None:  # The start time of another user's transaction is hidden.
            seconds = now - self._seen_at
        readers.held_seconds.set(seconds)
        if seconds < self._long_seconds or xid == self._reported:
            return
        self._reported = xid
        logger.warning(
            "An open transaction in the %s database holds back %s: end it, or its session with pg_terminate_backend",
            readers.database,
            readers.waiting,
            extra={
                "session_pid": pid,  # Log lines already use `pid` for this process.
                "seconds": round(seconds),
                "user": user,
                "application": application or "",
                "client": address or "local",
                "state": state or "",
            },
        )
