"""Remembers the settings of APPLY_FILE that starting nodes have skipped, until a run of that file applies them all."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from django.db import router, transaction
from django.db.models.functions import Now

from control.models import Node, NodeState
from dataplane.metadata.models import LeaseRow

NAME: Final = "skipped-settings"
"""The name of a lease that is never acquired. Its cursor has the last incomplete run of each node, by its actor."""
_MAX_SHOWN: Final = 5


def record(actor: str, file_names: Sequence[str] = (), reasons: Sequence[str] = ()) -> None:
    """Replace what is known of the actor's earlier run, and of all runs of the file that has these names."""
    if not reasons and not _runs():
        return
    fresh = {"holder": "", "token": 0, "expires": Now(), "cursor": {}}
    with transaction.atomic(using=router.db_for_write(LeaseRow)):
        LeaseRow.objects.select_for_update().get_or_create(name=NAME, defaults=fresh)
        runs = {who: run for who, run in _runs().items() if who != actor and set(file_names).isdisjoint(run["names"])}
        if reasons:
            runs[actor] = {"names": list(file_names), "count": len(reasons), "reasons": list(reasons[:_MAX_SHOWN])}
        LeaseRow.objects.filter(name=NAME).update(cursor=runs)


def problems() -> list[str]:
    """Return the messages for the cluster's status."""
    if not (runs := _runs()):
        return []
    removed = {f"node:{node.node_id}" for node in Node.objects.filter(state=NodeState.REMOVED)}
    return [_problem(run) for actor, run in runs.items() if actor not in removed]


def _problem(run: dict[str, Any]) -> str:
    file = run["names"][-1] if run["names"] else "FILE"
    more = f" The node's log has {run['count'] - _MAX_SHOWN} more." if run["count"] > _MAX_SHOWN else ""
    return (
        f"A starting node has skipped settings of APPLY_FILE. {' '.join(run['reasons'])}{more} Correct the file if "
        f"necessary, and run `anvil apply {file}`."
    )


def _runs() -> dict[str, Any]:
    return LeaseRow.objects.filter(name=NAME).values_list("cursor", flat=True).first() or {}
