"""Reads and sets the failures that a region's objects should survive, and derives its stripe policy from them."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

from django.db import transaction
from django.db.models import QuerySet

from control.compiled_query import CompiledQuery
from control.deployment import get_deployment_or_none
from control.models import Region, Store
from control.services import audit
from control.services.lookup import get_region
from control.services.origin import AuditOrigin
from dataplane.contracts.storage import ErasureProfile, StoreRecord, StoreState
from dataplane.errors import InvalidArgument
from dataplane.placement.policy import StripePolicy
from dataplane.placement.tolerance import Tolerance, format_count

_AUDITED = ("tolerated_nodes", "tolerated_drives")
RECORD_FIELDS = (
    "number",
    "store_id",
    "weight",
    "read_only",
    "fixed_type",
    "detected_type",
    "node__node_id",
    "node__cell__name",
)
"""The fields that `record_of` reads. Every node polls the stores, and whole rows are several times larger."""


@CompiledQuery
def _active_stores(region: str) -> QuerySet[Store]:
    rows = Store.objects.select_related("region", "node__cell").filter(region__name=region, state=StoreState.ACTIVE)
    return rows.only(*RECORD_FIELDS, "region__tolerated_nodes", "region__tolerated_drives").order_by("number")


def stripe_policy(
    region: str, floor: ErasureProfile | None, class_drives: tuple[tuple[str, str], ...] = ()
) -> StripePolicy:
    """Return the policy for the region's active stores. The other arguments are options of the node."""
    stores = _active_stores(region)
    configured = configured_tolerance(stores[0].region) if stores else None
    return StripePolicy(
        tuple(map(record_of, stores)),
        configured,
        floor,
        class_drives=class_drives,
    )


def current_policy(region: str) -> StripePolicy:
    """Return the region's policy with this node's options, which are known only for its own region."""
    deployment = get_deployment_or_none()
    if deployment is None or deployment.regional.region != region:
        return stripe_policy(region, None)
    return stripe_policy(region, deployment.min_profile, deployment.class_drives)


def configured_tolerance(region: Region) -> Tolerance | None:
    return None if region.tolerated_nodes is None else Tolerance(region.tolerated_nodes, region.tolerated_drives)


def record_of(row: Store) -> StoreRecord:
    cell = row.node.cell.name if row.node.cell else ""
    return StoreRecord(row.number, row.store_id, row.node.node_id, "", row.weight, row.read_only, cell, row.drive_type)


def set_tolerance(region: str, tolerance: Tolerance | None, *, origin: AuditOrigin) -> StripePolicy:
    """Set the region's tolerance, or restore the default if it is None, and return the resulting policy.

    Raises `InvalidArgument` if the stores cannot provide it.
    """
    with transaction.atomic():
        row = _locked(region)
        policy = replace(current_policy(region), configured=tolerance)
        require_attainable(policy)
        _save(row, tolerance, origin)
    return policy


def require_attainable(policy: StripePolicy) -> None:
    """Raise `InvalidArgument` if no stripe on the policy's stores survives the configured failures."""
    if (tolerance := policy.configured) is None:
        return
    nodes, drives = len(policy.topology.nodes), len(policy.topology.stores)
    if nodes < 2:
        reason = "it needs at least two machines. On one, choose a profile with `anvil admin buckets set-profile`."
    elif tolerance.nodes < 1 or tolerance.drives < 0:
        reason = "give at least 1 machine, and 0 or more drives."
    elif tolerance.nodes >= nodes or tolerance.drives >= drives or not policy.meets_goal(policy.target):
        reason = (
            f"no profile survives that on {format_count(nodes, 'machine')} with {drives} drives in all, within three "
            "times the size of the data and eight parity shards. Ask for less, or add machines."
        )
    else:
        return
    raise InvalidArgument("tolerance", str(tolerance), reason)


@contextmanager
def keeping_tolerance(region: str, *, origin: AuditOrigin) -> Iterator[None]:
    """Run a change of nodes or stores in a transaction, and keep the tolerance if it turns wide stripes on.

    Their default is lower for some sizes: four nodes survive the loss of two with 2+2, and of one with 8+4.
    """
    with transaction.atomic():
        row, before = _locked(region), stripe_policy(region, None)
        yield
        after = stripe_policy(region, None)
        if after.is_wide and not before.is_wide and after.configured is None and after.goal.nodes < before.goal.nodes:
            _save(row, before.goal, origin)


def _locked(region: str) -> Region:
    return Region.objects.select_for_update(no_key=True).get(pk=get_region(region).pk)


def _save(row: Region, tolerance: Tolerance | None, origin: AuditOrigin) -> None:
    if tolerance != configured_tolerance(row):
        before = audit.snapshot(row, *_AUDITED)
        row.tolerated_nodes, row.tolerated_drives = (tolerance.nodes, tolerance.drives) if tolerance else (None, 0)
        row.save(update_fields=_AUDITED)
        audit.record(origin, "region.set_tolerance", row.name, before=before, after=audit.snapshot(row, *_AUDITED))
