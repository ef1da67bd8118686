"""Records and reports when a region was last backed up."""

from __future__ import annotations

from datetime import datetime

from django.db.models import Max

from control.models import Region


def record(region: str, instant: datetime) -> None:
    """Record the instant of a complete backup."""
    Region.objects.filter(name=region).update(backed_up_at=instant)


def instant_of(region: str) -> datetime | None:
    """Return the instant of the last complete backup. Versions up to 0.3 record it only on its schedule."""
    found = Region.objects.filter(name=region).aggregate(
        recorded=Max("backed_up_at"), scheduled=Max("backup_schedules__last_backup")
    )
    scheduled = found["scheduled"] and datetime.fromisoformat(found["scheduled"])
    return max(filter(None, (found["recorded"], scheduled)), default=None)
