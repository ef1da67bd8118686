"""Reports when stores were registered. Files older than a store's registration were written elsewhere."""

from __future__ import annotations

from control.models import Store


def registration_times(region: str) -> dict[int, float]:
    """Return each store's registration time by store number, in Unix seconds on the database clock."""
    rows = Store.objects.filter(region__name=region).values_list("number", "created_at")
    return {number: created_at.timestamp() for number, created_at in rows}
