"""Turns new journal events into tasks, for the buckets that have a matching configuration.

The tasks are created in the same transaction that advances the journal cursor, so each event is handled exactly once.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence

from dataplane.metadata.journal.event_rows import EventRows
from dataplane.metadata.tasks.kinds import JournalEvent
from dataplane.metadata.tasks.task_enqueue import NewTask
from dataplane.runtime.clock import SYSTEM_CLOCK, Clock
from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.registry import IDLE_INTERVAL_SECONDS, PeriodicJob

INTERVAL_SECONDS = 1.0
IDLE_SECONDS = 60.0
"""The interval for advancing the cursor while no bucket has a configuration. Nothing else is written then."""


class JournalTaskProducer:
    def __init__(
        self,
        name: str,
        rows: EventRows,
        bucket_ids: Callable[[], Awaitable[Sequence[int]]],
        tasks: Callable[[Sequence[JournalEvent]], Awaitable[Sequence[NewTask]]],
        *,
        clock: Clock = SYSTEM_CLOCK,
    ) -> None:
        """Create a journal reader.

        `bucket_ids` returns the configured buckets and must not use a cache. `tasks` converts a batch of their events
        to tasks.
        """
        self._name = name
        self._rows = rows
        self._bucket_ids = bucket_ids
        self._tasks = tasks
        self._clock = clock
        self._idle_until = 0.0

    def periodic_job(
        self, keeper: LeaseManager, work: Callable[[HeldLease], Awaitable[None]] | None = None
    ) -> PeriodicJob:
        """Return the job that calls `run` under the reader's lease, or `work` if that does more than calling `run`."""
        leased = keeper.periodic(self._name, work or self.run, INTERVAL_SECONDS)

        async def run() -> None:
            if not await self._rows.is_due():
                return
            now = self._clock.monotonic()
            if now >= self._idle_until or await self._bucket_ids():
                await leased.run()
                self._idle_until = now + IDLE_SECONDS

        return PeriodicJob(self._name, run, INTERVAL_SECONDS, IDLE_INTERVAL_SECONDS)

    async def run(self, lease: HeldLease) -> None:
        """Process all events recorded before this call."""
        stretch = await self._rows.stretch()
        # Read this after the journal, so that every configuration stored before an event was committed is seen.
        bucket_ids = await self._bucket_ids()
        if not bucket_ids:
            await self._rows.move(lease, stretch)
            return
        while not stretch.empty:
            page = await self._rows.first_page(stretch)
            events = await self._rows.events(page, bucket_ids)
            if not await self._rows.move(lease, page, await self._tasks(events) if events else ()):
                return  # The next run continues from the current cursor.
            stretch = stretch._replace(after=page.last)
