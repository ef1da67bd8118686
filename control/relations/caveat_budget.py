"""Limits the CPU time that the caveats of one call may use, and stops them when their caller has left."""

from __future__ import annotations

import time
from contextvars import ContextVar
from typing import Final

from dataplane.errors import OverLimit

MAX_CAVEAT_SECONDS: Final = 2.0
SECONDS_PER_CAVEAT: Final = 0.001
"""The additional time for each evaluation, so that a lookup can evaluate any number of simple caveats."""
_CHECK_SECONDS: Final = 0.001


class CaveatBudget:
    """The remaining time of one call. One thread evaluates, and any thread may cancel."""

    def __init__(self) -> None:
        self._left_seconds = MAX_CAVEAT_SECONDS
        self._charged_at = self._check_at = 0.0
        self._is_cancelled = False

    def cancel(self) -> None:
        self._is_cancelled = True

    def begin(self) -> None:
        """Start the clock for an evaluation. Raises `OverLimit`."""
        self._left_seconds += SECONDS_PER_CAVEAT
        self._charged_at, self._check_at = time.thread_time(), time.monotonic() + _CHECK_SECONDS
        self._require_time()

    def step(self) -> None:
        """Raise `OverLimit` if the evaluation must stop. This is cheap enough to call for every operation."""
        if time.monotonic() >= self._check_at:
            time.sleep(0)  # The event loop would otherwise wait 5 ms for the GIL after each system call.
            self.charge()
            self._require_time()
            self._check_at = time.monotonic() + _CHECK_SECONDS

    def charge(self) -> None:
        """Deduct the CPU time since `begin` or the last charge."""
        now = time.thread_time()
        self._left_seconds -= now - self._charged_at
        self._charged_at = now

    def _require_time(self) -> None:
        if self._is_cancelled:
            raise OverLimit("The caller no longer waits for the caveats.")
        if self._left_seconds < 0:
            raise OverLimit(
                f"The caveats take more than {MAX_CAVEAT_SECONDS:g} s to evaluate. Pass shorter lists, or use `in` "
                "instead of a nested loop."
            )


current_budget: ContextVar[CaveatBudget | None] = ContextVar("current_caveat_budget", default=None)
"""The budget that all checks of the call in this thread share, if it has one."""
