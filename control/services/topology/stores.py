"""Manages the weight, read-only flag and removal of registered stores, and reports their state to the data plane."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace

from django.db import transaction
from django.db.models import ExpressionWrapper, F
from django.db.models import fields as django_fields
from django.db.models.functions import Now

from control.models import Node, Region, Store
from control.services import audit
from control.services.lookup import get_region
from control.services.origin import AuditOrigin
from control.services.topology.failure_tolerance import RECORD_FIELDS, current_policy, record_of
from control.services.topology.lost_stores import LOSS_FIELDS, recorded_loss
from control.services.topology.nodes import weight_of
from dataplane.contracts.storage import StoreCondition, StoreRecord, StoreState
from dataplane.errors import InvalidArgument, NoSuchResource
from dataplane.placement.domains import SMALLEST_CLUSTER, node_count
from dataplane.placement.tolerance import Tolerance
from dataplane.shards.store.store_health import FaultReason
from dataplane.transport.base import StoreSpace

MAX_WEIGHT = 1e6
_AUDITED = ("store_id", "number", "state", "read_only", "fixed_weight", "fixed_type")
_WITHOUT_ROOM = {
    "drive": "there is no other drive for the shards on this one, and they stay where they are",
    "node": "those on this node would stay there, or go to nodes that have one already",
}


def get_store(number: int, *, region: str | None = None) -> Store:
    """Return the store with the given number. The region can be omitted if the number is unique across regions."""
    stores = Store.objects.select_related("region", "node").filter(number=number)
    if region is not None:
        stores = stores.filter(region=get_region(region))
    found = list(stores[:2])
    if not found:
        raise NoSuchResource("store", str(number))
    if len(found) > 1:
        raise InvalidArgument("store", number, "several regions have a store of this number; name the region too.")
    return found[0]


def set_read_only(store: Store, *, read_only: bool, origin: AuditOrigin) -> Store:
    """Set or clear a store's read-only flag. Nodes apply it within seconds, and existing shards remain readable."""
    return _change(store, "store.set_read_only", origin, read_only=read_only)


def set_drive_type(store: Store, drive_type: str, *, origin: AuditOrigin) -> Store:
    """Set a store's `DriveType`, or use the detected one if `drive_type` is empty."""
    return _change(store, "store.set_type", origin, fixed_type=drive_type)


def reweight(store: Store, weight: float | None, *, origin: AuditOrigin) -> Store:
    """Set a store's relative placement weight, or reset it to the capacity in TiB if `weight` is None.

    Nodes apply the change within seconds, and shards move until their distribution matches the weights.
    """
    if weight is not None and not 0 < weight <= MAX_WEIGHT:
        raise InvalidArgument(
            "weight", weight, f"it must be more than 0 and at most {MAX_WEIGHT:,.0f}; to empty a drive, remove it."
        )
    effective = weight_of(store.capacity_bytes) if weight is None else weight
    return _change(store, "store.reweight", origin, fixed_weight=weight, weight=effective)


def begin_removal(store: Store, *, force: bool = False, origin: AuditOrigin) -> Store:
    """Start moving a store's shards to other stores. The call is idempotent.

    Raises `InvalidArgument` for the last store and, unless `force` is set, if too few stores would remain for objects
    that span all of the region's stores.
    """
    if store.state != StoreState.ACTIVE:
        return store
    with transaction.atomic():
        active = _lock_active(store.region)
        remaining = [record for record in active if record.id != store.store_id]
        if not remaining:
            raise InvalidArgument("drive", store.number, f"it is the region's last drive; {_last_advice(store.region)}")
        if not force:
            _require_room("drive", store.number, store.region, remaining)
        return _change(store, "store.remove", origin, state=StoreState.LEAVING.value)


