"""Pauses what a copy of a deployment would change in other systems, and reports it until it has been resumed."""

from __future__ import annotations

from typing import Any, Final

from django.db.models import F, QuerySet
from django.db.models.functions import Now

from control.models import BackupSchedule, Remote, Webhook
from control.services.accounts.destination_pause import resume_command
from control.services.topology import regions
from dataplane.contracts.paused_regions import RESUME_COMMAND
from dataplane.metadata.models import LeaseRow, TierRow

NAME: Final = "paused-copy"
"""The name of a lease that is never acquired. Its cursor has the IDs of the paused rows, by kind."""


def _destinations(region: str) -> dict[str, QuerySet[Any]]:
    return {
        "tiers": TierRow.objects.all(),
        "schedules": BackupSchedule.objects.filter(region__name=region),
        "remotes": Remote.objects.select_related("tenant"),
        "webhooks": Webhook.objects.select_related("tenant"),
    }


def pause(region: str) -> None:
    """Pause the tiers, backup schedules, remotes, webhooks and calls to other regions. This can be repeated."""
    regions.pause_calls(region)
    destinations, paused = _destinations(region), _still_paused(region)
    ids = {
        kind: [*rows.filter(paused=False).values_list("pk", flat=True), *(row.pk for row in paused.get(kind, ()))]
        for kind, rows in destinations.items()
    }
    fields = {"holder": "", "token": 0, "expires": Now(), "cursor": ids}
    LeaseRow.objects.update_or_create(name=NAME, defaults=fields)  # First, so that nothing is paused unreported.
    TierRow.objects.update(paused=True, revision=F("revision") + 1)
    for rows in destinations.values():
        rows.update(paused=True)


def forget_resumed(region: str) -> None:
    """Forget what has been resumed, so that a later pause is not attributed to the copy."""
    ids = {kind: [row.pk for row in rows] for kind, rows in _still_paused(region).items()}
    LeaseRow.objects.filter(name=NAME).update(cursor=ids)


def problem(region: str) -> str:
    """Return the message for the cluster's status, or "" if nothing that `pause` has paused is still waiting."""
    commands = [f"`{resume_command(row)}`" for rows in _still_paused(region).values() for row in rows]
    if regions.paused():
        commands.append(f"`{RESUME_COMMAND}`")
    if not commands:
        return ""
    return (
        "This deployment was started from a copy, so its tiers, backup schedules, remotes, webhooks and calls to "
        "other regions were paused. In a drill, leave them paused. If it replaces the original, stop that for good, "
        f"and then run: {', '.join(commands)}."
    )


def _still_paused(region: str) -> dict[str, list[Any]]:
    ids = LeaseRow.objects.filter(name=NAME).values_list("cursor", flat=True).first() or {}
    return {
        kind: list(rows.filter(paused=True, pk__in=ids[kind]))
        for kind, rows in _destinations(region).items()
        if ids.get(kind)
    }
