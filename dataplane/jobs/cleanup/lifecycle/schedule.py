"""Runs the pass over all buckets with lifecycle rules, which queues a task for each in which something may be due."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta

from dataplane.jobs.cleanup.lifecycle.bucket_task import bucket_task
from dataplane.jobs.cleanup.lifecycle.scan import LifecycleDependencies, readable_rules
from dataplane.jobs.scans.passes import PassProgress, PassRunner, PassState
from dataplane.lifecycle.rules import (
    DAY_SECONDS,
    Candidates,
    LifecycleConfig,
    candidates,
    prefixes_of_uploads,
    prefixes_of_versions,
)
from dataplane.metadata.buckets.lifecycle_queue import PrefixProbe
from dataplane.tasks.registry import PeriodicJob
from dataplane.tasks.rules import PollInterval

NAME = "lifecycle"
PAGE_BUCKETS = 50
POLL_SECONDS = 60.0
PASSES_PER_DAY = 24
"""The number of passes per day.

Only the first pass after midnight scans every bucket, because that is when actions become due. The others handle rules
changed since. If the length of a day is shortened, every pass scans every bucket.
"""

MAX_CLOCK_SKEW = timedelta(minutes=10)
"""The tolerated clock skew between nodes and databases.

Actions become due at midnight on the database clock. The first daily pass is delayed by this amount, since starting too
early would postpone them by a day.
"""


class LifecycleJob:
    def __init__(self, deps: LifecycleDependencies, passes: PassRunner) -> None:
        self._deps = deps
        self._passes = passes
        self._every_seconds = deps.calendar.day_seconds / PASSES_PER_DAY

    def periodic_job(self) -> PeriodicJob:
        return PeriodicJob(NAME, self.run, min(POLL_SECONDS, max(1.0, self._every_seconds)))

    async def run(self) -> None:
        """Start a pass if one is due, or resume the current one."""
        await self._passes.run(NAME, self._pass, due=self._is_due)

    def _is_due(self, state: PassState) -> bool:
        if state.began is not None or state.requested is not None or state.last is None:
            return True
        now, seconds = self._passes.now(), self._every_seconds
        return state.last.is_from_the_future(now) or _period(state.last.began, seconds) < _period(now, seconds)

    def _changed_since(self, state: PassState) -> datetime | None:
        """Return the time since which rules must have changed to be included in this pass, or None for all rules."""
        if state.last is None or state.began is None or self._deps.calendar.day_seconds != DAY_SECONDS:
            return None
        is_new_day = _period(state.last.began, DAY_SECONDS) < _period(state.began, DAY_SECONDS)
        if is_new_day or state.last.is_from_the_future(self._passes.now()):
            return None
        return datetime.fromtimestamp(state.last.began, UTC) - MAX_CLOCK_SKEW

    async def _pass(self, progress: PassProgress) -> float | None:
        """Queue the buckets in ID order, and wait for their tasks. The checkpoint begins with the next bucket's ID."""
        changed_since, queue = self._changed_since(progress.state), self._deps.queue
        from_id = int(progress.state.place.partition("/")[0] or 0)
        while page := await self._deps.rules.page(from_id, changed_since, PAGE_BUCKETS):
            now = await self._deps.versions.now()
            probes: list[PrefixProbe] = []
            for bucket_id, name, text in page:
                if configuration := readable_rules(name, text):
                    probes += self._probes(bucket_id, configuration, now)
                await asyncio.sleep(0)  # A bucket can have a thousand rules.
            found = await queue.buckets_to_scan(probes)
            await queue.enqueue([bucket_task(bucket_id, progress.state.began) for bucket_id in found])
            from_id = page[-1][0] + 1
            await progress.reached(f"{from_id}/")
        await self._wait_for_tasks(progress)
        for outcome, number in (await queue.take_counts()).items():
            progress.count(outcome, number)
        return None

    def _probes(self, bucket_id: int, configuration: LifecycleConfig, now: datetime) -> Iterator[PrefixProbe]:
        rules, calendar = configuration.rules, self._deps.calendar
        for prefix in prefixes_of_versions(rules):
            yield PrefixProbe(bucket_id, prefix, candidates(rules, prefix, now, calendar))
        uploads_until = calendar.latest_start(now, (rule.abort_upload_days for rule in rules if rule.enabled))
        for prefix in prefixes_of_uploads(rules):
            yield PrefixProbe(bucket_id, prefix, Candidates(), uploads_until)

    async def _wait_for_tasks(self, progress: PassProgress) -> None:
        """Keep the pass open until its tasks are done, but not beyond the time of the next pass."""
        period, pacing = _period(progress.state.began or 0, self._every_seconds), PollInterval()
        while _period(self._passes.now(), self._every_seconds) == period and await self._deps.queue.has_active_tasks():
            if progress.state.place:  # Releases up to 0.3 ignore the tasks, so they must resume with the first bucket.
                progress.state.place = ""
                await progress.save()
            await asyncio.sleep(pacing.after(0))


def _period(moment: float, seconds: float) -> int:
    return int((moment - MAX_CLOCK_SKEW.total_seconds()) // seconds)
