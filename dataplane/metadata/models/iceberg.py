"""Models for the Iceberg catalog: the namespaces and tables of a bucket."""

from __future__ import annotations

from django.db import models

from dataplane.metadata.models.fields import KeyField


class IcebergNamespaceRow(models.Model):
    id = models.BigAutoField(primary_key=True)
    bucket_id = models.BigIntegerField()
    parent = KeyField()
    """The full name of the parent, or "" at the top level."""
    name = KeyField()
    """The full name, with dots between its levels."""
    properties = models.JSONField()

    class Meta:
        db_table = "iceberg_namespace"
        constraints = [models.UniqueConstraint(fields=["bucket_id", "parent", "name"], name="iceberg_namespace_name")]


class IcebergTableRow(models.Model):
    """A pointer to the current metadata file of a table."""

    id = models.BigAutoField(primary_key=True)
    bucket_id = models.BigIntegerField()
    namespace = KeyField()
    name = KeyField()
    uuid = models.TextField()
    prefix = KeyField()
    """The key prefix of all the table's files. It ends with a slash."""
    metadata_key = models.TextField()
    metadata_sha256 = models.TextField()

    class Meta:
        db_table = "iceberg_table"
        constraints = [
            models.UniqueConstraint(fields=["bucket_id", "namespace", "name"], name="iceberg_table_name"),
            models.UniqueConstraint(fields=["bucket_id", "prefix"], name="iceberg_table_prefix"),
        ]
