"""Measures the repair rate by sampling the task queue, in order to estimate the time remaining.

A finished task leaves no row, so each sample counts how many of the previous sample's tasks remain. Tasks added in
between do not affect the result. The last sample is stored in a lease row that is never acquired.
"""

from __future__ import annotations

from dataclasses import asdict, dataclass
from datetime import UTC, datetime

from django.db.models import Max, QuerySet

from dataplane.metadata.models import LeaseRow, TaskRow
from dataplane.metadata.tasks.kinds import TaskKind

NAME = "repair-rate"
INTERVAL_SECONDS = 15.0
STALE_SECONDS = 120.0
"""The age at which a sample is ignored, because sampling has evidently stopped."""
SMOOTHING_FACTOR = 0.5
"""The weight of the newest sample in the moving average."""
MIN_RATE = 1e-6
"""The rate, in repairs per second, below which the rate is treated as zero."""


@dataclass(frozen=True, slots=True)
class _QueueSample:
    at: float
    last_id: int
    waiting: int
    """The number of live repair tasks with IDs up to `last_id`."""
    per_second: float


def sample(now: datetime | None = None) -> None:
    """Sample the repair queue and update the rate.

    Each node's background process calls this every `INTERVAL_SECONDS`, and the nodes share the samples.
    """
    at = (now or datetime.now(UTC)).timestamp()
    before = _last_sample()
    if before is not None and 0 <= at - before.at < INTERVAL_SECONDS / 2:
        return
    newest = _live_tasks().aggregate(Max("id"))["id__max"] or 0
    if not newest and (before is None or not (before.waiting or before.per_second >= MIN_RATE)):
        return  # Avoid writing to an idle database.
    rate = 0.0
    if newest and before is not None and 0 < at - before.at < STALE_SECONDS:
        left = _live_tasks().filter(id__lte=before.last_id).count()
        rate = max(0, before.waiting - left) / (at - before.at)
        if not left:
            # The sampled tasks ran out at an unknown time, so the real rate may be far higher.
            rate = max(rate, before.per_second) if before.per_second else 0.0
        elif before.per_second:
            rate = SMOOTHING_FACTOR * rate + (1 - SMOOTHING_FACTOR) * before.per_second
    latest = _QueueSample(at, newest, _live_tasks().filter(id__lte=newest).count(), rate)
    LeaseRow.objects.update_or_create(
        name=NAME,
        defaults={"holder": "", "token": 0, "expires": datetime.fromtimestamp(at, UTC), "cursor": asdict(latest)},
    )


def per_second(now: datetime | None = None) -> float | None:
    """Return the recent number of repairs per second, or None if the sample is stale or the rate is zero."""
    latest = _last_sample()
    at = (now or datetime.now(UTC)).timestamp()
    if latest is None or at - latest.at > STALE_SECONDS or latest.per_second < MIN_RATE:
        return None
    return latest.per_second


def _live_tasks() -> QuerySet[TaskRow]:
    return TaskRow.objects.filter(kind=TaskKind.REPAIR_BLOB, dead=False)


def _last_sample() -> _QueueSample | None:
    row = LeaseRow.objects.filter(name=NAME).first()
    if row is None or row.cursor is None:
        return None
    return _QueueSample(**row.cursor)
