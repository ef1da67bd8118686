"""Requests all scan passes and tracks them, and the resulting repairs, to completion. The caller polls for progress."""

from __future__ import annotations

import time
from collections.abc import Collection, Sequence

from control.services.origin import AuditOrigin
from control.services.repair import repair
from dataplane.jobs.scans.pass_names import orphans_name, scrub_name

QUIET_SECONDS = 1.0
"""The time for which the repair queue must stay empty, since a pass's last findings take a moment to reach it."""

RETRY_SECONDS = 15.0
"""The time allowed for retries once only failed repairs remain and their number has stopped changing."""


class RepairTracker:
    """A tracker for one round of scans and repairs.

    Only passes that start after the first poll count, because one that is already running may have missed the damage.
    """

    def __init__(
        self, region: str, *, origin: AuditOrigin, numbers: Sequence[int] = (), remove_orphans: bool = False
    ) -> None:
        """Select the passes and write the audit entry. Raises `NoSuchResource` for an unknown store."""
        self._region = region
        self._origin = origin
        self._remove_orphans = remove_orphans
        self._to_request = repair.pass_names(region, numbers)
        self._requested: list[str] = []
        """The requested passes that have not finished. A later run of a finished one is not waited for."""
        self._progress_text = "asking for the passes"
        self._scans_finished = False
        self._last_counts = (0, 0)
        self._unchanged_since = 0.0
        repair.record_run(region, origin=origin, numbers=numbers, remove_orphans=remove_orphans)

    def look(self, *, skipped: Collection[int] = ()) -> bool:
        """Poll once and return whether all work is done, ignoring the stores that are `skipped` or were removed."""
        unwanted = {name(number) for number in skipped for name in (scrub_name, orphans_name)}
        wanted = set(repair.pass_names(self._region)) - unwanted
        self._request([name for name in self._to_request if name in wanted])
        self._requested = [
            name
            for name, (state, _) in repair.pass_states(self._requested).items()
            if state.requested is not None or state.began is not None
        ]
        open_passes = [name for name in (*self._requested, *self._to_request) if name in wanted]
        fresh, failed = repair.count_waiting()
        self._progress_text = self._describe(open_passes, fresh, failed)
        if open_passes:
            return False
        if not self._scans_finished:
            self._scans_finished = True
            repair.retry_now()
        return self._is_settled(fresh, failed)

    def _is_settled(self, fresh: int, failed: int) -> bool:
        """Return whether the repair queue has stayed empty, or held only failing repairs, for long enough."""
        now = time.monotonic()
        if fresh or (fresh, failed) != self._last_counts or not self._unchanged_since:
            self._last_counts, self._unchanged_since = (fresh, failed), now
            return False
        return now - self._unchanged_since >= (RETRY_SECONDS if failed else QUIET_SECONDS)

    def standing(self) -> str:
        """Return a one-line description of the remaining work."""
        return self._progress_text

    def _request(self, names: Sequence[str]) -> None:
        free = [name for name, (_, held) in repair.pass_states(names).items() if not held]
        if not free:
            return
        busy = repair.request(free, holder=self._origin.actor, remove_orphans=self._remove_orphans)
        for name in free:
            if name not in busy:
                self._to_request.remove(name)
                self._requested.append(name)

    def _describe(self, open_passes: Sequence[str], fresh: int, failed: int) -> str:
        parts = []
        if open_passes:
            parts.append(f"passes under way: {', '.join(sorted(open_passes))}")
        if fresh or failed:
            parts.append(f"{fresh:,} repairs pending, {failed:,} failed and being retried")
        return "; ".join(parts) or "checking that no further repairs are queued"
