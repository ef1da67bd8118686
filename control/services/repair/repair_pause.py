"""Pauses and resumes all shard repairs and moves in a region. Every node applies the change within seconds.

Work in progress is completed. Scrubs and sweeps continue during a pause.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, datetime

from django.db import transaction
from django.utils.timezone import localtime

from control.models import Region
from control.services import audit
from control.services.lookup import get_region
from control.services.origin import AuditOrigin
from dataplane.errors import NoSuchResource

_AUDITED = ("healing_paused_by", "healing_pause_reason")


@dataclass(frozen=True, slots=True)
class RepairPauseInfo:
    since: datetime
    by: str
    reason: str

    def __str__(self) -> str:
        """Describe the pause in a sentence without a final period."""
        why = f" ({self.reason})" if self.reason else ""
        since = f"{localtime(self.since):%Y-%m-%d %H:%M %Z}"
        return f"Repairs are paused since {since} by {self.by}{why}: no shards are rebuilt or moved"


def current(region: str) -> RepairPauseInfo | None:
    row = Region.objects.filter(name=region, healing_paused_at__isnull=False).first()
    if row is None or row.healing_paused_at is None:
        return None
    return RepairPauseInfo(row.healing_paused_at, row.healing_paused_by, row.healing_pause_reason)


def pause(region: str, *, origin: AuditOrigin) -> RepairPauseInfo:
    """Pause healing in the region and return the pause. An existing pause is left unchanged."""
    with transaction.atomic():
        row = _locked(region)
        if row.healing_paused_at is None:
            row.healing_paused_at = datetime.now(UTC)
            row.healing_paused_by, row.healing_pause_reason = origin.actor[:255], origin.reason
            _save(row)
            audit.record(origin, "healing.pause", region, after=audit.snapshot(row, *_AUDITED))
        return RepairPauseInfo(row.healing_paused_at, row.healing_paused_by, row.healing_pause_reason)


def resume(region: str, *, origin: AuditOrigin) -> bool:
    """Resume healing in the region. Return False if it was not paused."""
    with transaction.atomic():
        row = _locked(region)
        if row.healing_paused_at is None:
            return False
        before = audit.snapshot(row, *_AUDITED)
        row.healing_paused_at, row.healing_paused_by, row.healing_pause_reason = None, "", ""
        _save(row)
        audit.record(origin, "healing.resume", region, before=before)
    return True


def _locked(region: str) -> Region:
    get_region(region)
    row = Region.objects.select_for_update(no_key=True).filter(name=region).first()
    if row is None:
        raise NoSuchResource("region", region)
    return row


def _save(row: Region) -> None:
    row.save(update_fields=["healing_paused_at", "healing_paused_by", "healing_pause_reason"])
