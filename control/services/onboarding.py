"""Creates a tenant with everything that it needs to begin.

This is one step, so that the caller needs no right to any tenant that already exists.
"""

from __future__ import annotations

import re
import secrets
from dataclasses import dataclass, field

from django.db import transaction

from control.deployment import get_deployment
from control.models import BucketDocument, IamRole, Role, Tenant
from control.models.tenant import DEFAULT_BUCKET_LIMIT
from control.naming import DEFAULT_TENANT
from control.services.accounts import admin_users, apps, grants, tenants
from control.services.accounts.credentials import IssuedCredential
from control.services.accounts.limits import LimitChanges
from control.services.origin import AuditOrigin
from dataplane.access.policy.principals import ROOT_APP
from dataplane.contracts.buckets import DocumentKind
from dataplane.errors import AccessDenied


@dataclass(frozen=True, slots=True)
class OnboardedTenant:
    """A new tenant with its secrets, to be shown once."""

    tenant: Tenant
    key: IssuedCredential
    admin_password: str | None = field(repr=False)


def onboard(
    name: str,
    *,
    origin: AuditOrigin,
    quota: LimitChanges,
    bucket_limit: int = DEFAULT_BUCKET_LIMIT,
    admin_username: str | None = None,
) -> OnboardedTenant:
    """Create a tenant, its app `root` with a key and full access to the tenant, and optionally a tenant admin."""
    deployment = get_deployment()
    with transaction.atomic():
        tenant = tenants.create(name, bucket_limit=bucket_limit, origin=origin)
        if name in (DEFAULT_TENANT, deployment.operator_tenant, deployment.accountless_tenant) or _is_in_policies(name):
            raise AccessDenied(
                f"An option or another tenant's policy may give rights to a tenant named {name!r}. "
                "Choose another name, or ask a super admin to create this tenant."
            )
        tenant = tenants.set_quota(tenant, quota, origin=origin)
        key = apps.create(tenant, ROOT_APP, key_ring=deployment.key_ring, origin=origin)
        grants.grant(key.credential.app, action="*", resource="*", origin=origin)
        password = None
        if admin_username is not None:
            password = secrets.token_urlsafe(18)
            admin_users.create(admin_username, password=password, role=Role.TENANT_ADMIN, tenant=tenant, origin=origin)
    return OnboardedTenant(tenant, key, password)


def _is_in_policies(name: str) -> bool:
    """Return whether a policy has the name as a value or as the account of an ARN. It may precede the tenant."""
    escaped = re.escape(name)
    pattern = f'"{escaped}"(?!\\s*:)|arn:[^:"]*:[^:"]*:[^:"]*:{escaped}:'
    return (
        BucketDocument.objects.filter(kind=DocumentKind.POLICY, text__iregex=pattern).exists()
        or IamRole.objects.filter(trust_policy__iregex=pattern).exists()
    )
