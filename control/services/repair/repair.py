"""Requests scans of the region's stores and retries failed repairs.

The nodes' background processes run the requested scan passes.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime

from asgiref.sync import async_to_sync
from django.db import transaction

from control.models import Store
from control.services import audit
from control.services.origin import AuditOrigin
from control.services.repair import tasks
from control.services.topology.lost_stores import find_lost
from dataplane.contracts.storage import StoreState
from dataplane.errors import Conflict, NoSuchResource
from dataplane.jobs.scans.pass_names import LOSSES, REMOVE_ORPHANS, orphans_name, scrub_name
from dataplane.jobs.scans.passes import PassState, request_pass
from dataplane.metadata.models import LeaseRow, TaskRow
from dataplane.metadata.models.fields import ClockTimestamp
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.metadata.tasks.lease_rows import LeaseLockMode, LeaseRows


def pass_names(region: str, numbers: Sequence[int] = ()) -> list[str]:
    """Return the names of the scan passes for the given stores, or for all stores in the region.

    The pass that finds lost shards is always included. Raises `NoSuchResource` for an unknown store.
    """
    existing = set(
        Store.objects.filter(region__name=region).exclude(state=StoreState.REMOVED).values_list("number", flat=True)
    )
    for number in numbers:
        if number not in existing:
            raise NoSuchResource("store", str(number))
    chosen = sorted(set(numbers) or existing)
    return [*(scrub_name(number) for number in chosen), LOSSES, *(orphans_name(number) for number in chosen)]


def request(names: Sequence[str], *, holder: str, remove_orphans: bool = False) -> list[str]:
    """Request the named passes immediately, and return those that could not be requested because they are running."""

    async def request_all() -> list[str]:
        rows = LeaseRows(lock_mode=LeaseLockMode.XACT)
        try:
            return [
                name
                for name in names
                if not await request_pass(rows, name, holder, {REMOVE_ORPHANS: True} if remove_orphans else None)
            ]
        finally:
            await rows.close()

    return async_to_sync(request_all)()


def run(region: str, *, origin: AuditOrigin, numbers: Sequence[int] = (), remove_orphans: bool = False) -> list[str]:
    """Request all scan passes and retry failed repairs. Return the names of the passes that are already running.

    Raises `NoSuchResource` for an unknown store, and `Conflict` if a named store is lost.
    """
    names = pass_names(region, numbers)
    for lost in find_lost(region):
        if lost.number in numbers and not lost.is_readable:
            raise Conflict(f"{lost.text} It cannot be scrubbed. {lost.advice}")
    record_run(region, origin=origin, numbers=numbers, remove_orphans=remove_orphans)
    retry_now()
    return request(names, holder=origin.actor, remove_orphans=remove_orphans)


def record_run(region: str, *, origin: AuditOrigin, numbers: Sequence[int], remove_orphans: bool) -> None:
    after = {"stores": sorted(numbers) or "all", "remove_orphans": remove_orphans}
    with transaction.atomic():
        audit.record(origin, "repair.run", region, after=after)


def requeue(*, origin: AuditOrigin) -> int:
    """Requeue the region's dead tasks of all kinds with their attempts reset, and return their number."""
    kinds = TaskRow.objects.filter(dead=True).order_by("kind").values_list("kind", flat=True).distinct()
    return sum(tasks.requeue_dead(kind, origin=origin) for kind in list(kinds))


def pass_states(names: Sequence[str]) -> dict[str, tuple[PassState, bool]]:
    """Return the state of each pass and whether a process currently holds its lease."""
    now = datetime.now(UTC)
    rows = LeaseRow.objects.in_bulk(list(names))
    return {
        name: (PassState.of(rows[name].cursor), rows[name].expires > now) if name in rows else (PassState(), False)
        for name in names
    }


def count_waiting() -> tuple[int, int]:
    """Return the number of repairs that have not failed yet and the number that have failed at least once."""
    live = TaskRow.objects.filter(kind=TaskKind.REPAIR_BLOB, dead=False)
    failed = live.filter(last_error__isnull=False).count()
    return live.count() - failed, failed


def retry_now() -> int:
    """Make all repairs that are waiting for a retry due now, and return their number."""
    return TaskRow.objects.filter(
        kind=TaskKind.REPAIR_BLOB, dead=False, holder__isnull=True, last_error__isnull=False, due__gt=ClockTimestamp()
    ).update(due=ClockTimestamp())
