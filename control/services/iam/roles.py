"""Creates, updates and deletes IAM roles and their trust policies."""

from __future__ import annotations

from collections.abc import Mapping

from django.db import transaction

from control.models import IamPolicy, IamRole
from control.services import audit
from control.services.iam import entities
from control.services.iam.identity_policies import check_length
from control.services.names import reuse
from control.services.origin import AuditOrigin
from dataplane.access.policy.former_names import HeldName, NameKind
from dataplane.access.policy.identity import parse_trust_policy
from dataplane.access.policy.web_trust import shared_issuer_problems
from dataplane.errors import InvalidArgument, MalformedPolicy

MAX_ROLES = 1_000
MAX_NAME = 64
MAX_TRUST_CHARACTERS = 2_048
SESSION_SECONDS = range(3_600, 43_201)

_AUDITED = ("name", "path", "description", "trust_policy", "max_session_seconds", "tags")


def create(
    tenant_id: int,
    name: str,
    trust_policy: str,
    *,
    path: str,
    description: str,
    max_session_seconds: int,
    tags: Mapping[str, str],
    boundary: IamPolicy | None,
    accountless: bool,
    origin: AuditOrigin,
) -> IamRole:
    """Create a role. With `accountless`, the trust policy may name principals without an account."""
    entities.check_name(name, "roleName", MAX_NAME)
    _check_trust(trust_policy, accountless=accountless)
    with transaction.atomic():
        tenant = entities.lock_tenant(tenant_id)
        entities.check_name_available(tenant.iam_roles.all(), "role", name)
        entities.check_quota(tenant.iam_roles.all(), "roles", MAX_ROLES)
        role = IamRole.objects.create(
            tenant=tenant,
            name=name,
            path=entities.check_path(path),
            description=_check_description(description),
            trust_policy=trust_policy,
            max_session_seconds=_check_seconds(max_session_seconds),
            tags=entities.check_tags(tags),
            boundary=boundary,
        )
        reuse.claim(HeldName(NameKind.ROLE, tenant.name, name), origin=origin)
        entities.record(origin, "iam_role.create", role, after=audit.snapshot(role, *_AUDITED))
    return role


def update(
    role: IamRole,
    *,
    origin: AuditOrigin,
    description: str | None = None,
    max_session_seconds: int | None = None,
    tags: Mapping[str, str] | None = None,
    trust_policy: str | None = None,
    accountless: bool = False,
) -> IamRole:
    """Update the given fields of a role."""
    with transaction.atomic():
        entities.lock_and_reload(role, *_AUDITED)
        before = audit.snapshot(role, *_AUDITED)
        if description is not None:
            role.description = _check_description(description)
        if max_session_seconds is not None:
            role.max_session_seconds = _check_seconds(max_session_seconds)
        if tags is not None:
            role.tags = entities.check_tags(tags)
        if trust_policy is not None:
            _check_trust(trust_policy, accountless=accountless)
            role.trust_policy = trust_policy
        role.save(update_fields=["description", "max_session_seconds", "tags", "trust_policy"])
        entities.record(origin, "iam_role.update", role, before=before, after=audit.snapshot(role, *_AUDITED))
        entities.invalidate(role)
    return role


def delete(role: IamRole, *, origin: AuditOrigin) -> None:
    """Delete a role, ending its sessions within a second. Raises `InUse` if it has policies."""
    with transaction.atomic():
        entities.lock_tenant(role.tenant_id)
        entities.check_no_dependents(role)
        entities.record(origin, "iam_role.delete", role, before=audit.snapshot(role, *_AUDITED))
        entities.invalidate(role)
        role.delete()
        reuse.release(HeldName(NameKind.ROLE, role.tenant.name, role.name), origin=origin)


def _check_trust(text: str, *, accountless: bool) -> None:
    if problem := next(shared_issuer_problems(parse_trust_policy(text, accountless=accountless)), None):
        raise MalformedPolicy(problem)
    check_length(text, "The length of a trust policy", MAX_TRUST_CHARACTERS)


def _check_seconds(seconds: int) -> int:
    if seconds not in SESSION_SECONDS:
        raise InvalidArgument("maxSessionDuration", seconds, "3600 to 43200 seconds are allowed.")
    return seconds


def _check_description(text: str) -> str:
    if len(text) > 1000:
        raise InvalidArgument("description", text[:64], "1000 characters at most are allowed.")
    return text
