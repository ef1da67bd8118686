"""Reads and writes whole bucket configuration documents. Callers validate the content."""

from __future__ import annotations

from collections.abc import Callable

from django.db import connection, transaction
from django.db.models import QuerySet

from control.compiled_query import CompiledQuery
from control.models import Bucket, BucketDocument
from control.services import audit
from control.services.buckets import bucket_phases, public_access
from control.services.invalidations import InvalidationKind, publish_invalidation
from control.services.origin import AuditOrigin
from dataplane.contracts.buckets import DocumentKind
from dataplane.errors import TooManyDocuments

MAX_PER_KIND = 1000
"""The maximum number of documents of one kind per bucket, matching S3's limit for inventories and metrics."""

_DELETE = "DELETE FROM control_bucketdocument WHERE bucket_id = %(bucket_id)s AND kind = %(kind)s AND name = %(name)s"
_STORE = """
    INSERT INTO control_bucketdocument (bucket_id, kind, name, text)
    VALUES (%(bucket_id)s, %(kind)s, %(name)s, %(text)s)
    ON CONFLICT (bucket_id, kind, name) DO UPDATE SET text = excluded.text, changed_at = excluded.changed_at
"""


def put(bucket: Bucket, kind: DocumentKind, text: str | None, *, name: str = "", origin: AuditOrigin) -> Bucket:
    """Store a document, or delete it if `text` is None. Raises `NoSuchBucket` or `TooManyDocuments`."""
    return change(bucket, kind, lambda _: text, name=name, origin=origin)


def change(
    bucket: Bucket,
    kind: DocumentKind,
    new_text: Callable[[str | None], str | None],
    *,
    name: str = "",
    origin: AuditOrigin,
) -> Bucket:
    """Replace a document with the result of `new_text(current_text)` while the bucket is locked.

    None stands for no document. Raises the same errors as `put`, and any from `new_text`.
    """
    with transaction.atomic():
        row = bucket_phases.lock_bucket(bucket)
        before = get(row.pk, kind, name)
        text = new_text(before)
        if text == before:
            return row
        if name and before is None and BucketDocument.objects.filter(bucket=row, kind=kind).count() >= MAX_PER_KIND:
            raise TooManyDocuments(kind, MAX_PER_KIND)
        with connection.cursor() as cursor:
            parameters = {"bucket_id": row.pk, "kind": kind.value, "name": name, "text": text}
            cursor.execute(_DELETE if text is None else _STORE, parameters)
        public_access.record_change(row)
        label = f"{kind}/{name}" if name else kind.value
        audit.record(
            origin,
            "bucket.put_document" if text is not None else "bucket.delete_document",
            row.name,
            tenant=row.tenant.name,
            before={label: before},
            after={label: text},
        )
        publish_invalidation(InvalidationKind.BUCKET, row.name)
    return row


def get(bucket_id: int, kind: DocumentKind, name: str = "") -> str | None:
    return _text.first(bucket_id, kind.value, name)


@CompiledQuery
def _text(bucket_id: int, kind: str, name: str) -> QuerySet[BucketDocument, str]:
    rows = BucketDocument.objects.filter(bucket_id=bucket_id, kind=kind, name=name)
    return rows.order_by().values_list("text", flat=True)


def page(bucket_id: int, kind: DocumentKind, after: str, limit: int) -> list[tuple[str, str]]:
    """Return up to `limit` (name, text) pairs whose names follow `after`, sorted by name."""
    rows = BucketDocument.objects.filter(bucket_id=bucket_id, kind=kind, name__gt=after).order_by("name")
    return list(rows.values_list("name", "text")[:limit])
