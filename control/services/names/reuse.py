"""Releases the name of a deleted tenant, app, role or bucket, and checks that its next holder inherits nothing.

Rules refer to names, so that they can be written before their subject exists and requests need no lookups. A deletion
therefore rewrites the policies and bucket ACLs that favor the name. Two kinds of reference cannot be rewritten, and
block the name instead: relationships, because one may be a share, an exclusion or an application's own data, and the
owners and ACLs of objects, because they are in the databases of all regions.

A trigger records each deletion as a `DeletedName`, also for nodes of earlier releases, whose deletions are completed
when the name is taken again. Call `release` and `claim` in the transaction that deletes or inserts the row, and after
that statement.
"""

from __future__ import annotations

import re
from datetime import datetime

from django.db import transaction
from django.db.models import Q, QuerySet
from django.db.models.functions import Now

from control.compiled_query import CompiledQuery
from control.deployment import get_deployment_or_none
from control.models import Bucket, BucketDocument, DeletedName, Relation
from control.naming import DEFAULT_TENANT
from control.services.names import stored_policies
from control.services.origin import AuditOrigin
from dataplane.access.policy.former_names import HeldName, NameKind
from dataplane.access.policy.principals import ROOT_APP
from dataplane.contracts.buckets import DocumentKind
from dataplane.errors import AlreadyExists
from dataplane.metadata.models import BucketStateRow, ObjectVersionRow, UploadRow
from dataplane.relations.bucket_schema import BUCKET, FOLDER, OBJECT, object_id

_SUBJECT_TYPES = {NameKind.APP: "user", NameKind.ROLE: "role"}


def release(name: HeldName, *, origin: AuditOrigin) -> None:
    """End the access that rules give to a tenant, app or role that has been deleted or renamed."""
    if name.kind is NameKind.APP and name.name == ROOT_APP:  # In rules, this name stands for the tenant.
        return
    if not stored_policies.remove_access(name, origin):
        return
    if name.kind is NameKind.TENANT or _relationships(name).exists():
        _rows(name).update(in_policies=False)
    else:
        _rows(name).delete()


@CompiledQuery
def _logging_rules(bucket_id: int) -> QuerySet[BucketDocument, int]:
    rules = BucketDocument.objects.filter(bucket_id=bucket_id, kind=DocumentKind.LOGGING)
    return rules.order_by().values_list("pk", flat=True)


def release_bucket(bucket: Bucket, *, origin: AuditOrigin) -> None:
    """Release the name of a bucket that is about to be deleted. Policies can favor it only as a source of logs."""
    if _logging_rules(bucket.pk):
        stored_policies.remove_access(_bucket_name(bucket), origin)


def claim(name: HeldName, *, origin: AuditOrigin) -> None:
    """Give a name to a new app or role. Raises `AlreadyExists` if it would inherit relationships."""
    if (deleted := _rows(name).first()) is None:
        return
    if stale := _stale_relationships(name, deleted.deleted_at).first():
        raise _refusal(
            name,
            f"relationships such as {stale}",
            "Remove them with `anvil relation remove`, or confirm them with `anvil relation add`.",
        )
    _finish(name, deleted, origin)


def claim_bucket(bucket: Bucket, *, origin: AuditOrigin) -> None:
    """Let relationships apply to a bucket. Raises `AlreadyExists` if some were written for an earlier one."""
    claim(_bucket_name(bucket), origin=origin)


def restore_bucket(bucket_name: str, tenant_name: str) -> None:
    """Record that a deleted bucket is back, so that its relationships are its own again."""
    _rows(HeldName(NameKind.BUCKET, tenant_name, bucket_name)).delete()


def claim_tenant(tenant_name: str, *, inherits: bool, origin: AuditOrigin) -> None:
    """Give a name to a new tenant. Unless it `inherits`, raises `AlreadyExists` if it could get any access."""
    name = HeldName.of_tenant(tenant_name)
    if (deleted := _rows(name).first()) is None:
        return
    if not inherits and (rights := _operator_rights(tenant_name) or _object_rights(tenant_name)):
        advice = (
            "Choose another name, or, for the same customer, run "
            f"`anvil admin tenants create --name {tenant_name} --inherit-access`."
        )
        raise _refusal(name, rights, advice)
    _finish(name, deleted, origin)


def was_used(name: HeldName) -> bool:
    """Return whether rules may still refer to an earlier holder of the name."""
    return _rows(name).exists()


def _finish(name: HeldName, deleted: DeletedName, origin: AuditOrigin) -> None:
    with transaction.atomic():
        if deleted.in_policies and not stored_policies.remove_access(name, origin):
            advice = "Try again when the regional database is available."
            raise _refusal(name, "any access that vector buckets give it", advice)
        deleted.delete()


def _refusal(name: HeldName, rights: str, advice: str) -> AlreadyExists:
    message = f"A deleted {name.kind} was named {name.name!r}, and the new one would inherit {rights}. {advice}"
    return AlreadyExists(name.kind, name.name, message)


def _rows(name: HeldName) -> QuerySet[DeletedName]:
    return DeletedName.objects.filter(**name._asdict())


def _bucket_name(bucket: Bucket) -> HeldName:
    return HeldName(NameKind.BUCKET, bucket.tenant.name, bucket.name)


def _relationships(name: HeldName) -> QuerySet[Relation]:
    encoded = object_id(name.name)
    if name.kind is NameKind.BUCKET:
        inside = Q(object_type__in=(FOLDER, OBJECT), object_id__startswith=f"{encoded}/")
        naming = Q(object_type=BUCKET, object_id=encoded) | inside
    else:
        kind = _SUBJECT_TYPES[name.kind]
        naming = Q(subject_type=kind, subject_id=encoded) | Q(object_type=kind, object_id=encoded)
    return Relation.objects.filter(naming, Q(expires=None) | Q(expires__gt=Now()), tenant__name=name.tenant)


def _stale_relationships(name: HeldName, deleted_at: datetime) -> QuerySet[Relation]:
    return _relationships(name).filter(Q(written=None) | Q(written__lte=deleted_at))


def _operator_rights(tenant_name: str) -> str:
    deployment = get_deployment_or_none()
    is_operator = tenant_name == DEFAULT_TENANT and not (deployment and deployment.operator_tenant)
    return "the operator's right to monitor the nodes" if is_operator else ""


def _object_rights(tenant_name: str) -> str:
    """Describe the objects that a deleted tenant owns or was granted, or return "" if there certainly are none.

    This reads all versions of the region. An index would slow every upload for the sake of a rare operation.
    """
    naming = Q(owner=tenant_name) | Q(acl__regex=f" {re.escape(tenant_name)}(,|$)")
    live = BucketStateRow.objects.filter(deleted=False).values("pk")
    for rows in (ObjectVersionRow.objects.all(), UploadRow.objects.filter(completed=None)):
        for (bucket_id,) in rows.filter(naming, bucket_id__in=live).order_by().values_list("bucket_id")[:1]:
            bucket = Bucket.objects.filter(pk=bucket_id).first()
            return f"the ownership or ACL grants of objects in the bucket {str(bucket or bucket_id)!r}"
    deployment = get_deployment_or_none()
    if deployment is not None and (far := Bucket.objects.exclude(region__name=deployment.regional.region).first()):
        return f"any objects that were shared with it in the region {far.region.name!r}, which this node cannot check"
    return ""
