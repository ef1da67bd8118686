"""Scans a single store for missing shards on demand, without waiting for the next loss sweep.

Normal reads do not fetch parity shards, so a store that lacks one shard is searched for others. The scan uses the
transport and runs on whichever node noticed the loss, under a lease for the store. An interrupted scan resumes at the
next request, and the loss sweep covers the store in any case.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable

from dataplane.jobs.scans.pass_names import LOSSES, store_losses_name
from dataplane.jobs.scans.passes import PassProgress, PassRunner, PassState
from dataplane.tasks.periodic import log_failure
from dataplane.tasks.waiting import pause

logger = logging.getLogger("dataplane.jobs.scans.store_scans")

MIN_COOLDOWN_SECONDS = 60.0
COOLDOWN_FACTOR = 10.0
"""The pause between scans of a store, as a multiple of the last scan's duration. It bounds the time spent scanning."""
MAX_COOLDOWN_SECONDS = 3600.0
RETRY_SECONDS = 10.0
"""The wait after a failure, and while another node holds the store's lease."""
CONCURRENCY = 4

ScanStore = Callable[[int, PassProgress], Awaitable[None]]


def cooldown_seconds_left(state: PassState, now: float) -> float:
    """Return how long the next scan of a store must wait. `now` is in Unix seconds."""
    if state.began is not None or state.last is None or state.last.is_from_the_future(now):
        return 0.0
    rest_seconds = min(
        MAX_COOLDOWN_SECONDS, max(MIN_COOLDOWN_SECONDS, COOLDOWN_FACTOR * (state.last.ended - state.last.began))
    )
    return max(0.0, state.last.ended + rest_seconds - now)


class StoreScanScheduler:
    """The scheduler of on-demand store scans, one per background process. It is idle until a scan is requested."""

    def __init__(self, scan: ScanStore, passes: PassRunner, *, retry_seconds: float = RETRY_SECONDS) -> None:
        self._scan = scan
        self._passes = passes
        self._retry_seconds = retry_seconds
        self._slots = asyncio.Semaphore(CONCURRENCY)
        self._requested: dict[int, asyncio.Event] = {}
        """The stores that wait for a scan. The event is set if the scan must not wait for the rate limit."""
        self._tasks: dict[int, asyncio.Task[None]] = {}

    @property
    def scanning(self) -> set[int]:
        """The stores that are being scanned or wait for a scan, and so are known to lack shards."""
        return set(self._tasks)

    def request(self, store: int) -> None:
        """Scan the store as soon as the rate limit allows. This never blocks."""
        self._requested.setdefault(store, asyncio.Event())
        if store not in self._tasks:
            self._tasks[store] = asyncio.create_task(self._serve(store), name=store_losses_name(store))

    def request_now(self, store: int) -> None:
        """Scan the store regardless of the rate limit, because its drive may have been replaced."""
        self.request(store)
        self._requested[store].set()

    async def close(self) -> None:
        tasks = list(self._tasks.values())
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def _serve(self, store: int) -> None:
        try:
            while store in self._requested:
                urgent = self._requested[store]
                try:
                    await self._attempt(store, urgent)
                except Exception as error:
                    log_failure(logger, "Scan of a store failed", error, store=store)
                    self._requested.setdefault(store, urgent)
                    await asyncio.sleep(self._retry_seconds)
        finally:
            del self._tasks[store]

    async def _attempt(self, store: int, urgent: asyncio.Event) -> None:
        name, started = store_losses_name(store), False

        def wait_seconds(state: PassState) -> float:
            return 0.0 if urgent.is_set() else cooldown_seconds_left(state, self._passes.now())

        async def work(progress: PassProgress) -> None:
            nonlocal started
            started = True
            # Requests from now on may concern shards that this scan has passed, so they get another one.
            del self._requested[store]
            if urgent.is_set():
                progress.state.phase, progress.state.place, progress.state.counts = "", "", {}
            await self._scan(store, progress)

        if not urgent.is_set() and await self._is_being_swept(store):
            if not urgent.is_set():
                del self._requested[store]
            return
        async with self._slots:
            state = await self._passes.run(name, work, due=lambda state: not wait_seconds(state))
        if started:
            return
        if seconds := wait_seconds(state):
            await pause(urgent, seconds)
        else:
            await asyncio.sleep(self._retry_seconds)

    async def _is_being_swept(self, store: int) -> bool:
        """Return whether a running loss sweep has found shards missing on the store, and will therefore repeat soon."""
        sweep = await self._passes.state(LOSSES)
        return sweep.began is not None and f"{store}/missing" in sweep.counts
