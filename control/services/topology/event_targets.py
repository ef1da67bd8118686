"""Records the event targets in each node's environment, and disables those that no node defines any longer.

Their queued events are kept, because variables may be missing by mistake.
"""

from __future__ import annotations

from collections.abc import Collection

from django.db import transaction

from control.models import Node, NodeState, Webhook
from control.services import audit
from control.services.origin import AuditOrigin


def record(node: Node, names: Collection[str]) -> None:
    """Record the targets that a starting node defines. Call it before they are created or enabled."""
    Node.objects.filter(pk=node.pk).update(event_targets={"version": node.version, "names": sorted(names)})


def disable_undefined(*, origin: AuditOrigin) -> dict[Webhook, list[Node]]:
    """Disable the targets that no node of any region defines. A stopped node counts until it is removed.

    Return each target that was enabled, with the nodes that may define it.
    """
    with transaction.atomic():
        # Only targets from variables have a colon in their name. A node that enables one waits for this lock.
        targets = Webhook.objects.filter(name__contains=":", enabled=True).select_related("tenant").order_by("pk")
        locked = list(targets.select_for_update(of=("self",)))
        nodes = list(Node.objects.exclude(state=NodeState.REMOVED)) if locked else []
        found = {target: [node for node in nodes if _may_define(node, target.name)] for target in locked}
        for target in (target for target in locked if not found[target]):
            before = audit.snapshot(target, "name", "enabled")
            target.enabled, target.lacks_variables = False, True
            target.save(update_fields=["enabled", "lacks_variables"])
            after = audit.snapshot(target, "name", "enabled", "lacks_variables")
            audit.record(origin, "webhook.update", str(target), tenant=target.tenant.name, before=before, after=after)
    return found


def _may_define(node: Node, name: str) -> bool:
    """Releases before 0.5.0 record no targets, so a node that last started with one may define any."""
    recorded = node.event_targets
    return recorded is None or recorded["version"] != node.version or name in recorded["names"]
