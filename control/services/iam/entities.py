"""Shared steps of IAM changes: tenant locking, name validation, auditing and cache invalidation.

IAM names preserve case but are compared case-insensitively. The quotas are the AWS defaults:
https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_iam-quotas.html.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from django.core.exceptions import ObjectDoesNotExist
from django.db import models, transaction
from django.db.models import QuerySet

from control.compiled_query import CompiledQuery
from control.models import App, IamGroup, IamRole, Tenant
from control.services import audit
from control.services.invalidations import InvalidationKind, publish_invalidation
from control.services.origin import AuditOrigin
from dataplane.access.policy.former_names import DELETED_PATH
from dataplane.errors import AlreadyExists, InUse, InvalidArgument, NoSuchResource, QuotaExceeded

PolicyOwner = App | IamGroup | IamRole
"""An entity that can have inline and attached policies."""

_NAME = re.compile(r"[\w+=,.@-]+", re.ASCII)
_PATH = re.compile(r"/(?:[\x21-\x2e\x30-\x7e]+/)*")
MAX_PATH = 512
MAX_TAGS = 50


@CompiledQuery
def _tenant(tenant_id: int) -> QuerySet[Tenant]:
    return Tenant.objects.filter(pk=tenant_id).order_by()


@CompiledQuery
def _locked_tenant(tenant_id: int) -> QuerySet[Tenant]:
    return Tenant.objects.select_for_update(no_key=True).filter(pk=tenant_id).order_by()


def get_tenant(tenant_id: int) -> Tenant:
    return _existing(_tenant.first(tenant_id), tenant_id)


def lock_tenant(tenant_id: int) -> Tenant:
    """Lock and return the tenant, so that others cannot create or rename its IAM entities during the transaction."""
    return _existing(_locked_tenant.first(tenant_id), tenant_id)


def _existing(tenant: Tenant | None, tenant_id: int) -> Tenant:
    if tenant is None:
        raise NoSuchResource("tenant", str(tenant_id))
    return tenant


def lock_and_reload(row: PolicyOwner, *fields: str) -> None:
    """Lock the tenant and reload fields, so that saving them cannot undo another change. Raises `NoSuchResource`."""
    lock_tenant(row.tenant_id)
    try:
        row.refresh_from_db(fields=fields)
    except ObjectDoesNotExist:
        raise NoSuchResource(str(row._meta.verbose_name), row.name) from None


def check_name_available[Row: models.Model](rows: QuerySet[Row], kind: str, name: str) -> None:
    if rows.filter(name__iexact=name).exists():
        raise AlreadyExists(kind, name)


def check_quota[Row: models.Model](rows: QuerySet[Row], what: str, limit: int) -> None:
    if rows.count() >= limit:
        raise QuotaExceeded(f"The number of {what}", limit)


def check_name(name: str, argument: str, limit: int) -> str:
    if _NAME.fullmatch(name) is None or len(name) > limit:
        reason = f"1 to {limit} letters, digits and characters of _+=,.@- are allowed."
        raise InvalidArgument(argument, name[:limit], reason)
    return name


def check_path(path: str) -> str:
    if _PATH.fullmatch(path) is None or len(path) > MAX_PATH:
        reason = f"it begins and ends with a slash and has {MAX_PATH} characters at most."
        raise InvalidArgument("path", path[:64], reason)
    if path.startswith(DELETED_PATH):
        raise InvalidArgument("path", path[:64], "policies use it for deleted users and roles; choose another path.")
    return path


def check_tags(tags: Mapping[str, str]) -> dict[str, str]:
    if len(tags) > MAX_TAGS:
        raise QuotaExceeded("The number of tags", MAX_TAGS)
    for key, value in tags.items():
        if not 1 <= len(key) <= 128 or len(value) > 256:
            raise InvalidArgument("tags", key[:128], "a key has 1 to 128 characters, a value 256 at most.")
    return dict(tags)


def label(row: Any) -> str:
    return f"{'aws' if row.tenant is None else row.tenant.name}/{row.name}"


def record(origin: AuditOrigin, action: str, row: Any, **states: Mapping[str, object]) -> None:
    audit.record(origin, action, label(row), tenant=row.tenant.name, **states)


def invalidate(owner: PolicyOwner) -> None:
    """Invalidate the cached principals affected by a change to `owner`.

    For a group or role, this invalidates the whole tenant.
    """
    if isinstance(owner, App):
        publish_invalidation(InvalidationKind.APP, owner.pk)
    else:
        publish_invalidation(InvalidationKind.TENANT, owner.tenant_id)


def rename(
    row: App | IamGroup,
    siblings: QuerySet[Any],
    kind: str,
    *,
    name: str | None,
    path: str | None,
    limit: int,
    action: str,
    origin: AuditOrigin,
) -> None:
    """Change the name or path of a user or group, preserving its ID."""
    with transaction.atomic():
        lock_and_reload(row, "name", "path")
        before = {"name": row.name, "path": row.path}
        if name is not None:
            check_name(name, f"new {kind} name", limit)
            check_name_available(siblings.exclude(pk=row.pk), kind, name)
            row.name = name
        if path is not None:
            row.path = check_path(path)
        row.save(update_fields=["name", "path"])
        record(origin, action, row, before=before, after={"name": row.name, "path": row.path})
        invalidate(row)


def check_no_dependents(owner: PolicyOwner, **others: Any) -> None:
    """Raise `InUse` if the owner has policies, or if any related manager in `others` has rows."""
    dependents = {"inline policies": owner.inline_policies, "attached policies": owner.policies, **others}
    counts = [f"{manager.count()} {what}" for what, manager in dependents.items() if manager.exists()]
    if counts:
        raise InUse(str(type(owner)._meta.verbose_name), owner.name, ", ".join(counts))
