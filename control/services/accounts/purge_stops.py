"""Stops purges before their end. The tenants stay disabled, and keep whatever has not been deleted yet.

Each region gives the retired buckets their states back once it sees that the order is gone.
"""

from __future__ import annotations

from typing import Any, Final

from control.models import AuditEntry, BucketPhase, PurgePhase, Tenant
from control.services.origin import AuditOrigin

BEGIN_ACTION: Final = "tenant.begin_purge"
_ACTION: Final = "tenant.stop_purge"
_RESTORE: Final = AuditOrigin("command:restore", "The order came from a backup or a snapshot.")
_STOP: Final = f"""
    WITH orders AS (
        DELETE FROM control_tenantpurge WHERE tenant_id = coalesce(%(tenant)s::bigint, tenant_id)
        RETURNING tenant_id, phase
    )
    , stopped AS (
        SELECT id, name FROM control_tenant
        WHERE id IN (SELECT tenant_id FROM orders WHERE phase = '{PurgePhase.DELETING}')
    )
    , buckets AS (
        UPDATE control_bucket SET state = '{BucketPhase.READY}'
        WHERE tenant_id IN (SELECT id FROM stopped) AND state = '{BucketPhase.DELETING}'
    )
    INSERT INTO control_auditentry (actor, action, target, tenant, reason, request_id)
    SELECT %(actor)s, '{_ACTION}', name, name, %(reason)s, %(request_id)s FROM stopped
    """  # noqa: S608 - it is built from constants


def stop(cursor: Any, tenant_id: int | None, origin: AuditOrigin) -> None:
    """Withdraw the orders for one tenant, or for all, in the cursor's transaction."""
    fields = {"actor": origin.actor[:255], "reason": origin.reason, "request_id": origin.request_id[:64]}
    cursor.execute(_STOP, {"tenant": tenant_id, **fields})


def stop_restored(cursor: Any) -> None:
    """Withdraw all orders in the transaction that has loaded them. Nobody has confirmed them for the restored data."""
    stop(cursor, None, _RESTORE)


def describe() -> list[str]:
    """Return a message for each tenant whose purge has been stopped, and that nobody has changed or purged since."""
    entries = AuditEntry.objects.filter(action__in=(_ACTION, BEGIN_ACTION, "tenant.create", "tenant.update"))
    stopped = entries.filter(action=_ACTION).values("tenant")
    return [
        f"The purge of the tenant {name!r} has been stopped, and may have deleted some of its data. Finish it with "
        f"`anvil admin tenants delete --name {name} --purge --yes`, or keep the rest with `anvil admin tenants enable "
        f"--name {name}`."
        for name in Tenant.objects.filter(enabled=False, name__in=stopped).values_list("name", flat=True)
        if entries.filter(tenant=name).latest("created_at", "pk").action == _ACTION
    ]
