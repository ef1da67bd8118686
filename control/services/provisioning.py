"""Populates an empty global database with a region, a tenant, an app with full access and a console user.

Provisioning is idempotent and safe when several nodes start at once. The tenant and app are created only if no tenant
exists, and the user only if no user exists, so defaults that an administrator has replaced are not recreated.
"""

from __future__ import annotations

import secrets
from collections.abc import Collection
from dataclasses import dataclass, field

from django.contrib.auth.hashers import PBKDF2PasswordHasher
from django.db import transaction

from control import naming
from control.models import (
    AdminUser,
    App,
    AppliedFile,
    Bucket,
    Credential,
    DeploymentState,
    DisabledBy,
    RevokedSecret,
    Role,
    Tenant,
)
from control.models.tenant import DEFAULT_BUCKET_LIMIT
from control.services.accounts import admin_users, apps, grants, revoked_secrets, tenants
from control.services.accounts.credentials import new_access_key, new_secret_key
from control.services.origin import NODE_ACTOR_PREFIX, AuditOrigin
from control.services.provisioning_lock import lock_provisioning
from control.services.topology import regions
from dataplane.crypto.keys import KeyRing
from dataplane.metadata.models import ObjectVersionRow

DEFAULT_TENANT = naming.DEFAULT_TENANT
DEFAULT_APP = "root"
DEFAULT_USER = "admin"

_RANDOM_PASSWORD_ITERATIONS = 1000


@dataclass(frozen=True, slots=True)
class InitialSecrets:
    """The initial credentials that a node writes to `credentials.env`.

    They are generated before provisioning so that the file can be written first, and a crash cannot lose a secret.
    """

    client_id: str
    client_secret: str = field(repr=False)
    admin_username: str
    admin_password: str = field(repr=False)
    is_generated: bool = field(default=False, kw_only=True)
    """Whether the password is known to be random, so that it needs no slow hash."""


@dataclass(frozen=True, slots=True)
class ProvisioningResult:
    """The result of provisioning. Credentials that already existed are None, because secrets are shown only once."""

    region_created: bool
    client_id: str | None
    client_secret: str | None = field(repr=False)
    admin_username: str | None
    admin_password: str | None = field(repr=False)


def new_initial_secrets() -> InitialSecrets:
    return InitialSecrets(
        client_id=new_access_key(),
        client_secret=new_secret_key(),
        admin_username=DEFAULT_USER,
        admin_password=secrets.token_urlsafe(18),
        is_generated=True,
    )


def provision_defaults(
    *, region: str, key_ring: KeyRing, origin: AuditOrigin, first_secrets: InitialSecrets | None = None
) -> ProvisioningResult:
    given = first_secrets or new_initial_secrets()
    with transaction.atomic():
        lock_provisioning()
        _, region_created = regions.ensure(region, origin=origin)
        makes_app = not Tenant.objects.exists()
        if makes_app:
            tenant = tenants.create(DEFAULT_TENANT, origin=origin, inherits=True)
            issued = apps.create(
                tenant,
                DEFAULT_APP,
                key_ring=key_ring,
                origin=origin,
                access_key=given.client_id,
                secret_key=given.client_secret,
            )
            grants.grant(issued.credential.app, action="*", resource="*", origin=origin)
            DeploymentState.store(first_credential_id=issued.credential.pk)
        makes_user = not AdminUser.objects.exists()
        if makes_user and given.is_generated:
            hasher = PBKDF2PasswordHasher()
            encoded = hasher.encode(given.admin_password, hasher.salt(), _RANDOM_PASSWORD_ITERATIONS)
            user = AdminUser(username=given.admin_username, password=encoded, role=Role.SUPER_ADMIN)
            admin_users.insert(user, origin=origin)
        elif makes_user:
            admin_users.create(
                given.admin_username, password=given.admin_password, role=Role.SUPER_ADMIN, origin=origin
            )
    return ProvisioningResult(
        region_created=region_created,
        client_id=given.client_id if makes_app else None,
        client_secret=given.client_secret if makes_app else None,
        admin_username=given.admin_username if makes_user else None,
        admin_password=given.admin_password if makes_user else None,
    )


def is_in_use(default_buckets: Collection[str]) -> bool:
    """Return whether the deployment has more than a first start creates from its options."""
    return (
        AppliedFile.objects.exists()
        or Bucket.objects.exclude(name__in=default_buckets, tenant__name=DEFAULT_TENANT).exists()
        or Tenant.objects.exclude(name=DEFAULT_TENANT, enabled=True, bucket_limit=DEFAULT_BUCKET_LIMIT).exists()
        or DeploymentState.load().has_deleted_tenant
        or App.objects.exclude(name=DEFAULT_APP, enabled=True).exists()
        or Credential.objects.exclude(secret_set_by__startswith=NODE_ACTOR_PREFIX).exists()
        or Credential.objects.filter(enabled=False, disabled_by=DisabledBy.ADMINISTRATOR).exists()
        or RevokedSecret.objects.exclude(fingerprint="").exists()
        or revoked_secrets.unidentified().exists()
        or AdminUser.objects.filter(last_login__isnull=False).exists()
        or ObjectVersionRow.objects.exists()
    )
