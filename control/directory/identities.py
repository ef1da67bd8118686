"""Converts app and role rows to the data plane's principals, including their policies.

A principal that authorizes requests must be read from one snapshot, or it could get a new Allow without its Deny.
"""

from __future__ import annotations

from dataclasses import replace

from django.db.models import Q

from control.models import AdminUser, App, Credential, IamRole, OpenIdProvider, Role
from control.services.accounts import bucket_access, external_identities
from control.services.accounts.limits import rates_of
from control.services.iam import managed_policies
from control.services.iam.policy_sources import policies_of
from control.services.snapshot import read_snapshot
from dataplane.access.policy.identity import IdentityPolicies, merge_policies, read_stored_policy
from dataplane.access.sessions import limited_policies
from dataplane.contracts.identity import PrincipalKind, ServiceAccount
from dataplane.contracts.principals import Grant, Principal


def app_principal(app: App, access_key: str, *, accountless_tenant: str) -> Principal:
    """Return the principal for an app. `app.tenant` should already be loaded, to avoid another query."""
    grants = tuple(Grant(action, resource) for action, resource in app.grants.values_list("action", "resource"))
    return Principal(
        tenant_id=app.tenant_id,
        tenant_name=app.tenant.name,
        app_id=app.pk,
        app_name=app.name,
        access_key=access_key,
        grants=(*grants, *bucket_access.grants_of(app)),
        path=app.path,
        tags=_tags(app),
        policies=_policies(app),
        accountless=app.tenant.name == accountless_tenant,
        rates=rates_of(app.tenant),
        quota_bytes=app.tenant.quota_bytes,
    )


def credential_principal(row: Credential, *, accountless_tenant: str) -> Principal:
    """Return the principal for an access key: its app, within the limits of a service account."""
    principal = app_principal(row.app, row.access_key, accountless_tenant=accountless_tenant)
    expires = None if row.expires_at is None else row.expires_at.timestamp()
    return replace(
        principal,
        credential_id=row.pk,
        secret_version=round(row.rotated_at.timestamp() * 1_000_000),
        service_account=ServiceAccount(row.access_key, bool(row.policy), expires) if row.service_account else None,
        policies=limited_policies(principal, [row.policy]) if row.policy else principal.policies,
    )


def role_principal(role: IamRole, *, accountless_tenant: str) -> Principal:
    return Principal(
        tenant_id=role.tenant_id,
        tenant_name=role.tenant.name,
        app_id=role.pk,
        app_name=role.name,
        access_key="",
        kind=PrincipalKind.ROLE,
        path=role.path,
        tags=_tags(role),
        policies=_policies(role),
        accountless=role.tenant.name == accountless_tenant,
        rates=rates_of(role.tenant),
        quota_bytes=role.tenant.quota_bytes,
    )


@read_snapshot()
def load_app(app_id: int, accountless_tenant: str) -> Principal | None:
    rows = App.objects.select_related("tenant", "boundary").filter(pk=app_id, enabled=True, tenant__enabled=True)
    row = rows.first()
    return None if row is None else app_principal(row, "", accountless_tenant=accountless_tenant)


@read_snapshot()
def load_role(role_id: str, accountless_tenant: str) -> Principal | None:
    row = IamRole.objects.select_related("tenant", "boundary").filter(pk=role_id, tenant__enabled=True).first()
    return None if row is None else role_principal(row, accountless_tenant=accountless_tenant)


def console_user_stamp(user: AdminUser) -> str:
    """Return a string that identifies a console user together with the user's current role and tenant.

    A member's stamp also changes with the password or secret key, so that a reset revokes their temporary credentials.
    """
    stamp = f"{user.pk}:{user.role}:{user.tenant_id or ''}{user.generation_suffix}"
    return f"{stamp}:{user.secret_version}" if user.is_member else stamp


def load_console_user(stamp: str) -> str | None:
    """Return the stamp if it is still that of an active user, else None."""
    user = AdminUser.objects.filter(pk=stamp.partition(":")[0], is_active=True).first()
    return stamp if user is not None and user.can_sign_in and console_user_stamp(user) == stamp else None


def is_administrator(user_id: int, tenant_id: int) -> bool:
    """Return whether the console user is active and may change the tenant's buckets."""
    roles = Q(role=Role.SUPER_ADMIN) | Q(role=Role.TENANT_ADMIN, tenant_id=tenant_id)
    return AdminUser.objects.filter(roles, pk=user_id, is_active=True).exists()


def load_external_source(key: str) -> str | None:
    """Return the key `PROVIDER_ID/STAMP` if the provider exists and the person's stamp is current. LDAP has ID 0."""
    provider_id, _, stamp = key.partition("/")
    has_provider = provider_id == "0" or OpenIdProvider.objects.filter(pk=provider_id).exists()
    return key if has_provider and external_identities.is_current(stamp) else None


def _policies(owner: App | IamRole) -> IdentityPolicies | None:
    found, boundary = policies_of(owner), owner.boundary
    if not found and boundary is None:
        return None
    limits = () if boundary is None else (read_stored_policy(managed_policies.text_of(boundary)),)
    return IdentityPolicies(merge_policies(read_stored_policy(source.text) for source in found), limits)


def _tags(row: App | IamRole) -> dict[str, tuple[str, ...]]:
    return {key: (value,) for key, value in row.tags.items()}