def check_drainable(node: Node, *, force: bool) -> None:
    """Raise `InvalidArgument` if the other nodes cannot take this node's shards.

    Unless `force` is set, blobs must survive as many nodes afterwards. With one store per node, the step from four
    nodes to three is exempt, because it completes the replacement of a node. Call this in the transaction that marks
    the stores as leaving.
    """
    active = _lock_active(node.region)
    remaining = [record for record in active if record.node_id != node.node_id]
    if len(remaining) == len(active):
        return
    if not remaining:
        reason = f"no other node of the region has a drive; {_last_advice(node.region)}"
        raise InvalidArgument("node", node.node_id, reason)
    if not force:
        _require_room("node", node.node_id, node.region, remaining)


def _last_advice(region: Region) -> str:
    if Region.objects.exclude(pk=region.pk).exists():
        return f"add another one before, or delete the whole region: anvil admin regions delete --name {region.name}"
    return "add another one before."


def leave_with_node(store: Store, *, origin: AuditOrigin) -> Store:
    return _change(store, "store.remove", origin, state=StoreState.LEAVING.value, left_with_node=True)


def reactivate_with_node(store: Store, *, origin: AuditOrigin) -> Store:
    return _change(store, "store.keep", origin, state=StoreState.ACTIVE.value, left_with_node=False)


def _require_room(name: str, value: object, region: Region, remaining: list[StoreRecord]) -> None:
    """Raise `InvalidArgument` if the remaining stores cannot satisfy `MIN_PROFILE` or hold the current stripe."""
    policy, numbers = current_policy(region.name), {store.number for store in remaining}
    # Existing objects also span the stores that have since been made read-only.
    before = replace(policy, stores=tuple(replace(store, read_only=False) for store in policy.stores))
    after = replace(before, stores=tuple(store for store in before.stores if store.number in numbers))
    now, then = before.target, after.target
    if then is None:
        raise InvalidArgument(
            name,
            value,
            f"the remaining {name}s cannot satisfy MIN_PROFILE ({before.floor or '1+0'}), so writes would fail. Add a "
            f"{name} first, or lower MIN_PROFILE on all nodes.",
        )
    left = node_count(remaining) if name == "node" else len(remaining)
    if now is None:
        return
    if before.is_wide:
        # Objects may be re-encoded to a narrower profile if it survives as much. More than twice their size is
        # acceptable only at the lowest tolerance, where the operator has no cheaper choice.
        is_affordable = then.profile.k >= then.profile.m or before.goal == Tolerance(1)
        survives_cell = then.cell_cap <= then.profile.m or now.cell_cap > now.profile.m
        is_safe = before.meets_goal(then) and survives_cell and (name == "drive" or left >= SMALLEST_CLUSTER)
        if now.fits(after.topology) or (is_safe and is_affordable):
            return
        problem = f"need {now.profile.shards} drives with at most {now.node_cap} on a node"
        if now.cell_cap < now.profile.shards:
            problem += f" and {now.cell_cap} in a cell"
        problem += f", to survive the loss of {before.goal} (see `anvil cluster set-tolerance` and MIN_PROFILE)"
    elif now.profile.shards > left and (name, left) != ("node", SMALLEST_CLUSTER):
        problem = f"have their shards on {now.profile.shards}: {_WITHOUT_ROOM[name]}"
    else:
        return
    raise InvalidArgument(
        name,
        value,
        f"{left} {name}s would be left, and objects of the profile {now.profile} {problem}. Add a {name} before, or "
        f"force it: then objects written from now on get the profile {then.profile}.",
    )


def cancel_removal(store: Store, *, origin: AuditOrigin) -> Store:
    """Make a store active again. This does not move back the shards that have already left."""
    if store.left_with_node:
        raise InvalidArgument(
            "drive",
            store.number,
            f"it leaves with its node; end that: anvil admin nodes drain --node {store.node} --cancel",
        )
    return _change(store, "store.keep", origin, state=StoreState.ACTIVE.value)


