"""Removes the access that stored policies and bucket ACLs give to a name whose holder is gone."""

from __future__ import annotations

import logging
from collections.abc import Iterator
from functools import partial
from typing import TypeVar

from django.db import DatabaseError, InterfaceError, models, router, transaction
from django.db.models import F, Q, QuerySet
from django.db.models.functions import Now

from control.deployment import get_deployment_or_none
from control.models import (
    Bucket,
    BucketDocument,
    FormerRegion,
    IamInlinePolicy,
    IamPolicyVersion,
    IamRole,
    PendingRewrite,
    Region,
    Tenant,
)
from control.services import audit
from control.services.invalidations import InvalidationKind, publish_invalidation
from control.services.names import applied_access
from control.services.origin import AuditOrigin
from dataplane.access.acl import read_acl, without_grantees
from dataplane.access.policy.former_names import HeldName, NameKind, PolicyRewriter, RewrittenPolicy
from dataplane.contracts.buckets import DocumentKind
from dataplane.metadata.models import VectorBucketRow

logger = logging.getLogger("control.services.names")

Row = TypeVar("Row", bound=models.Model)


def rewriter_for(former: frozenset[HeldName]) -> PolicyRewriter:
    deployment = get_deployment_or_none()
    return PolicyRewriter(former, "" if deployment is None else deployment.accountless_tenant)


def remove_access(name: HeldName, origin: AuditOrigin) -> bool:
    """Rewrite the rules in the caller's transaction, and return False if the regional database was unavailable."""
    removal = _Removal(name, origin)
    removal.from_buckets()
    if name.kind is NameKind.BUCKET:
        return True
    removal.from_identities()
    _leave_to_other_regions(name)
    try:
        with transaction.atomic(router.db_for_write(VectorBucketRow)):
            removal.from_vector_buckets()
    except DatabaseError, InterfaceError:  # Ending someone's access must not depend on that database.
        logger.warning("The policies of vector buckets may still name the %s.", name, exc_info=True)
        return False
    return True


def finish_pending_rewrites(tenant_id: int, region: str) -> None:
    """Remove the names that other regions have deleted from the tenant's vector buckets in this region.

    Call this before such a policy is used or replaced. It writes nothing unless a rewrite is pending.
    """
    pending = PendingRewrite.objects.filter(tenant_id=tenant_id, region=region)
    if not pending.exists():
        return
    with transaction.atomic():
        rows = list(pending.select_for_update().order_by("pk"))
        for tenant in Tenant.objects.filter(pk=tenant_id):
            names = frozenset(HeldName(NameKind(row.kind), tenant.name, row.name) for row in rows)
            with transaction.atomic(router.db_for_write(VectorBucketRow)):
                _rewrite_vector_policies(tenant, rewriter_for(names), Q(policy__isnull=False))
        pending.filter(pk__in=[row.pk for row in rows]).delete()


def _leave_to_other_regions(name: HeldName) -> None:
    """Record the name for the regions whose databases this node cannot reach, also for those that may return."""
    if name.kind is NameKind.TENANT:
        PendingRewrite.objects.exclude(tenant_id__in=Tenant.objects.values("pk")).delete()
        return
    deployment = get_deployment_or_none()
    names = {each for model in (Region, FormerRegion) for each in model.objects.values_list("name", flat=True)}
    for region in sorted(names - {"" if deployment is None else deployment.regional.region}):
        for tenant_id in Tenant.objects.filter(name=name.tenant).values_list("pk", flat=True):
            row = PendingRewrite(tenant_id=tenant_id, region=region, kind=name.kind, name=name.name)
            PendingRewrite.objects.bulk_create([row], ignore_conflicts=True)
            publish_invalidation(InvalidationKind.TENANT, tenant_id)


def _rewrite_vector_policies(tenant: Tenant, rewriter: PolicyRewriter, candidates: Q) -> None:
    rows = VectorBucketRow.objects.filter(candidates, tenant_id=tenant.pk)
    for row in rows.select_for_update(no_key=True).order_by("pk").iterator(100):
        if (text := rewriter.rewrite(row.policy or "", tenant.name).text) != row.policy:
            rows.filter(pk=row.pk).update(policy=text)


