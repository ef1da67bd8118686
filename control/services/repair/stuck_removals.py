"""Finds the stores that are being removed and cannot be emptied, from the scan that also feeds the alert."""

from __future__ import annotations

from typing import Final

from django.db import DatabaseError, InterfaceError

from control.deployment import get_deployment_or_none
from control.models import Store
from control.services.repair.repair import pass_states
from control.services.topology.failure_tolerance import current_policy
from dataplane.contracts.storage import StoreState
from dataplane.jobs.scans.pass_names import MOVES, REBALANCE, STUCK
from dataplane.jobs.scans.passes import PassState

ADVICE: Final = "Add another drive, or cancel the removal. Until then, leave this one in place."


def problem(store: Store) -> str:
    """Return why the store cannot be emptied, or "" if it can or this node cannot find out."""
    deployment = get_deployment_or_none()
    if store.state != StoreState.LEAVING or deployment is None or deployment.regional.region != store.region.name:
        return ""
    try:
        (moves, _), (rebalance, _) = pass_states([MOVES, REBALANCE]).values()
    except DatabaseError, InterfaceError:
        return ""
    if moves.last is None or not (shards := moves.last.counts.get(f"{store.number}/{STUCK}")):
        return ""
    if current_policy(store.region.name).is_wide and not _has_finished(rebalance, store, before=moves.last.began):
        return ""  # Re-encoding may yet take the objects off this store.
    return f"Drive {store.number} cannot be emptied: no other drive can take {shards:,} of its shards."


def _has_finished(rebalance: PassState, store: Store, *, before: float) -> bool:
    is_current = rebalance.began is None and rebalance.about.get(str(store.number)) == StoreState.LEAVING
    return is_current and rebalance.last is not None and rebalance.last.ended <= before
