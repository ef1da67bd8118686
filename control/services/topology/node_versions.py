"""Keeps nodes of the last release away from encrypted indexes, PersonalDB entries and vector metadata."""

from __future__ import annotations

from django.db import transaction

from control.models import Node, NodeState, Region

LAST_RELEASE = "0.4."
"""The beginning of the versions that may run beside this one."""


def exclude_last_release(region: str) -> list[str]:
    """Return the region's nodes of version 0.4. If there are none, a trigger refuses that version from now on.

    Call this before writing data that they cannot read.
    """
    with transaction.atomic():
        row = Region.objects.select_for_update(no_key=True).get(name=region)
        nodes = Node.objects.filter(region=row, version__startswith=LAST_RELEASE).exclude(state=NodeState.REMOVED)
        if not (node_ids := list(nodes.values_list("node_id", flat=True))) and not row.has_encrypted_content:
            row.has_encrypted_content = True
            row.save(update_fields=["has_encrypted_content"])
    return node_ids
