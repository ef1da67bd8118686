"""Keeps the nodes on an operator's PostgreSQL away from a global database that a promotion has replaced."""

from __future__ import annotations

from typing import Final

from django.db import connection

from anvil_durability.promotion import fence
from control.models import FormerRegion, PromotedRow, Promotion, Region, RegionCopy
from control.services.topology import guest_clusters
from dataplane.errors import Conflict
from dataplane.metadata.models import RegionLabelRow

_ADVICE: Final = "Set GLOBAL_DATABASE_URL to the database of the promoted region, and start the node again."


def require_current(*, accept_loss: bool = False) -> int:
    """Return the generation. Raises `Conflict` if the database is fenced, or the region has known a later one."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT to_regclass(%s)", [fence.TABLE])
        if cursor.fetchone()[0]:
            cursor.execute(f"SELECT successor ->> 'region' FROM {fence.TABLE}")  # noqa: S608
            raise Conflict(f"The global database has been superseded: {cursor.fetchone()[0]!r} was promoted. {_ADVICE}")
    *earlier, current = [0, *Promotion.objects.values_list("generation", flat=True)]
    known = RegionLabelRow.objects.values_list("superseded", flat=True).first() or []
    if current in known and not accept_loss:
        raise Conflict(
            f"The global database is from before the promotion of a region. {_ADVICE} If you have restored an older "
            "backup on purpose, run `anvil serve --accept-data-loss` once."
        )
    if (superseded := sorted({*known, *earlier} - {current})) != known:
        RegionLabelRow.objects.update(superseded=superseded)
    return current


def forget_settled_rows() -> None:
    """Delete the hashes of the promotions whose former database is merged, once no region can have another one."""
    settled = Promotion.objects.exclude(rejoined_at=None).values_list("generation", flat=True)
    if not (generations := list(settled)) or FormerRegion.objects.filter(rows__isnull=False).exists():
        return
    without_copy = Region.objects.exclude(database_id=None).exclude(database_id__in=RegionCopy.objects.values("pk"))
    if all(map(guest_clusters.is_home, without_copy)):
        PromotedRow.objects.filter(generation__in=generations).delete()
