"""The models of multipart uploads and their parts, including the results of recently completed uploads."""

from __future__ import annotations

from django.db import models
from django.db.models import Q

from dataplane.metadata.models.attributes import AttributeColumns, ChecksumColumns
from dataplane.metadata.models.fields import ClockTimestamp, KeyField


class UploadRow(AttributeColumns):
    """A multipart upload. Completion sets `completed` and stores the result, which a repeated request returns."""

    id = models.BigAutoField(primary_key=True)
    bucket_id = models.BigIntegerField()
    created = models.DateTimeField(db_default=ClockTimestamp())
    completed = models.DateTimeField(null=True)
    key = KeyField()
    upload_id = KeyField()
    """The upload id. It starts with the creation time, so the uploads of a key sort chronologically."""
    checksum_algorithm = models.TextField(null=True)
    checksum_type = models.TextField(null=True)
    result_version_id = models.TextField(null=True)
    """The id of the resulting version. It is NULL before completion, and if the bucket never had versioning."""
    result_etag = models.TextField(null=True)
    requests_sse_s3 = models.BooleanField(db_default=False)

    class Meta:
        db_table = "upload"
        constraints = [
            models.UniqueConstraint(
                fields=["bucket_id", "key", "upload_id"], condition=Q(completed=None), name="upload_open"
            ),
            models.UniqueConstraint(fields=["upload_id"], name="upload_by_id"),
        ]
        indexes = [
            models.Index(fields=["completed"], condition=~Q(completed=None), name="upload_completed"),
            # A migration creates `upload_by_age`, which orders the open uploads by `created` and `id`.
        ]


class UploadPartRow(ChecksumColumns):
    pk = models.CompositePrimaryKey("upload_row_id", "number")
    upload_row_id = models.BigIntegerField()
    size = models.BigIntegerField()
    created = models.DateTimeField(db_default=ClockTimestamp())
    blob_id = models.UUIDField()
    number = models.SmallIntegerField()
    etag = models.TextField()

    class Meta:
        db_table = "upload_part"
