"""Creates, enables, disables and deletes apps, and resets their secrets."""

from __future__ import annotations

from django.db import IntegrityError, transaction
from django.db.models import Q, QuerySet

from control.compiled_query import CompiledQuery
from control.global_copy.link import LINK
from control.models import AdminUser, App, AuditEntry, DisabledBy, Role, Tenant
from control.naming import validate_name
from control.services import audit
from control.services.accounts import credentials, external_identities
from control.services.accounts.credentials import IssuedCredential
from control.services.constraints import violated_constraint
from control.services.invalidations import InvalidationKind, publish_invalidation
from control.services.names import reuse
from control.services.origin import AuditOrigin
from dataplane.access.policy.former_names import HeldName, NameKind
from dataplane.crypto.keys import KeyRing
from dataplane.errors import AlreadyExists, InvalidArgument, NoSuchResource

_AUDITED = ("name", "enabled")


def create(
    tenant: Tenant,
    name: str,
    *,
    key_ring: KeyRing,
    origin: AuditOrigin,
    access_key: str | None = None,
    secret_key: str | None = None,
) -> IssuedCredential:
    """Create an app without permissions and return its first credential. The app is `.credential.app`."""
    validate_name(name, argument="app name")
    with transaction.atomic():
        app = insert(tenant, name, origin=origin)
        return credentials.issue(app, key_ring=key_ring, origin=origin, access_key=access_key, secret_key=secret_key)


def insert(tenant: Tenant, name: str, *, origin: AuditOrigin) -> App:
    """Create an app without permissions or credentials. The caller validates the name."""
    try:
        with transaction.atomic():
            # Lock the tenant so that it cannot be deleted before the app is inserted.
            owner = Tenant.objects.select_for_update(no_key=True).filter(pk=tenant.pk).first()
            if owner is None:
                raise NoSuchResource("tenant", tenant.name)
            app = App.objects.create(tenant=owner, name=name)
            reuse.claim(HeldName(NameKind.APP, owner.name, name), origin=origin)
            _record(origin, "app.create", app, after=audit.snapshot(app, *_AUDITED))
            return app
    except IntegrityError as error:
        if violated_constraint(error) == "app_tenant_name_unique":
            raise AlreadyExists("app", f"{tenant.name}/{name}") from error
        raise


def set_enabled(app: App, *, enabled: bool, origin: AuditOrigin) -> App:
    with transaction.atomic():
        row = _locked(app)
        if not enabled:  # The provider must not enable the app again by lifting a suspension.
            app.console_users.filter(suspended=True).update(suspended=False)
        if row.enabled != enabled or (not enabled and not origin.is_node and LINK.keep_disabled(row)):
            before = audit.snapshot(row, *_AUDITED)
            row.enabled, row.disabled_by = enabled, DisabledBy.ADMINISTRATOR
            row.save(update_fields=["enabled", "disabled_by"])
            _record(origin, "app.update", row, before=before, after=audit.snapshot(row, *_AUDITED))
            publish_invalidation(InvalidationKind.APP, row.pk)
    return row


def reset_secret(
    app: App, *, key_ring: KeyRing, origin: AuditOrigin, access_key: str | None = None, secret_key: str | None = None
) -> IssuedCredential:
    """Replace the secret of an app's credential. `access_key` is required if the app has several."""
    rows = app.credentials.select_related("app__tenant").order_by("pk")
    found = list(rows.filter(service_account=False) if access_key is None else rows.filter(access_key=access_key))
    if not found:
        raise NoSuchResource("credential", access_key or f"of the app {app.name}")
    if len(found) > 1:
        keys = ", ".join(credential.access_key for credential in found)
        raise InvalidArgument("client id", "", f"the app {app.name!r} has several credentials; name one of {keys}.")
    return credentials.reset_secret(found[0], key_ring=key_ring, origin=origin, secret_key=secret_key)


def delete(app: App, *, origin: AuditOrigin) -> None:
    """Delete an app with its credentials and grants, and the members who act as it. This takes effect in a second."""
    with transaction.atomic():
        row = _locked(app)
        grants = [str(grant) for grant in row.grants.all()]
        access_keys = [credential.access_key for credential in row.credentials.all()]
        before = {**audit.snapshot(row, *_AUDITED), "access_keys": access_keys, "grants": grants}
        entry = _record(origin, "app.delete", row, before=before)
        for credential in row.credentials.select_for_update(of=("self",)).order_by("pk"):
            credentials.record_revocation(credential, entry)
        publish_invalidation(InvalidationKind.APP, row.pk)
        for member in members_deleted_with(row):
            audit.record(
                origin,
                "user.delete",
                member.username,
                tenant=member.tenant_name,
                before=audit.snapshot(member, "username", "role"),
            )
            member.delete()
            if member.is_external:
                external_identities.revoke_sessions(member.issuer, member.subject, keep_grant=False)
        row.delete()
        reuse.release(HeldName(NameKind.APP, row.tenant.name, row.name), origin=origin)


def members_deleted_with(app: App) -> QuerySet[AdminUser]:
    """Return the members who act as the app. A deactivated external account stays, or a sign-in would replace it."""
    return app.console_users.filter(role=Role.MEMBER).exclude(~Q(issuer=""), credential=None, is_active=False)


@CompiledQuery
def _lock_owners(app_id: int) -> QuerySet[AdminUser]:
    return AdminUser.objects.filter(app_id=app_id, credential=None).select_for_update(no_key=True)


@CompiledQuery
def _lock_app(app_id: int) -> QuerySet[App]:
    return App.objects.select_for_update(of=("self",)).select_related("tenant").filter(pk=app_id).order_by()


def _locked(app: App) -> App:
    """Lock the person who owns the app, if any, and then the app. `admin_users` takes these locks in the same order."""
    _lock_owners(app.pk)
    row = _lock_app.first(app.pk)
    if row is None:
        raise NoSuchResource("app", app.name)
    return row


def _record(origin: AuditOrigin, action: str, app: App, **states: dict[str, object]) -> AuditEntry:
    return audit.record(origin, action, f"{app.tenant.name}/{app.name}", tenant=app.tenant.name, **states)
