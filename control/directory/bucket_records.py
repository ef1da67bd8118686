"""Loads buckets as the data plane's records. One statement reads a bucket with its tenant and its documents."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from types import SimpleNamespace
from typing import Any, Final

from django.db import connection

from control.directory.keyed_query import KeyedQuery, named_rows
from control.models import Bucket, BucketPhase
from control.models.bucket import BucketCompression
from control.services.accounts.limits import QUOTA_FIELDS, RATE_FIELDS, quotas_of, rates_of
from dataplane.contracts.buckets import BucketRecord, DocumentKind
from dataplane.erasure.profile import parse_profile

VISIBLE: Final = (BucketPhase.READY, BucketPhase.DELETING)
IS_VISIBLE: Final = f"state IN ({', '.join(repr(phase.value) for phase in VISIBLE)})"
MAX_LOADED_DOCUMENT_BYTES: Final = 20 << 10
"""A larger document is loaded separately when it is needed, which bounds the memory of a batch of buckets."""

_KIND_OF: Final = {kind.value: kind for kind in DocumentKind}


def _select(text: str, tenant_id: str = "bucket.tenant_id") -> str:
    """Return the query for the visible buckets. `text` is the aggregate that gives the text of a kind of document."""
    return f"""
    SELECT bucket.id, bucket.name, bucket.tenant_id, bucket.created_at, bucket.public_read, bucket.object_lock,
        bucket.generation, bucket.quota_bytes, bucket.quota_objects, bucket.profile, bucket.compression, bucket.term,
        (SELECT name FROM control_region WHERE id = bucket.region_id) AS region,
        (SELECT to_json(tenant) FROM (
            SELECT name, {", ".join((*QUOTA_FIELDS, *RATE_FIELDS))} FROM control_tenant WHERE id = {tenant_id}
        ) AS tenant) AS tenant,
        (SELECT json_object_agg(kind, text) FROM (
            SELECT kind, {text} FROM control_bucketdocument WHERE bucket_id = bucket.id GROUP BY kind
        ) AS document (kind, text)) AS documents
    FROM control_bucket AS bucket WHERE {IS_VISIBLE}
    """


_SELECT: Final = _select(f"min(text) FILTER (WHERE name = '' AND octet_length(text) <= {MAX_LOADED_DOCUMENT_BYTES})")
_LIST: Final = f"""
    {_select("NULL::text", "%(tenant_id)s")} AND bucket.tenant_id = %(tenant_id)s
        AND starts_with(bucket.name, %(prefix)s) AND bucket.name > %(after)s
    ORDER BY bucket.name LIMIT %(limit)s
"""
_BY_NAME: Final = KeyedQuery("buckets", f"{_SELECT} AND bucket.name = wanted.key")
_BY_ID: Final = KeyedQuery("buckets_by_id", f"{_SELECT} AND bucket.id = wanted.key::bigint")
_IDS_BY_REGION: Final = KeyedQuery(
    "bucket_ids",
    """
    SELECT json_object_agg((SELECT name FROM control_region WHERE id = region_id), ids) AS regions FROM (
        SELECT region_id, array_agg(id) AS ids FROM control_bucket WHERE tenant_id = wanted.key::bigint GROUP BY 1
    ) AS buckets
    """,
)


def load_buckets(names: Sequence[str], *, prepare: bool = False) -> dict[str, BucketRecord]:
    return {name: _loaded_record(row) for name, row in _BY_NAME.rows(names, prepare=prepare).items()}


def load_buckets_by_id(ids: Collection[int], *, prepare: bool = False) -> dict[int, BucketRecord]:
    return {row.id: _loaded_record(row) for row in _BY_ID.rows(list(map(str, ids)), prepare=prepare).values()}


def load_bucket_ids(tenant_ids: Sequence[str], region: str, *, prepare: bool = False) -> dict[str, list[int]]:
    """Return the IDs of each tenant's buckets in the region."""
    rows = _IDS_BY_REGION.rows(tenant_ids, prepare=prepare)
    return {tenant_id: (row.regions or {}).get(region, []) for tenant_id, row in rows.items()}


def list_buckets(tenant_id: int, prefix: str, after: str, limit: int) -> list[BucketRecord]:
    """Return a page of the tenant's buckets in the order of their names. The records only name their documents."""
    with connection.cursor() as cursor:
        cursor.execute(_LIST, {"tenant_id": tenant_id, "prefix": prefix, "after": after, "limit": limit})
        return [_loaded_record(row) for row in named_rows(cursor)]


def bucket_record(row: Bucket, kinds: Iterable[str] | None = None) -> BucketRecord:
    """Convert a model instance. The record only names its documents, which are read unless `kinds` lists them."""
    if kinds is None:
        kinds = [document.kind for document in row.documents.all()]
    return _record(row, row.region.name, dict.fromkeys(kinds))


def _loaded_record(row: Any) -> BucketRecord:
    row.tenant = SimpleNamespace(**row.tenant)
    return _record(row, row.region, row.documents or {})


def _record(row: Bucket, region: str, documents: Mapping[str, str | None]) -> BucketRecord:
    known = {_KIND_OF[kind]: text for kind, text in documents.items() if kind in _KIND_OF}
    return BucketRecord(
        id=row.id,
        name=row.name,
        tenant_id=row.tenant_id,
        tenant_name=row.tenant.name,
        region=region,
        created_at=row.created_at,
        public_read=row.public_read,
        object_lock=row.object_lock,
        documents=frozenset(known),
        generation=row.generation,
        quotas=quotas_of(row),
        rates=rates_of(row.tenant),
        profile=parse_profile(row.profile) if row.profile else None,
        compression=None if row.compression == BucketCompression.DEFAULT else row.compression == BucketCompression.ON,
        term=row.term,
        loaded_documents=tuple((kind, text) for kind, text in known.items() if text is not None),
    )
