"""Stores policies that were written for MinIO as managed policies, with both their original and effective text.

A built-in policy becomes a managed policy of the tenant when it is first attached.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from typing import Final

from django.db import transaction
from django.db.models import F, QuerySet

from control.compiled_query import CompiledQuery
from control.models import IamPolicy, IamPolicyVersion, Tenant
from control.services.iam import entities, managed_policies
from control.services.iam.aws_policies import AWS_POLICIES
from control.services.iam.named_entities import POLICIES
from control.services.origin import AuditOrigin
from dataplane.access.minio_admin import BUILT_IN_POLICIES, effective_policy
from dataplane.access.policy.minio import POLICY_VERSION
from dataplane.access.policy.parse import load_document
from dataplane.errors import InvalidArgument, MalformedPolicy, NoSuchResource

AWS_NAMES: Final[Mapping[str, str]] = {f"aws/{name}": name for name in AWS_POLICIES}
"""The AWS managed policies, by the names that they have in the admin API."""


def name_of(policy: IamPolicy) -> str:
    return f"aws/{policy.name}" if policy.tenant_id is None else policy.name


def put(tenant: Tenant, name: str, text: str, *, origin: AuditOrigin) -> IamPolicy:
    """Create a policy, or replace its default version. Other versions are kept."""
    if "," in name:
        raise InvalidArgument("policy name", name[:128], "remove the comma, which separates names in lists.")
    effective, document = effective_policy(text), load_document(text.strip())
    if not document.get("Version"):
        raise MalformedPolicy(f"The policy has no Version. Set it to {POLICY_VERSION!r}.")
    return managed_policies.put_translated(tenant.pk, name, effective, json.dumps(document), origin=origin)


def get_attachable(tenant: Tenant, name: str, *, origin: AuditOrigin) -> IamPolicy:
    """Return the row of a policy, creating that of a built-in policy. Raises `NoSuchResource`."""
    if name in AWS_NAMES:
        return managed_policies.get_aws_policy(AWS_NAMES[name])
    if (found := POLICIES.find_exact(tenant.pk, name)) is not None:
        return found
    with transaction.atomic():
        # Without the lock, the built-in text could replace a policy of this name that is being created.
        found = entities.lock_tenant(tenant.pk).iam_policies.filter(name=name).first()
        return found or put(tenant, name, text_of_row(name, None), origin=origin)


def get_by_label(tenant: Tenant, label: str, *, origin: AuditOrigin) -> IamPolicy:
    """Return a policy to attach, as `managed_policies.get_by_label` does, creating the row of a built-in policy."""
    if (name := label.removeprefix(f"{tenant.name}/")) in BUILT_IN_POLICIES:
        return get_attachable(tenant, name, origin=origin)
    return managed_policies.get_by_label(tenant, label)


def text_of(tenant: Tenant, name: str) -> str:
    """Return a policy as it was written. Raises `NoSuchResource`."""
    return text_of_row(name, POLICIES.find_exact(tenant.pk, name))


def text_of_row(name: str, row: IamPolicy | None) -> str:
    """Like `text_of`, for a caller that has looked for the tenant's policy of that name."""
    if row is not None:
        version = managed_policies.version(row, row.default_version)
        return version.minio_text or version.text
    if name in AWS_NAMES:
        return AWS_POLICIES[AWS_NAMES[name]]
    if name not in BUILT_IN_POLICIES:
        raise NoSuchResource("policy", name)
    return BUILT_IN_POLICIES[name]


def all_texts(tenant_id: int) -> Iterator[tuple[str, str, str]]:
    """Yield the name, path and original text of the built-in policies, then of the tenant's, which override them."""
    yield from ((name, "/", text) for name, text in BUILT_IN_POLICIES.items())
    for name, path, minio_text, text in _default_versions(tenant_id):
        yield name, path, minio_text or text


@CompiledQuery
def _default_versions(tenant_id: int) -> QuerySet[IamPolicyVersion, tuple[str, str, str, str]]:
    rows = IamPolicyVersion.objects.filter(policy__tenant_id=tenant_id, number=F("policy__default_version"))
    return rows.order_by("policy__name").values_list("policy__name", "policy__path", "minio_text", "text")


def delete(tenant: Tenant, name: str, *, origin: AuditOrigin) -> None:
    """Delete a policy with all its versions, if it exists. Raises `InUse` if it is attached."""
    if name in BUILT_IN_POLICIES or name in AWS_NAMES:
        raise InvalidArgument("policy name", name, "a built-in policy cannot be removed.")
    with transaction.atomic():
        entities.lock_tenant(tenant.pk)
        if (row := POLICIES.find_exact(tenant.pk, name)) is not None:
            for number in managed_policies.version_numbers(row.pk):
                if number != row.default_version:
                    managed_policies.delete_version(row, number, origin=origin)
            managed_policies.delete(row, origin=origin)
