"""Runs passes: long scans that resume from a checkpoint after an interruption or crash.

A pass runs under a lease whose row stores its `PassState`: the checkpoint, the counters and the result of the previous
run. Every write is fenced by the lease token, so a former holder cannot move the checkpoint back. Results are made
durable before the checkpoint that covers them.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import asdict, dataclass, field
from typing import Any, Protocol

from dataplane.runtime.clock import SYSTEM_CLOCK, Clock
from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.leased import LeaseLostError, LeaseManager
from dataplane.tasks.leased import LeaseRows as LeaseTable
from dataplane.tasks.registry import LONG_IDLE_INTERVAL_SECONDS, PeriodicJob

logger = logging.getLogger("dataplane.jobs.scans.passes")

POLL_SECONDS = 10.0
"""The interval between checks for a due or requested pass."""

SAVE_SECONDS = 2.0
"""The interval between checkpoints, which bounds the work lost in a crash."""

REQUEST_SECONDS = 10.0
"""The maximum time for which a pass's lease is held in order to record a request."""

CLOCK_TOLERANCE_SECONDS = 120.0
"""A pass that is dated further ahead than this cannot come from another node's clock, which its peers would refuse."""


class PassRows(LeaseTable, Protocol):
    """The storage for leases and pass state, implemented by `dataplane.metadata.tasks.lease_rows`."""

    async def save_cursor(self, name: str, holder: str, token: int, cursor: Any) -> bool:
        """Save a pass's state. Return False, without saving, if the lease is no longer held."""
        ...

    async def read_cursor(self, name: str) -> Any:
        """Return the last saved state, or None."""
        ...


class PassInterrupted(Exception):
    """The pass cannot continue now and will resume later from its checkpoint. The message gives the reason."""


@dataclass(slots=True)
class PassResult:
    """The result of a completed pass. Times are in Unix seconds."""

    began: float
    ended: float
    counts: dict[str, int]
    again_seconds: float | None = None
    """The requested delay from the end of this pass to the next, used if that is sooner than the regular interval."""

    def is_from_the_future(self, now: float) -> bool:
        """Return whether the clock has been set back since. The next pass must not wait for it to catch up."""
        return max(self.began, self.ended) > now + CLOCK_TOLERANCE_SECONDS


@dataclass(slots=True)
class PassState:
    """The persistent state of a pass, stored in its lease row."""

    began: float | None = None
    """The start time of the current run, or None if no run is in progress."""
    phase: str = ""
    place: str = ""
    """The checkpoint. Everything up to and including it has been processed."""
    counts: dict[str, int] = field(default_factory=dict)
    options: dict[str, bool] = field(default_factory=dict)
    """The options of the current run."""
    requested: dict[str, bool] | None = None
    """The options of a requested run, or None if none is requested."""
    about: dict[str, str] = field(default_factory=dict)
    """The information about the stores that is carried from one run to the next."""
    last: PassResult | None = None

    @classmethod
    def of(cls, cursor: Any) -> PassState:
        """Build the state from the result of `read_cursor`, using defaults for missing fields."""
        if not isinstance(cursor, dict):
            return cls()
        known = {name: cursor[name] for name in cls.__slots__ if name in cursor}
        if known.get("last") is not None:
            known["last"] = PassResult(**known["last"])
        return cls(**known)

    def as_cursor(self) -> dict[str, Any]:
        return asdict(self)

    def due(self, now: float, every_seconds: float) -> bool:
        if (
            self.began is not None
            or self.requested is not None
            or self.last is None
            or self.last.is_from_the_future(now)
        ):
            return True
        again = self.last.again_seconds
        return now - self.last.began >= every_seconds or (again is not None and now - self.last.ended >= again)

    @property
    def latest_counts(self) -> Mapping[str, int]:
        """The counters of the current run, or of the last run if none is in progress."""
        if self.began is not None or self.last is None:
            return self.counts
        return self.last.counts


