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
EVERY_SECONDS = 15.0
STALE_SECONDS = 120.0
"""The age at which a sample is ignored, because sampling has evidently stopped."""
NEWEST_SHARE = 0.5
"""The weight of the newest sample in the moving average."""
LOWEST = 1e-6
"""The rate, in repairs per second, below which the rate is treated as zero."""


@dataclass(frozen=True, slots=True)
class _Look:
    at: float
    last_id: int
    waiting: int
    """The number of live repair tasks with IDs up to `last_id`."""
    per_second: float


def look(now: datetime | None = None) -> None:
    """Sample the repair queue and update the rate.

    Each node's background process calls this every `EVERY_SECONDS`, and the nodes share the samples.
    """
    at = (now or datetime.now(UTC)).timestamp()
    before = _kept()
    if before is not None and 0 <= at - before.at < EVERY_SECONDS / 2:
        return
    newest = _living().aggregate(Max("id"))["id__max"] or 0
    if not newest and (before is None or not (before.waiting or before.per_second >= LOWEST)):
        return  # Avoid writing to an idle database.
    rate = 0.0
    if before is not None and 0 < at - before.at < STALE_SECONDS:
        done = max(0, before.waiting - _living().filter(id__lte=before.last_id).count())
        rate = done / (at - before.at)
        if before.per_second:
            rate = NEWEST_SHARE * rate + (1 - NEWEST_SHARE) * before.per_second
    kept = _Look(at, newest, _living().filter(id__lte=newest).count(), rate)
    LeaseRow.objects.update_or_create(
        name=NAME,
        defaults={"holder": "", "token": 0, "expires": datetime.fromtimestamp(at, UTC), "cursor": asdict(kept)},
    )


def per_second(now: datetime | None = None) -> float | None:
    """Return the recent number of repairs per second, or None if the sample is stale or the rate is zero."""
    kept = _kept()
    at = (now or datetime.now(UTC)).timestamp()
    if kept is None or at - kept.at > STALE_SECONDS or kept.per_second < LOWEST:
        return None
    return kept.per_second


def _living() -> QuerySet[TaskRow]:
    return TaskRow.objects.filter(kind=TaskKind.REPAIR_BLOB, dead=False)


def _kept() -> _Look | None:
    row = LeaseRow.objects.filter(name=NAME).first()
    if row is None or row.cursor is None:
        return None
    return _Look(**row.cursor)
