"""Manages IAM managed policies. Each has up to five versions, of which only the default is in force."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence

from django.db import transaction
from django.db.models import Count, Exists, Q, QuerySet
from django.db.models.functions import Now

from control.compiled_query import CompiledQuery
from control.models import App, IamGroup, IamPolicy, IamPolicyVersion, IamRole, Tenant
from control.services.iam import entities
from control.services.iam.aws_policies import AWS_POLICIES
from control.services.iam.identity_policies import check_length
from control.services.iam.named_entities import POLICIES
from control.services.invalidations import InvalidationKind, publish_invalidation
from control.services.origin import AuditOrigin
from dataplane.access.policy.identity import parse_identity_policy
from dataplane.errors import InUse, NoSuchResource, QuotaExceeded

AWS = "aws"
"""The name used in place of a tenant name for AWS managed policies."""
MAX_POLICIES = 1_500
MAX_VERSIONS = 5
MAX_CHARACTERS = 6_144
MAX_NAME = 128


def get_aws_policy(name: str) -> IamPolicy:
    """Return the row for an AWS managed policy, creating it on first use. Raises `NoSuchResource`."""
    if name not in AWS_POLICIES:
        raise NoSuchResource("policy", f"arn:aws:iam::aws:policy/{name}")
    return IamPolicy.objects.get_or_create(tenant=None, name=name)[0]


def get_by_label(tenant: Tenant, label: str) -> IamPolicy:
    """Return the policy labelled `TENANT/NAME` or `aws/NAME`. Raises `NoSuchResource`."""
    owner, _, name = label.rpartition("/")
    if owner == AWS and name in AWS_POLICIES:
        return get_aws_policy(name)
    found = tenant.iam_policies.filter(name=name).first() if owner in ("", tenant.name) else None
    if found is None:
        raise NoSuchResource(f"policy of AWS or the tenant {tenant.name} with the name", label)
    return found


def text_of(policy: IamPolicy, number: int | None = None) -> str:
    """Return the text of the given policy version, or of the default version. Raises `NoSuchResource`."""
    if policy.tenant_id is None:
        return AWS_POLICIES[policy.name]
    return version(policy, policy.default_version if number is None else number).text


@CompiledQuery
def version_numbers(policy_id: int) -> QuerySet[IamPolicyVersion, int]:
    return IamPolicyVersion.objects.filter(policy_id=policy_id).order_by("number").values_list("number", flat=True)


@CompiledQuery
def _version(policy_id: int, number: int) -> QuerySet[IamPolicyVersion]:
    return IamPolicyVersion.objects.filter(policy_id=policy_id, number=number).order_by()


def version(policy: IamPolicy, number: int) -> IamPolicyVersion:
    found = _version.first(policy.pk, number)
    if found is None:
        raise NoSuchResource(f"version of the policy {policy.name}", f"v{number}")
    found.policy = policy
    return found


def create(
    tenant_id: int, name: str, text: str, *, path: str, description: str, tags: Mapping[str, str], origin: AuditOrigin
) -> IamPolicy:
    entities.check_name(name, "policyName", MAX_NAME)
    _check(text)
    with transaction.atomic():
        tenant = entities.lock_tenant(tenant_id)
        entities.check_name_available(tenant.iam_policies.all(), "policy", name)
        entities.check_quota(tenant.iam_policies.all(), "managed policies", MAX_POLICIES)
        policy = IamPolicy.objects.create(
            tenant=tenant,
            name=name,
            path=entities.check_path(path),
            description=description[:1000],
            tags=entities.check_tags(tags),
        )
        policy.versions.create(number=1, text=text)
        entities.record(origin, "iam_policy.create", policy, after={"path": path, "text": text})
    return policy


def add_version(policy: IamPolicy, text: str, *, as_default: bool, origin: AuditOrigin) -> IamPolicyVersion:
    _check(text)
    with transaction.atomic():
        row = _locked(policy)
        if row.versions.count() >= MAX_VERSIONS:
            raise QuotaExceeded(
                "The number of versions of a policy", MAX_VERSIONS, "Delete one of its older versions, and save again."
            )
        row.last_version += 1
        created = row.versions.create(number=row.last_version, text=text)
        if as_default:
            row.default_version = created.number
        _save(row)
        entities.record(
            origin, "iam_policy.add_version", row, after={f"v{created.number}": text, "default": as_default}
        )
    return created


def put_translated(tenant_id: int, name: str, text: str, minio_text: str, *, origin: AuditOrigin) -> IamPolicy:
    """Create a policy, or replace its default version, with the validated translation of a MinIO document."""
    entities.check_name(name, "policy name", MAX_NAME)
    with transaction.atomic():
        policies = entities.lock_tenant(tenant_id).iam_policies
        row = POLICIES.find_exact(tenant_id, name)
        if row is None:
            entities.check_quota(policies.all(), "managed policies", MAX_POLICIES)
            row = policies.create(name=name)
            entities.record(origin, "iam_policy.create", row, after={"path": row.path, "text": text})
        else:
            current = version(row, row.default_version)
            if (current.text, current.minio_text) == (text, minio_text):
                return row
            entities.record(origin, "iam_policy.update", row, before={"text": current.text}, after={"text": text})
            current.delete()
            row.default_version = row.last_version = row.last_version + 1
            _save(row)
        row.versions.create(number=row.default_version, text=text, minio_text=minio_text)
    return row


def set_default(policy: IamPolicy, number: int, *, origin: AuditOrigin) -> None:
    with transaction.atomic():
        row = _locked(policy)
        chosen = version(row, number)
        parse_identity_policy(chosen.text)
        before, row.default_version = row.default_version, chosen.number
        _save(row)
        entities.record(origin, "iam_policy.set_default", row, before={"version": before}, after={"version": number})


def delete_version(policy: IamPolicy, number: int, *, origin: AuditOrigin) -> None:
    """Delete a policy version. Raises `InUse` for the default version."""
    with transaction.atomic():
        row = _locked(policy)
        found = version(row, number)
        if row.default_version == number:
            raise InUse("policy version", f"v{number}", "the policy itself, as its default version")
        entities.record(origin, "iam_policy.delete_version", row, before={f"v{number}": found.text})
        found.delete()


def set_tags(policy: IamPolicy, tags: Mapping[str, str], *, origin: AuditOrigin) -> None:
    with transaction.atomic():
        row = _locked(policy)
        before, row.tags = row.tags, entities.check_tags(tags)
        row.save(update_fields=["tags"])
        entities.record(origin, "iam_policy.update", row, before={"tags": before}, after={"tags": row.tags})


def delete(policy: IamPolicy, *, origin: AuditOrigin) -> None:
    """Delete a policy. Raises `InUse` if it is attached, is a permissions boundary, or has non-default versions."""
    with transaction.atomic():
        row = _locked(policy)
        assert row.tenant_id is not None, "an AWS managed policy cannot be locked"
        versions = len(version_numbers(row.pk)) - 1
        if versions or _used_policy(row.pk):
            users = (count_attachments([row], row.tenant_id) + count_boundaries([row], row.tenant_id)).total()
            raise InUse("policy", row.name, f"{users} users, groups and roles, and {versions} other versions")
        entities.record(origin, "iam_policy.delete", row, before={"text": text_of(row)})
        row.delete()


@CompiledQuery
def _used_policy(policy_id: int) -> QuerySet[IamPolicy, int]:
    """Select the policy if it is attached or is a permissions boundary."""
    attached = [Exists(kind.objects.filter(policies=policy_id)) for kind in (App, IamGroup, IamRole)]
    bounding = [Exists(kind.objects.filter(boundary_id=policy_id)) for kind in (App, IamRole)]
    used = Q(*attached, *bounding, _connector=Q.OR)
    return IamPolicy.objects.filter(used, pk=policy_id).order_by().values_list("pk", flat=True)


def count_attachments(policies: Sequence[IamPolicy], tenant_id: int) -> Counter[int]:
    """Count the tenant's users, groups and roles that have each policy, by its ID. All tenants share AWS's policies."""
    return _count_users((App, IamGroup, IamRole), "policies", policies, tenant_id)


def count_boundaries(policies: Sequence[IamPolicy], tenant_id: int) -> Counter[int]:
    """Count the tenant's users and roles that have each policy as their permissions boundary, by its ID."""
    return _count_users((App, IamRole), "boundary", policies, tenant_id)