def end_removal(number: int, *, region: str, origin: AuditOrigin) -> bool:
    """Mark an emptied store as removed. Return False if it is not in the leaving state."""
    with transaction.atomic():
        store = Store.objects.select_for_update(of=("self",)).filter(region__name=region, number=number).first()
        if store is None or store.state != StoreState.LEAVING:
            return False
        _change(store, "store.removed", origin, state=StoreState.REMOVED.value)
    return True


def record_replacement(store_id: str, *, origin: AuditOrigin, path: str) -> None:
    """Record in the audit trail that an empty drive has replaced the store's drive."""
    with transaction.atomic():
        audit.record(origin, "store.replace", store_id, after={"path": path})


def record_heartbeat(
    spaces: Mapping[int, StoreSpace],
    *,
    region: str,
    machine: str = "",
    disk_of: Callable[[int], str] = lambda _: "",
    type_of: Callable[[int], str] = lambda _: "",
) -> None:
    """Record that the given stores are working, with their current space.

    `machine` identifies the host within which their device numbers are unique. `disk_of` names a device's disk,
    and `type_of` its drive type.
    """
    for number, space in sorted(spaces.items()):
        Store.objects.filter(region__name=region, number=number).update(
            last_seen_at=Now(),
            disk=disk_of(space.device),
            detected_type=type_of(space.device),
            **_space_fields(space, machine),
        )


def record_initial_space(store_id: str, space: StoreSpace, *, machine: str) -> None:
    """Record a new store's drive and space, so that capacity totals are meaningful before its first heartbeat."""
    Store.objects.filter(store_id=store_id, last_seen_at=None).update(**_space_fields(space, machine))


def _space_fields(space: StoreSpace, machine: str) -> dict[str, int | str]:
    drive = f"{machine}/{space.device}" if machine and space.device else ""
    return {"capacity_bytes": space.total_bytes, "free_bytes": space.free_bytes, "drive": drive}


def conditions(region: str, *, grace_seconds: float) -> dict[int, StoreCondition]:
    """Return the state, availability and free space of each store in a region, using the database clock."""
    age = ExpressionWrapper(Now() - F("last_seen_at"), output_field=django_fields.DurationField())
    found = {}
    rows = Store.objects.select_related("node__cell").filter(region__name=region).annotate(unseen=age)
    for row in rows.only(*RECORD_FIELDS, *LOSS_FIELDS, "free_bytes", "capacity_bytes", "is_slow"):
        record = record_of(row)
        away = row.unseen is not None and row.unseen.total_seconds() > grace_seconds
        free_bytes = row.free_bytes if row.last_seen_at is not None and recorded_loss(row) is None else -1
        hangs = row.fault == FaultReason.HANGING
        found[row.number] = StoreCondition(
            record,
            StoreState(row.state),
            away,
            free_bytes,
            row.capacity_bytes,
            is_slow=row.is_slow or hangs,
            hangs=hangs,
        )
    return found


def _lock_active(region: Region) -> list[StoreRecord]:
    """Lock and return the region's active stores, so that none can be removed concurrently."""
    Region.objects.select_for_update(no_key=True).get(pk=region.pk)  # A starting node takes its locks in this order.
    rows = Store.objects.select_for_update(of=("self",)).select_related("node__cell")
    return [record_of(row) for row in rows.filter(region=region, state=StoreState.ACTIVE.value)]


def _change(store: Store, action: str, origin: AuditOrigin, **values: object) -> Store:
    """Update a store's fields and write an audit entry, unless no audited field changes."""
    with transaction.atomic():
        # The default ordering joins the region, which must not be locked after the store.
        locked = Store.objects.select_for_update(of=("self",)).filter(pk=store.pk).first()
        if locked is None:
            raise NoSuchResource("store", str(store.number))
        before = audit.snapshot(locked, *_AUDITED)
        for field, value in values.items():
            setattr(locked, field, value)
        after = audit.snapshot(locked, *_AUDITED)
        if after != before:
            locked.save(update_fields=list(values))
            audit.record(origin, action, locked.store_id, before=before, after=after)
    return Store.objects.select_related("region", "node").get(pk=store.pk)
