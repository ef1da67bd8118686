"""When a pass over lifecycle rules begins, and for which rules: the first one after midnight is for all."""

from __future__ import annotations

from datetime import datetime, timedelta

from dataplane.jobs.cleanup.lifecycle.scan import LifecycleDependencies
from dataplane.jobs.cleanup.lifecycle.schedule import LifecycleJob
from dataplane.jobs.scans.passes import PassRunner
from dataplane.lifecycle.rules import Calendar
from dataplane.tasks.leased import LeaseManager
from tests.support.doubles.memory_tasks import ManualClock, MemoryPassRows

HOUR = 3600.0
START = ManualClock().now() - timedelta(seconds=ManualClock().seconds)
"""Midnight, where the clock stands at 0."""


class Asked:
    """A region without rules or tasks. It records since when each pass wants the rules to have changed."""

    def __init__(self) -> None:
        self.since: list[datetime | None] = []

    async def page(self, from_id: int, changed_since: datetime | None, limit: int) -> list[tuple[int, str, str]]:
        self.since.append(changed_since)
        return []

    async def has_active_tasks(self) -> bool:
        return False

    async def take_counts(self) -> dict[str, int]:
        return {}


def job(asked: Asked, clock: ManualClock, day_seconds: float = 86400.0) -> LifecycleJob:
    rows = MemoryPassRows()
    reach = LifecycleDependencies(asked, None, None, None, asked, Calendar(day_seconds))  # type: ignore[arg-type]
    return LifecycleJob(reach, PassRunner(rows, LeaseManager(rows, "me"), clock=clock))


async def test_all_rules_after_midnight_and_new_ones_each_hour() -> None:
    asked, clock = Asked(), ManualClock()
    lifecycle = job(asked, clock)
    seen = {}
    for at in (10.0, 10.2, 10.3, 24.1, 24.2, 25.2):
        clock.seconds = at * HOUR
        await lifecycle.run()
        seen[at], asked.since = asked.since, []

    def since(hours: float) -> list[datetime | None]:
        """With ten minutes for clocks that differ."""
        return [START + timedelta(hours=hours, minutes=-10)]

    assert seen == {10.0: [None], 10.2: since(10), 10.3: [], 24.1: since(10.2), 24.2: [None], 25.2: since(24.2)}


async def test_every_pass_of_a_short_day_is_for_all_rules() -> None:
    asked, clock = Asked(), ManualClock()
    lifecycle = job(asked, clock, 24.0)
    for _ in range(3):
        await lifecycle.run()
        await lifecycle.run()
        clock.seconds += 1
    assert asked.since == [None] * 3


async def test_a_task_that_never_ends_does_not_delay_the_next_pass() -> None:
    class Busy(Asked):
        async def has_active_tasks(self) -> bool:
            clock.seconds += HOUR / 2
            return True

    asked, clock = Busy(), ManualClock()
    clock.seconds = 10.5 * HOUR
    lifecycle = job(asked, clock)
    await lifecycle.run()
    await lifecycle.run()
    assert (len(asked.since), clock.seconds) == (2, 12.5 * HOUR)
