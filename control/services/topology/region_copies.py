"""Tells which regions lack changes of the global database, and may therefore still honor what has been revoked."""

from __future__ import annotations

import time
from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Final, NamedTuple

from django.db.models import Exists, Max, OuterRef, Q, Subquery
from django.db.models.functions import Now
from django.utils.timezone import localtime

from control.deployment import get_deployment
from control.global_copy.transfer import RENEWAL_INTERVAL, REPORT_TABLES, read_state
from control.models import QueuedChange, Region, RegionCopy, Store
from control.services.topology.nodes import LOST_AFTER_SECONDS

_POLL_SECONDS: Final = 0.1
_AWAY_AFTER: Final = 3 * RENEWAL_INTERVAL


class UnreachedRegion(NamedTuple):
    name: str
    expires_at: datetime | None
    """When its copy expires, or None if that is unknown. A restore of the global database makes the record too old."""
    is_away: bool

    def __str__(self) -> str:
        end = "its copy expires" if self.expires_at is None else f"until {localtime(self.expires_at):%Y-%m-%d %H:%M %Z}"
        return (
            f"The region {self.name} has not confirmed the latest changes. If it is running, revoked access works "
            f"there until its link returns or {end}. To end that now, disable the key, app or tenant with a command on "
            "one of its nodes."
        )


def await_delivery(own_region: str, seconds: float) -> Sequence[UnreachedRegion]:
    """Wait until the regions that are not away have the changes made so far, and return all that lack one."""
    last_id = QueuedChange.objects.aggregate(last=Max("pk"))["last"] or 0
    deadline = time.monotonic() + seconds
    while True:
        found = unreached(own_region, last_id)
        if all(each.is_away for each in found) or time.monotonic() >= deadline:
            return found
        time.sleep(_POLL_SECONDS)


def unreached(own_region: str, last_id: int | None = None) -> list[UnreachedRegion]:
    """Return the regions whose copies lack a change, or one up to `last_id`."""
    queued = QueuedChange.objects.filter(database_id=OuterRef("database_id")).exclude(table_name__in=REPORT_TABLES)
    copy = RegionCopy.objects.filter(pk=OuterRef("database_id"), expires_at__gt=Now())
    seen = Store.objects.filter(region=OuterRef("pk"), last_seen_at__gt=Now() - timedelta(seconds=LOST_AFTER_SECONDS))
    is_behind = Q(Exists(queued if last_id is None else queued.filter(pk__lte=last_id)), expires_at__isnull=False)
    is_unknown = Q(~Exists(seen), ~Q(name=own_region), expires_at=None)
    rows = Region.objects.exclude(database_id=None).annotate(
        expires_at=Subquery(copy.values("expires_at")),
        is_away=~Exists(copy.filter(confirmed_at__gt=Now() - _AWAY_AFTER)),
    )
    found = rows.filter(is_behind | is_unknown).values_list("name", "expires_at", "is_away")
    return [UnreachedRegion(*row) for row in found]


def describe_cut() -> str:
    """Return the message for a region that works on its copy."""
    state = read_state()
    advice = "the nodes and ports of the first region" if get_deployment().cluster else "GLOBAL_DATABASE_URL"
    since, until = (f"{localtime(each):%Y-%m-%d %H:%M %Z}" for each in (state.confirmed_at, state.expires_at))
    return (
        f"This region is cut off from the global database. It uses its copy of {since}, and stops serving at {until}. "
        f"Check {advice}, that database and the link to it. If it is lost, see `anvil admin regions promote`."
    )
