"""Manages the per-bucket setting that lets relationships grant access."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from django.db.models import Exists, OuterRef

from control.models import Bucket, BucketDocument
from control.relations import schemas
from control.services.buckets import bucket_documents
from control.services.names import reuse
from control.services.origin import AuditOrigin
from dataplane.contracts.buckets import DocumentKind
from dataplane.relations.bucket_schema import (
    BUCKET,
    DEFAULT_SCHEMA,
    FOLDER,
    OBJECT,
    PERMISSIONS,
    containers_of,
    decode_object_id,
)
from dataplane.relations.relationship import ObjectRef

_ON: Final = "on"
IS_ENABLED: Final = Exists(BucketDocument.objects.filter(bucket=OuterRef("pk"), kind=DocumentKind.RELATIONS))
"""A bucket query expression that is true if relationship-based access is enabled."""


def set_enabled(bucket: Bucket, *, on: bool, origin: AuditOrigin) -> Bucket:
    """Enable or disable relationship-based access to a bucket.

    Enabling installs the built-in schema if the tenant has none. The change reaches all workers within a second.
    Raises `AlreadyExists` if relationships remain from a deleted bucket of the same name.
    """
    if on and not is_enabled(bucket):
        reuse.claim_bucket(bucket, origin=origin)
    if on and not schemas.read(bucket.tenant_id):
        schemas.write(bucket.tenant, DEFAULT_SCHEMA, origin=origin, overwrite=False)
    return bucket_documents.put(bucket, DocumentKind.RELATIONS, _ON if on else None, origin=origin)


def is_enabled(bucket: Bucket) -> bool:
    return BucketDocument.objects.filter(bucket=bucket, kind=DocumentKind.RELATIONS).exists()


def defines_s3_permissions(tenant_id: int) -> bool:
    """Return whether the tenant's schema defines any S3 permission on buckets, folders or objects."""
    schema = schemas.reload(tenant_id)[1]
    return any(schema.names(kind, name) for kind in (BUCKET, FOLDER, OBJECT) for name in PERMISSIONS)


def inherited_from(tenant_id: int, refs: Iterable[ObjectRef], name: str) -> dict[ObjectRef, list[ObjectRef]]:
    """Map each object or folder to the enclosing bucket and folders from which it inherits the S3 permission `name`.

    This inheritance applies only in the tenant's buckets that have relationship-based access enabled. Other references
    are omitted, because only the relationship schema determines their permissions.
    """
    if name not in PERMISSIONS:
        return {}
    found = {ref: containers for ref in refs if (containers := containers_of(ref))}
    if not found:
        return {}
    names = {
        bucket for containers in found.values() if "\0" not in (bucket := decode_object_id(containers[0].id) or "")
    }
    enabled = set(Bucket.objects.filter(IS_ENABLED, tenant_id=tenant_id, name__in=names).values_list("name", flat=True))
    return {ref: containers for ref, containers in found.items() if decode_object_id(containers[0].id) in enabled}
