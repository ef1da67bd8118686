"""When a pass over lifecycle rules begins, and for which rules: the first one after midnight is for all."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest

from dataplane.contracts.buckets import BucketRecord
from dataplane.jobs.cleanup.lifecycle import LifecycleDependencies, LifecycleJob
from dataplane.jobs.scans.passes import PassRunner
from dataplane.lifecycle.rules import Calendar
from dataplane.tasks.leased import LeaseManager
from tests.support.doubles.memory_tasks import ManualClock, MemoryPassRows

HOUR = 3600.0
START = ManualClock().now() - timedelta(seconds=ManualClock().seconds)
"""Midnight, where the clock stands at 0."""


class Asked:
    """`BucketRules`: since when each pass wants rules changed. No bucket has any, or one whose rules are unreadable."""

    def __init__(self, text: str = "") -> None:
        self.since: list[datetime | None] = []
        self.text = text

    async def first_from(
        self, bucket_id: int, changed_since: datetime | None = None
    ) -> tuple[BucketRecord, str] | None:
        self.since.append(changed_since)
        bucket = BucketRecord(7, "b", 1, "acme", "local", datetime.now(UTC))
        return (bucket, self.text) if self.text and bucket_id <= bucket.id else None

    async def replication(self, bucket_id: int) -> None:
        return None


def job(asked: Asked, clock: ManualClock, day_seconds: float = 86400.0) -> LifecycleJob:
    rows = MemoryPassRows()
    nothing_is_reached: None = None
    reach = LifecycleDependencies(
        asked, nothing_is_reached, nothing_is_reached, nothing_is_reached, Calendar(day_seconds)
    )  # type: ignore[arg-type]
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


async def test_unreadable_rules_are_said_and_stop_nobody_else(caplog: pytest.LogCaptureFixture) -> None:
    asked = Asked("of a newer version")
    await job(asked, ManualClock()).run()
    assert "Lifecycle rules cannot be read" in caplog.text
    assert len(asked.since) == 2
