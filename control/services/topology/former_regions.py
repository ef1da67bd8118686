"""Keeps the rows of a deleted region, shuts its nodes out, and brings it back on request.

Its nodes must not return by themselves, because their options would give their access again, and because another site
may have taken the region's name.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any
from uuid import UUID

from django.db import IntegrityError, transaction
from django.db.models import Model, Q, QuerySet

from control.models import AppliedFile, Cell, FormerRegion, Node, Region, RegionCopy, Store
from control.services import audit
from control.services.origin import AuditOrigin
from control.services.topology import regions
from dataplane.errors import Conflict, NoSuchResource


def was_used(region: Region) -> bool:
    """Return whether a node has started in the region. A restore forgets nodes, and version 0.4 records no database."""
    return region.database_id is not None or region.nodes.exists()


def named(name: str) -> QuerySet[FormerRegion]:
    """Return the deleted regions that had this name, last or before."""
    return FormerRegion.objects.filter(Q(name=name) | Q(rows__Region__0__former_names__contains=[name]))


def remember(region: Region) -> None:
    """Record a region that the caller's transaction is about to delete."""
    rows: dict[str, list[Any]] = {
        model.__name__: list(model.objects.filter(region=region).values()) for model in (Cell, Node, Store)
    }
    rows[Region.__name__] = list(Region.objects.filter(pk=region.pk).values())
    # If the region has been promoted, the tokens show that this database has not gone back in time since.
    rows[RegionCopy.__name__] = list(RegionCopy.objects.filter(region=region.name).values("token", "next_token"))
    # An earlier site of this name cannot return any more: this one has taken the `PendingRewrite` rows of both.
    FormerRegion.objects.filter(name=region.name).update(rows=None)
    FormerRegion.objects.create(
        name=region.name,
        database_id=region.database_id,
        node_ids=list(region.nodes.values_list("node_id", flat=True)),
        rows=json.loads(json.dumps(rows, default=str)),  # Django's encoder would round the times.
    )


def reinstate(name: str, *, origin: AuditOrigin) -> Region:
    """Bring a deleted region back with its nodes and stores. Its buckets are unclaimed."""
    with transaction.atomic():
        former = FormerRegion.objects.select_for_update().filter(name=name).order_by("deleted_at").last()
        if former is None:
            raise NoSuchResource("deleted region", name)
        namesakes = list(Region.objects.select_for_update().filter(name=name))
        is_renamed = Region.objects.filter(former_names__contains=[name]).exclude(name=name).exists()
        if former.rows is None or is_renamed or any(was_used(each) or each.buckets.exists() for each in namesakes):
            raise Conflict(f"Another site has taken the name {name!r}, so the deleted region cannot come back.")
        Region.objects.filter(name=name).delete()
        former.delete()
        try:
            region = _insert_all(former.rows)
        except IntegrityError as error:
            raise Conflict(f"A drive of the deleted region {name!r} now belongs to another region.") from error
        audit.record(origin, "region.reinstate", name, after={"name": name, "nodes": former.node_ids})
    return region


def hand_over_name(name: str) -> None:
    """Let a new site take the name of a deleted region, whose applied files must not keep any access alive."""
    if FormerRegion.objects.filter(name=name, rows__isnull=False).update(rows=None):
        AppliedFile.objects.filter(region=name).delete()


def require_present(name: str, database_id: UUID, node_id: str = "") -> None:
    """Raise `Conflict` if the regional database or the node belonged to a deleted region."""
    is_its = Q(database_id=database_id)
    if not Node.objects.filter(node_id=node_id).exists():  # A restore can bring a record to a machine that it lists.
        is_its |= Q(node_ids__contains=[node_id])
    for last_name, deleted_at in named(name).filter(is_its).values_list("name", "deleted_at"):
        raise Conflict(
            f"The region {last_name!r} was deleted on {deleted_at:%Y-%m-%d}. To bring it back, check that its nodes' "
            f"options are still right, and run `anvil admin regions reinstate --name {last_name}`. A new site needs "
            "empty storage paths and an empty regional database."
        )


def _insert_all(rows: Mapping[str, list[dict[str, Any]]]) -> Region:
    """Insert the rows under new IDs, because a restore may have given the old ones to others."""
    # The flag protects the encryption keys until a node of the region has counted its buckets.
    [saved] = rows["Region"]
    free_names = [name for name in saved.get("former_names", ()) if regions.find(name) is None]
    region = _insert(Region, saved, has_unclaimed_buckets=True, former_names=free_names)
    cells = {row["id"]: _insert(Cell, row, region_id=region.pk).pk for row in rows["Cell"]}
    nodes = {
        row["id"]: _insert(Node, row, region_id=region.pk, cell_id=cells.get(row["cell_id"])).pk for row in rows["Node"]
    }
    for row in rows["Store"]:
        _insert(Store, row, region_id=region.pk, node_id=nodes[row["node_id"]])
    return Region.objects.get(pk=region.pk)


def _insert[Row: Model](model: type[Row], values: Mapping[str, Any], **replaced: object) -> Row:
    """Insert a row without the columns that a later release has dropped."""
    columns = {field.attname for field in model._meta.concrete_fields if not field.primary_key}
    return model._default_manager.create(**{name: values[name] for name in columns & values.keys()} | replaced)
