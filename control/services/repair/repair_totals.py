"""Counts the shards recently repaired and moved by all nodes in this region.

Each node adds its work every few seconds. After an idle interval, a new healing period starts counting from zero. The
totals are stored in a lease row that is never acquired.
"""

from __future__ import annotations

from dataclasses import asdict, dataclass, replace
from datetime import UTC, datetime

from django.db import router, transaction

from dataplane.metadata.models import LeaseRow

NAME = "healing-tally"
IDLE_RESET_SECONDS = 1800.0
"""The idle time after which further work starts a new healing period."""


@dataclass(frozen=True, slots=True)
class RepairTotals:
    repaired: int = 0
    """The number of shards rebuilt in place."""
    moved: int = 0
    """The number of shards copied to, or rebuilt on, another store."""
    written_bytes: int = 0
    began: float = 0.0
    """The start of the healing period in Unix seconds, or 0 if there has been none."""
    ended: float = 0.0
    """The time of the most recent work, in Unix seconds."""

    @property
    def since(self) -> datetime | None:
        return datetime.fromtimestamp(self.began, UTC) if self.began else None


def add(done: RepairTotals) -> None:
    """Add this process's repairs and moves since its last call to the region's totals.

    The timestamps in `done` are ignored.
    """
    if not (done.repaired or done.moved or done.written_bytes):
        return
    now = datetime.now(UTC)
    at = now.timestamp()
    with transaction.atomic(using=router.db_for_write(LeaseRow)):
        fresh = {"holder": "", "token": 0, "expires": now, "cursor": asdict(RepairTotals())}
        row, _ = LeaseRow.objects.select_for_update().get_or_create(name=NAME, defaults=fresh)
        before = RepairTotals(**(row.cursor or {}))
        if at - before.ended > IDLE_RESET_SECONDS:
            before = RepairTotals(began=at)
        updated = replace(
            before,
            repaired=before.repaired + done.repaired,
            moved=before.moved + done.moved,
            written_bytes=before.written_bytes + done.written_bytes,
            ended=at,
        )
        LeaseRow.objects.filter(name=NAME).update(cursor=asdict(updated))


def last() -> RepairTotals:
    row = LeaseRow.objects.filter(name=NAME).first()
    return RepairTotals() if row is None or row.cursor is None else RepairTotals(**row.cursor)