class _Removal:
    def __init__(self, name: HeldName, origin: AuditOrigin) -> None:
        self._name = name
        self._origin = origin
        self._rewriter = rewriter_for(frozenset((name,)))
        deployment = get_deployment_or_none()
        is_accountless = deployment is not None and name == HeldName.of_tenant(deployment.accountless_tenant)
        self._spellings = (name.name, "\\u", *((":::user/", ":::role/", ":::root") if is_accountless else ()))

    def from_buckets(self) -> None:
        kinds = [DocumentKind.POLICY, *([DocumentKind.ACL] if self._name.kind is NameKind.TENANT else [])]
        documents = BucketDocument.objects.filter(self._mentions("text"), kind__in=kinds)
        for seen in documents.select_related("bucket__tenant").order_by("bucket_id").iterator(100):
            bucket = seen.bucket
            if self._rewrite_document(seen, bucket).text == seen.text:
                continue
            # Other changes of a document also lock its bucket first.
            Bucket.objects.filter(pk=bucket.pk).update(generation=F("generation") + 1)
            rows = BucketDocument.objects.filter(pk=seen.pk)
            for row in rows:
                text, statements = self._rewrite_document(row, bucket)
                rows.update(text=text, changed_at=Now())
                applied_access.record_rewrites(partial(applied_access.bucket_statement, bucket), statements)
                self._record("bucket.put_document", bucket.name, bucket.tenant, row.kind, (row.text, text))
                publish_invalidation(InvalidationKind.BUCKET, bucket.name)

    def _rewrite_document(self, document: BucketDocument, bucket: Bucket) -> RewrittenPolicy:
        owner = bucket.tenant.name
        if document.kind == DocumentKind.ACL:
            return RewrittenPolicy(without_grantees(document.text, {self._name.tenant}, owner), [])
        acls = () if owner == self._name.tenant else bucket.documents.filter(kind=DocumentKind.ACL)
        grantees = {grant.grantee for acl in acls for grant in read_acl(acl.text, owner)}
        return self._rewriter.rewrite(document.text, owner, grantees)

    def from_identities(self) -> None:
        for role in self._candidates(IamRole.objects.all(), "trust_policy"):
            self._rewrite(role, "trust_policy", role.tenant, "iam_role.update", role.name)
        for inline in self._candidates(IamInlinePolicy.objects.all(), "text"):
            if holder := inline.app or inline.group or inline.role:
                self._rewrite(inline, "text", holder.tenant, "iam_policy.put_inline", holder.name)
        for version in self._candidates(IamPolicyVersion.objects.all(), "text"):
            policy = version.policy
            if policy.tenant and self._rewrite(version, "text", policy.tenant, "iam_policy.update", policy.name):
                # MinIO's admin API must not show a source that differs from the policy in force.
                version.minio_text = self._rewriter.rewrite(version.minio_text, policy.tenant.name).text
                version.save(update_fields=["minio_text"])

    def from_vector_buckets(self) -> None:
        """Only callers of its own tenant can use a vector bucket, and a deleted tenant has none."""
        for tenant in Tenant.objects.filter(name=self._name.tenant):
            _rewrite_vector_policies(tenant, self._rewriter, self._mentions("policy"))

    def _candidates(self, rows: QuerySet[Row], field: str) -> Iterator[Row]:
        return rows.filter(self._mentions(field)).order_by("pk").iterator(100)

    def _mentions(self, field: str) -> Q:
        """Return a filter for the texts that may contain the name, which JSON can also spell with escapes."""
        return Q(*((f"{field}__icontains", text) for text in self._spellings), _connector=Q.OR)

    def _rewrite(self, row: models.Model, field: str, tenant: Tenant, action: str, label: str) -> bool:
        if self._rewriter.rewrite(getattr(row, field), tenant.name).text == getattr(row, field):
            return False
        rows = type(row)._default_manager.filter(pk=row.pk).order_by()
        for before in rows.select_for_update(no_key=True).values_list(field, flat=True):
            text, statements = self._rewriter.rewrite(before, tenant.name)
            rows.update(**{field: text})
            if isinstance(row, IamInlinePolicy) and row.app:
                applied_access.record_rewrites(partial(applied_access.inline_statement, row.app, row), statements)
            self._record(action, f"{tenant.name}/{label}", tenant, field, (before, text))
            publish_invalidation(InvalidationKind.TENANT, tenant.pk)
        return True

    def _record(self, action: str, target: str, tenant: Tenant, field: str, texts: tuple[str, str]) -> None:
        before, after = texts
        changed = {field: after, "former_name": str(self._name)}
        audit.record(self._origin, action, target, tenant=tenant.name, before={field: before}, after=changed)