def _count_users(
    kinds: Sequence[type[App | IamGroup | IamRole]], relation: str, policies: Sequence[IamPolicy], tenant_id: int
) -> Counter[int]:
    counts: Counter[int] = Counter()
    for kind in kinds:
        users = kind.objects.filter(tenant_id=tenant_id, **{f"{relation}__in": policies}).order_by()
        counts.update(dict(users.values_list(relation).annotate(Count("pk"))))
    return counts


def _check(text: str) -> None:
    parse_identity_policy(text)
    check_length(text, "The length of a policy", MAX_CHARACTERS)


@CompiledQuery
def _policy(policy_id: int) -> QuerySet[IamPolicy]:
    return IamPolicy.objects.select_related("tenant").filter(pk=policy_id).order_by()


def _locked(policy: IamPolicy) -> IamPolicy:
    """Lock the policy's tenant and reload the policy.

    Raises `NoSuchResource` if it is missing or is an AWS managed policy, which cannot be modified.
    """
    if policy.tenant_id is not None:
        entities.lock_tenant(policy.tenant_id)
        row = _policy.first(policy.pk)
        if row is not None:
            return row
    raise NoSuchResource("policy of your own", policy.name)


def _save(policy: IamPolicy) -> None:
    policy.updated_at = Now()
    policy.save(update_fields=["default_version", "last_version", "updated_at"])
    publish_invalidation(InvalidationKind.TENANT, policy.tenant_id or 0)
