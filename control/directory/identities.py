"""Loads access keys, apps and roles as the data plane's principals, including their policies.

One statement reads all of a principal. With several, it could get a new Allow without the Deny that preceded it.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from django.db.models import Q

from control.directory.keyed_query import KeyedQuery
from control.models import AdminUser, App, IamRole, OpenIdProvider, Role, Tenant
from control.models import Credential as CredentialRow
from control.services.accounts import credentials, external_identities
from control.services.accounts.app_entries import ENTRIES_SQL, read_entries
from control.services.accounts.limits import RATE_FIELDS, rates_of
from control.services.iam.policy_sources import APP_POLICIES_SQL, BOUNDARY_SQL, ROLE_POLICIES_SQL, read_sources
from dataplane.access.actions import WILDCARD
from dataplane.access.policy.identity import IdentityPolicies, merge_policies, read_stored_policy
from dataplane.access.sessions import limited_policies
from dataplane.contracts.identity import PrincipalKind, ServiceAccount
from dataplane.contracts.principals import ADMINISTRATOR, Credential, Grant, Principal
from dataplane.crypto.keys import KeyRing
from dataplane.errors import NoSuchResource

_OWNER_COLUMNS: Final = f"""
    owner.id, owner.name, owner.path, owner.tags::json, owner.tenant_id, tenant.name AS tenant_name, tenant.quota_bytes,
    tenant.regions::json, {", ".join(RATE_FIELDS)}, {BOUNDARY_SQL} AS boundary
"""
_APP_COLUMNS: Final = f"""
    {_OWNER_COLUMNS}, false AS is_role, {APP_POLICIES_SQL} AS policies, {ENTRIES_SQL} AS entries,
    (SELECT json_agg(ARRAY[action, resource] ORDER BY action, resource) FROM control_grant WHERE app_id = owner.id)
        AS grants
"""
_APPS: Final = KeyedQuery(
    "apps",
    f"""
    SELECT {_APP_COLUMNS}, owner.enabled AND tenant.enabled AS enabled
    FROM control_app AS owner JOIN control_tenant AS tenant ON tenant.id = owner.tenant_id
    WHERE owner.id = wanted.key::bigint
    """,
)
_ROLES: Final = KeyedQuery(
    "roles",
    f"""
    SELECT {_OWNER_COLUMNS}, true AS is_role, {ROLE_POLICIES_SQL} AS policies, tenant.enabled
    FROM control_iamrole AS owner JOIN control_tenant AS tenant ON tenant.id = owner.tenant_id
    WHERE owner.id = wanted.key::bigint
    """,
)
_CREDENTIALS: Final = KeyedQuery(
    "credentials",
    f"""
    SELECT {_APP_COLUMNS}, credential.enabled AND owner.enabled AND tenant.enabled AS enabled,
        credential.id AS credential_id, access_key, sealed_secret, rotated_at, expires_at, service_account, policy,
        CASE WHEN service_account THEN service_key_id ELSE key_id END AS server_key_id
    FROM control_credential AS credential
    JOIN control_app AS owner ON owner.id = credential.app_id
    JOIN control_tenant AS tenant ON tenant.id = owner.tenant_id
    WHERE access_key = wanted.key
    """,
)


def load_credentials(
    access_keys: Sequence[str], key_ring: KeyRing, accountless_tenant: str, *, prepare: bool = False
) -> dict[str, Credential | Exception]:
    def build(row: Any) -> Credential:
        secret = credentials.decrypt_secret(row, key_ring=key_ring)
        return Credential(row.access_key, secret, _key_principal(row, accountless_tenant))

    return _build_enabled(_CREDENTIALS.rows(access_keys, prepare=prepare), build)


def load_apps(
    ids: Sequence[str], accountless_tenant: str, *, prepare: bool = False
) -> dict[str, Principal | Exception]:
    return _build_enabled(_APPS.rows(ids, prepare=prepare), lambda row: _principal(row, "", accountless_tenant))


def load_roles(
    ids: Sequence[str], accountless_tenant: str, *, prepare: bool = False
) -> dict[str, Principal | Exception]:
    return _build_enabled(_ROLES.rows(ids, prepare=prepare), lambda row: _principal(row, "", accountless_tenant))


def load_administrator(tenant_id: str, accountless_tenant: str) -> Principal | None:
    """Return the principal of a console administrator in a tenant, or None if the tenant is gone or disabled.

    It has every grant there. The bucket's policy, the tenant's limits and object lock still apply to it.
    """
    tenant = Tenant.objects.filter(pk=tenant_id, enabled=True).first()
    if tenant is None:
        return None
    return Principal(
        tenant_id=tenant.pk,
        tenant_name=tenant.name,
        app_id=0,
        app_name=ADMINISTRATOR,
        access_key="",
        grants=(Grant(WILDCARD, WILDCARD),),
        accountless=tenant.name == accountless_tenant,
        rates=rates_of(tenant),
        quota_bytes=tenant.quota_bytes,
        regions=None if tenant.regions is None else tuple(tenant.regions),
    )


def app_principal(app: App, access_key: str, *, accountless_tenant: str) -> Principal:
    """Return the principal for an app, even if it is disabled."""
    return _principal(_row(_APPS, "app", str(app.pk)), access_key, accountless_tenant)


def credential_principal(row: CredentialRow, *, accountless_tenant: str) -> Principal:
    """Return the principal for an access key, even if it is disabled."""
    return _key_principal(_row(_CREDENTIALS, "credential", row.access_key), accountless_tenant)


def role_principal(role: IamRole, *, accountless_tenant: str) -> Principal:
    return _principal(_row(_ROLES, "role", str(role.pk)), "", accountless_tenant)


def console_user_stamp(user: AdminUser) -> str:
    """Return a string that identifies a console user together with the user's current role and tenant.

    A member's stamp also changes with the password or secret key, so that a reset revokes their temporary credentials.
    """
    stamp = f"{user.pk}:{user.role}:{user.tenant_id or ''}{user.generation_suffix}"
    return f"{stamp}:{user.secret_version}" if user.is_member else stamp


def load_console_user(key: str) -> str | None:
    """Return the key `STAMP[/SECRET_VERSION]` if it is still that of an active user, else None."""
    stamp, _, version = key.partition("/")
    user = AdminUser.objects.filter(pk=stamp.partition(":")[0], is_active=True).first()
    if user is None or not user.can_sign_in:
        return None
    return key if console_user_stamp(user) == stamp and version in ("", user.secret_version) else None


def is_administrator(user_id: int, tenant_id: int) -> bool:
    """Return whether the console user is active and may change the tenant's buckets."""
    roles = Q(role=Role.SUPER_ADMIN) | Q(role=Role.TENANT_ADMIN, tenant_id=tenant_id)
    return AdminUser.objects.filter(roles, pk=user_id, is_active=True).exists()


