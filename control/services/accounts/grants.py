"""Grants and revokes app permissions. Changes reach all workers within a second."""

from __future__ import annotations

from django.db import transaction

from control.models import App, Grant
from control.naming import validate_action, validate_resource
from control.services import audit
from control.services.accounts.grant_checks import require_matchable
from control.services.invalidations import InvalidationKind, publish_invalidation
from control.services.origin import AuditOrigin
from dataplane.errors import NoSuchResource, QuotaExceeded

GRANTS_PER_APP_LIMIT = 1_000
"""The maximum number of grants per app. All are loaded with its principal and scanned for each authorization."""


def grant(app: App, *, action: str, resource: str, origin: AuditOrigin) -> tuple[Grant, bool]:
    """Grant an action on a resource, and return the grant and whether it was created. The call is idempotent."""
    validate_action(action)
    validate_resource(resource)
    with transaction.atomic():
        owner = _locked(app)
        row = owner.grants.filter(action=action, resource=resource).first()
        if row is not None:
            return row, False
        require_matchable(action, resource)  # A grant that an earlier version stored can still be repeated.
        if owner.grants.count() >= GRANTS_PER_APP_LIMIT:
            raise QuotaExceeded("The number of grants of an app", GRANTS_PER_APP_LIMIT)
        row = Grant.objects.create(app=owner, action=action, resource=resource)
        _record(origin, "policy.grant", owner, after={"action": action, "resource": resource})
        publish_invalidation(InvalidationKind.APP, owner.pk)
    return row, True


def revoke(app: App, *, action: str, resource: str, origin: AuditOrigin) -> None:
    """Revoke a grant. Raises `NoSuchResource` unless both action and resource match exactly."""
    with transaction.atomic():
        owner = _locked(app)
        deleted, _ = owner.grants.filter(action=action, resource=resource).delete()
        if not deleted:
            raise NoSuchResource("grant", f"{action} on {resource} of {owner.tenant.name}/{owner.name}")
        _record(origin, "policy.revoke", owner, before={"action": action, "resource": resource})
        publish_invalidation(InvalidationKind.APP, owner.pk)


def _locked(app: App) -> App:
    row = App.objects.select_for_update(of=("self",)).select_related("tenant").filter(pk=app.pk).first()
    if row is None:
        raise NoSuchResource("app", app.name)
    return row


def _record(origin: AuditOrigin, action: str, app: App, **states: dict[str, object]) -> None:
    audit.record(origin, action, f"{app.tenant.name}/{app.name}", tenant=app.tenant.name, **states)
