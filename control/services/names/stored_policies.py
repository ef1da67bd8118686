"""Removes the access that stored policies and bucket ACLs give to a name whose holder is gone."""

from __future__ import annotations

import logging
from collections.abc import Iterator
from typing import TypeVar

from django.db import DatabaseError, InterfaceError, models, router, transaction
from django.db.models import F, Q, QuerySet
from django.db.models.functions import Now

from control.deployment import get_deployment_or_none
from control.models import Bucket, BucketDocument, IamInlinePolicy, IamPolicyVersion, IamRole, Tenant
from control.services import audit
from control.services.invalidations import InvalidationKind, publish_invalidation
from control.services.origin import AuditOrigin
from dataplane.access.acl import without_grantees
from dataplane.access.policy.former_names import HeldName, NameKind, PolicyRewriter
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
    try:
        with transaction.atomic(router.db_for_write(VectorBucketRow)):
            removal.from_vector_buckets()
    except (DatabaseError, InterfaceError):  # Ending someone's access must not depend on that database.
        logger.warning("The policies of vector buckets may still name the %s.", name, exc_info=True)
        return False
    return True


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
            if self._document_text(seen, bucket) == seen.text:
                continue
            # Other changes of a document also lock its bucket first.
            Bucket.objects.filter(pk=bucket.pk).update(generation=F("generation") + 1)
            rows = BucketDocument.objects.filter(pk=seen.pk)
            for row in rows:
                text = self._document_text(row, bucket)
                rows.update(text=text, changed_at=Now())
                self._record("bucket.put_document", bucket.name, bucket.tenant, row.kind, (row.text, text))
                publish_invalidation(InvalidationKind.BUCKET, bucket.name)

    def _document_text(self, document: BucketDocument, bucket: Bucket) -> str:
        if document.kind == DocumentKind.ACL:
            return without_grantees(document.text, {self._name.tenant}, bucket.tenant.name)
        return self._rewriter.rewrite(document.text, bucket.tenant.name)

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
                version.minio_text = self._rewriter.rewrite(version.minio_text, policy.tenant.name)
                version.save(update_fields=["minio_text"])

    def from_vector_buckets(self) -> None:
        """Only callers of its own tenant can use a vector bucket, and a deleted tenant has none."""
        for tenant_id in Tenant.objects.filter(name=self._name.tenant).values_list("pk", flat=True):
            rows = VectorBucketRow.objects.filter(self._mentions("policy"), tenant_id=tenant_id)
            for row in rows.select_for_update(no_key=True).order_by("pk"):
                row.policy = self._rewriter.rewrite(row.policy or "", self._name.tenant)
                row.save(update_fields=["policy"])

    def _candidates(self, rows: QuerySet[Row], field: str) -> Iterator[Row]:
        return rows.filter(self._mentions(field)).order_by("pk").iterator(100)

    def _mentions(self, field: str) -> Q:
        """Return a filter for the texts that may contain the name, which JSON can also spell with escapes."""
        return Q(*((f"{field}__icontains", text) for text in self._spellings), _connector=Q.OR)

    def _rewrite(self, row: models.Model, field: str, tenant: Tenant, action: str, label: str) -> bool:
        if self._rewriter.rewrite(getattr(row, field), tenant.name) == getattr(row, field):
            return False
        rows = type(row)._default_manager.filter(pk=row.pk).order_by()
        for before in rows.select_for_update(no_key=True).values_list(field, flat=True):
            text = self._rewriter.rewrite(before, tenant.name)
            rows.update(**{field: text})
            self._record(action, f"{tenant.name}/{label}", tenant, field, (before, text))
            publish_invalidation(InvalidationKind.TENANT, tenant.pk)
        return True

    def _record(self, action: str, target: str, tenant: Tenant, field: str, texts: tuple[str, str]) -> None:
        before, after = texts
        changed = {field: after, "former_name": str(self._name)}
        audit.record(self._origin, action, target, tenant=tenant.name, before={field: before}, after=changed)
