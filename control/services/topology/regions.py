"""Creates regions and finds their endpoints. `control.services.region_removal` deletes them."""

from __future__ import annotations

from typing import Final

from django.db import transaction
from django.db.models import F, Max, Q
from django.db.models.functions import Now

from control.models import Node, NodeState, Region
from control.naming import validate_region_name
from control.services import audit
from control.services.origin import AuditOrigin
from control.services.topology.node_versions import LAST_RELEASE
from dataplane.contracts.paused_regions import PAUSED
from dataplane.errors import AlreadyExists, Conflict
from dataplane.metadata.models import LeaseRow
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.metadata.tasks.task_admin import wake_tasks

PAUSE_LEASE: Final = "paused-regions"
"""The name of a lease that is never acquired. Its cursor has the IDs of the regions that this one must not call."""
_AUDITED = ("name",)
_DEFAULT_NAME = "us-east-1"
_MAX_NODES = 1024
_MAX_URLS_PER_REGION = 4
"""The maximum number of endpoints per region. They are tried in turn while a client waits."""


def find(name: str) -> Region | None:
    """Return the region that has this name, or had it."""
    return Region.objects.filter(name=name).first() or Region.objects.filter(former_names__contains=[name]).first()


def ensure(name: str, *, origin: AuditOrigin) -> tuple[Region, bool]:
    """Get or create a region, and return it and whether it was created."""
    validate_region_name(name)
    with transaction.atomic():
        if (renamed := find(name)) is not None and renamed.name != name:
            raise Conflict(f"The name {name!r} stays with the region that had it, which is now {renamed.name!r}.")
        region, created = Region.objects.get_or_create(name=name)
        if created:
            audit.record(origin, "region.create", name, after=audit.snapshot(region, *_AUDITED))
    return region, created


def create(name: str, *, origin: AuditOrigin) -> Region:
    region, created = ensure(name, origin=origin)
    if not created:
        raise AlreadyExists("region", name)
    return region


def missing_node_advice(name: str) -> str:
    """Say what a region without a node needs. Return an empty string if it has a node or does not exist."""
    nodes = Node.objects.filter(region__name=name).exclude(state=NodeState.REMOVED)
    if nodes.exists() or not Region.objects.filter(name=name).exists():
        return ""
    return f"The region has no node, so it cannot hold buckets. Start a node with REGION={name}."


def outdated() -> set[str]:
    """Return the names of the regions that have a node of the last release."""
    nodes = Node.objects.filter(version__startswith=LAST_RELEASE).exclude(state=NodeState.REMOVED)
    return set(nodes.values_list("region__name", flat=True))


def endpoints(*, exclude: str) -> dict[str, list[str]]:
    """Return the advertised API URLs of every region except `exclude`, with the most recently seen nodes first.

    A former name stands for its region too, except for the one that clients send by default. A `paused` region has no
    URLs, which keeps every channel from reaching it.
    """
    rows = (
        Node.objects.exclude(region__name=exclude)
        .exclude(state=NodeState.REMOVED)
        .exclude(api_address="")
        .annotate(seen_at=Max("stores__last_seen_at"))
        .order_by(F("seen_at").desc(nulls_last=True), "-started_at")
        .values_list("region__name", "region__former_names", "api_address")
    )
    found: dict[str, list[str]] = {}
    for region, former_names, url in rows[:_MAX_NODES]:
        urls = found.setdefault(region, [])
        found |= {name: urls for name in former_names if name != _DEFAULT_NAME}
        if url not in urls and len(urls) < _MAX_URLS_PER_REGION:
            urls.append(url)
    return found | {name: [] for name in found.keys() & paused()} if found else found


def pause_calls(region: str) -> None:
    """Keep this region from calling the others that have a node now, because they belong to the original."""
    others = Region.objects.exclude(name=region).filter(nodes__isnull=False).distinct()
    fields = {"holder": "", "token": 0, "expires": Now(), "cursor": list(others.values_list("pk", flat=True))}
    if fields["cursor"]:
        LeaseRow.objects.update_or_create(name=PAUSE_LEASE, defaults=fields)


def paused() -> set[str]:
    """Return the present and former names of the regions that this one must not call."""
    if not (ids := LeaseRow.objects.filter(name=PAUSE_LEASE).values_list("cursor", flat=True).first()):
        return set()
    return {name for row in Region.objects.filter(pk__in=ids) for name in (row.name, *row.former_names)}


def resume_calls(region: str, *, origin: AuditOrigin) -> bool:
    """Let this region call the others again. Return False if that was not paused."""
    pause = LeaseRow.objects.filter(name=PAUSE_LEASE)
    if not pause.exists():
        return False
    with transaction.atomic():  # Workers look at the regions again when the global database commits.
        audit.record(origin, "region.resume", region)
        pause.delete()
    wake_tasks(Q(last_error=PAUSED), running_kinds=[TaskKind.REPLICATE_OBJECT])
    return True
