"""The attribute columns shared by multipart uploads and versions. Absent values are NULL, to keep rows small."""

from __future__ import annotations

from django.db import models


class AttributeColumns(models.Model):
    retain_until = models.DateTimeField(null=True)
    legal_hold = models.BooleanField(null=True)
    content_type = models.TextField(null=True)
    headers = models.JSONField(null=True)
    """The content headers other than Content-Type, keyed by their field name in `ObjectHeaders`."""
    user_metadata = models.JSONField(null=True)
    tags = models.JSONField(null=True)
    storage_class = models.TextField(null=True)
    """The storage class. NULL means STANDARD."""
    owner = models.TextField(null=True)
    lock_mode = models.TextField(null=True)
    acl = models.TextField(null=True)
    """The access control list. NULL means that only the owner has access."""
    seal = models.JSONField(null=True)
    """The stored fields of `dataplane.contracts.seals.ObjectSeal`. See `dataplane.metadata.records.seal_column`."""

    class Meta:
        abstract = True


class ChecksumColumns(models.Model):
    """The columns of an additional checksum. All three are NULL if there is none.

    A NULL `checksum_type` means FULL_OBJECT. `checksum_value` alone is NULL if it must be derived from the parts'
    checksums, which requires the key that encrypts them.
    """

    checksum_algorithm = models.TextField(null=True)
    checksum_value = models.TextField(null=True)
    checksum_type = models.TextField(null=True)

    class Meta:
        abstract = True