class PassProgress:
    """The handle through which a running pass records its counters and checkpoints."""

    def __init__(
        self, rows: PassRows, lease: HeldLease, state: PassState, settle: Callable[[], Awaitable[None]], clock: Clock
    ) -> None:
        """Create the handle. `settle` makes the scan's results so far durable, and can block to apply backpressure."""
        self.state = state
        self.settle = settle
        self._rows = rows
        self.lease = lease
        self._clock = clock
        self._saved_at = clock.monotonic()

    def count(self, what: str, number: int = 1) -> None:
        if number:
            self.state.counts[what] = self.state.counts.get(what, 0) + number

    async def reached(self, place: str) -> None:
        """Advance the checkpoint to `place`, saving it every few seconds. Raises `LeaseLostError`."""
        self.state.place = place
        if self._clock.monotonic() - self._saved_at >= SAVE_SECONDS:
            await self.save()

    async def begin_phase(self, phase: str) -> None:
        self.state.phase, self.state.place = phase, ""
        await self.save()

    async def save(self) -> None:
        """Make the scan's results durable, then save the state. Raises `LeaseLostError`."""
        await self.settle()
        saved = await self._rows.save_cursor(
            self.lease.name, self.lease.holder, self.lease.token, self.state.as_cursor()
        )
        if not saved:
            raise LeaseLostError(f"the lease {self.lease.name!r} is over; its place was not saved")
        self._saved_at = self._clock.monotonic()

    async def end(self, *, again_seconds: float | None) -> None:
        began = self.state.began
        assert began is not None
        self.state.last = PassResult(began, self._clock.now().timestamp(), self.state.counts, again_seconds)
        self.state.began, self.state.phase, self.state.place = None, "", ""
        self.state.counts, self.state.options = {}, {}
        await self.save()


PassFunction = Callable[[PassProgress], Awaitable[float | None]]
"""A function that runs a pass from `progress.state` to the end.

It returns the seconds until the next run, or None for the regular interval.
"""


async def _nothing_to_settle() -> None:
    return


class PassRunner:
    """The per-process runner of passes, each of which runs under a lease with the same name."""

    def __init__(
        self,
        rows: PassRows,
        leases: LeaseManager,
        *,
        settle: Callable[[], Awaitable[None]] = _nothing_to_settle,
        clock: Clock = SYSTEM_CLOCK,
    ) -> None:
        """Create the runner. `settle` is awaited before each checkpoint is saved."""
        self._rows = rows
        self._leases = leases
        self._settle = settle
        self._clock = clock
        self._interrupted: dict[str, str] = {}

    def now(self) -> float:
        """Return the current time in Unix seconds."""
        return self._clock.now().timestamp()

    def monotonic(self) -> float:
        return self._clock.monotonic()

    async def state(self, name: str) -> PassState:
        return PassState.of(await self._rows.read_cursor(name))

    async def run(self, name: str, work: PassFunction, *, due: Callable[[PassState], bool]) -> PassState:
        """Start or resume a pass if it is due, and return its state.

        Errors from `work` propagate, except `PassInterrupted`.
        """
        state = await self.state(name)
        if due(state):
            await self._leases.run(name, lambda lease: self._run_under_lease(lease, work, due))
            state = await self.state(name)
        return state

    async def _run_under_lease(self, lease: HeldLease, work: PassFunction, due: Callable[[PassState], bool]) -> None:
        state = await self.state(lease.name)
        if not due(state):
            return
        progress = PassProgress(self._rows, lease, state, self._settle, self._clock)
        if state.began is None:
            state.began = self.now()
            state.options, state.requested = state.requested or {}, None
            await progress.save()
        try:
            again_seconds = await work(progress)
        except PassInterrupted as interruption:
            await progress.save()
            self._log_postponed(lease.name, str(interruption))
            return
        self._interrupted.pop(lease.name, None)
        counts = state.counts
        await progress.end(again_seconds=again_seconds)
        logger.info("Scan finished", extra={"pass": lease.name, "found": counts})

    def _log_postponed(self, name: str, reason: str) -> None:
        """Log why a pass was postponed, unless the reason is the same as last time."""
        if self._interrupted.get(name) != reason:
            self._interrupted[name] = reason
            logger.warning("Scan postponed", extra={"pass": name, "reason": reason})


def store_pass_job(name: str, run: Callable[[], Awaitable[None]], interval_seconds: float) -> PeriodicJob:
    """Return a periodic job for `run`, which starts or resumes a pass over a store when it is due."""
    return PeriodicJob(
        name, run, min(POLL_SECONDS, interval_seconds), min(LONG_IDLE_INTERVAL_SECONDS, interval_seconds)
    )


async def request_pass(rows: PassRows, name: str, holder: str, options: Mapping[str, bool] | None = None) -> bool:
    """Request a pass as soon as possible. Return False if one is running, in which case the caller should retry later.

    `holder` identifies the requesting process. The processes that run passes check for requests every few seconds.
    """
    token = await rows.acquire(name, holder, REQUEST_SECONDS)
    if token is None:
        return False
    try:
        state = PassState.of(await rows.read_cursor(name))
        state.requested = {**(state.requested or {}), **(options or {})}
        return await rows.save_cursor(name, holder, token, state.as_cursor())
    finally:
        await rows.release(name, holder, token)