def load_external_source(key: str) -> str | None:
    """Return the key `PROVIDER_ID/STAMP[/narrow]` if the provider exists and the person's stamp is current.

    LDAP has ID 0. The suffix stands for `SessionSource.has_narrow_trust`.
    """
    provider_id, stamp, *narrow = key.split("/")
    providers = OpenIdProvider.objects.filter(Q() if narrow else Q(admitted_strangers=False), pk=provider_id)
    has_provider = provider_id == "0" or providers.exists()
    return key if has_provider and external_identities.is_current(stamp) else None


def _row(query: KeyedQuery, what: str, key: str) -> Any:
    row = query.rows([key]).get(key)
    if row is None:
        raise NoSuchResource(what, key)
    return row


def _build_enabled[V](rows: Mapping[str, Any], build: Callable[[Any], V]) -> dict[str, V | Exception]:
    """Convert the enabled rows. An error, such as a secret that cannot be decrypted, affects only its own key."""
    built: dict[str, V | Exception] = {}
    for key, row in rows.items():
        if row.enabled:
            try:
                built[key] = build(row)
            except Exception as error:
                built[key] = error
    return built


def _principal(row: Any, access_key: str, accountless_tenant: str) -> Principal:
    return Principal(
        tenant_id=row.tenant_id,
        tenant_name=row.tenant_name,
        app_id=row.id,
        app_name=row.name,
        access_key=access_key,
        grants=() if row.is_role else _grants(row),
        kind=PrincipalKind.ROLE if row.is_role else PrincipalKind.USER,
        path=row.path,
        tags={key: (value,) for key, value in row.tags.items()},
        policies=_policies(row),
        accountless=row.tenant_name == accountless_tenant,
        rates=rates_of(row),
        quota_bytes=row.quota_bytes,
        regions=None if row.regions is None else tuple(row.regions),
    )


def _key_principal(row: Any, accountless_tenant: str) -> Principal:
    """Return the principal of an access key: its app, within the limits of a service account."""
    principal = _principal(row, row.access_key, accountless_tenant)
    expires = None if row.expires_at is None else row.expires_at.timestamp()
    return replace(
        principal,
        credential_id=row.credential_id,
        secret_version=round(row.rotated_at.timestamp() * 1_000_000),
        service_account=ServiceAccount(row.access_key, bool(row.policy), expires) if row.service_account else None,
        policies=limited_policies(principal, [row.policy]) if row.policy else principal.policies,
    )


def _grants(row: Any) -> tuple[Grant, ...]:
    own = (Grant(action, resource) for action, resource in row.grants or ())
    return (*own, *(grant for entry in read_entries(row.entries) for grant in entry.grants()))


def _policies(row: Any) -> IdentityPolicies | None:
    own = [read_stored_policy(source.text) for source in read_sources(row.policies)]
    limits = tuple(read_stored_policy(source.text) for source in read_sources(row.boundary))
    return IdentityPolicies(merge_policies(own), limits) if own or limits else None
