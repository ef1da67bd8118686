"""Reads, locks and deletes a bucket's global row. The ORM would take longer to build these statements than they run.

Django binds parameters on the client, so one message can hold several statements. Outside a transaction they form one,
and each has its own snapshot, which includes what the last holder of a preceding lock did.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from itertools import islice
from typing import Any, Final

from django.db import connection
from django.db.models import JSONField

from control.models import Bucket, BucketAccess, BucketDocument, BucketStandby, OutboxEntry, Region, Tenant

_MODELS: Final = (Bucket, Tenant, Region)
COLUMNS: Final = ", ".join(
    f'{model._meta.model_name}."{field.column}"' for model in _MODELS for field in model._meta.fields
)
"""The columns that `instances` expects, from the tables `bucket`, `tenant` and `region`."""
SELECT: Final = f"""
    SELECT {COLUMNS} FROM control_bucket bucket
    JOIN control_tenant tenant ON tenant.id = bucket.tenant_id
    JOIN control_region region ON region.id = bucket.region_id
"""
DEPENDENTS: Final = (BucketStandby, BucketDocument, OutboxEntry, BucketAccess)
"""The models that refer to a bucket, and are deleted with it."""
_DELETE: Final = "; ".join(
    [
        *(f"DELETE FROM {model._meta.db_table} WHERE bucket_id = %(id)s" for model in DEPENDENTS),
        "DELETE FROM control_bucket WHERE id = %(id)s",
    ]
)


def by_name(name: str) -> Bucket | None:
    return first_bucket(f"{SELECT} WHERE bucket.name = %(name)s", {"name": name})


def by_id(bucket_id: int) -> Bucket | None:
    return first_bucket(f"{SELECT} WHERE bucket.id = %(id)s", {"id": bucket_id})


def lock(bucket_id: int) -> Bucket | None:
    """Lock the row until the transaction ends. The rest is read afterwards, because its region may change meanwhile."""
    if not connection.in_atomic_block:
        raise RuntimeError(f"lock of bucket {bucket_id} outside a transaction")
    statements = f"SELECT FROM control_bucket WHERE id = %(id)s FOR UPDATE; {SELECT} WHERE bucket.id = %(id)s"
    return first_bucket(statements, {"id": bucket_id})


def delete(bucket_id: int) -> None:
    with connection.cursor() as cursor:
        cursor.execute(_DELETE, {"id": bucket_id})


def first_bucket(statements: str, parameters: Mapping[str, Any]) -> Bucket | None:
    """Return the bucket that the last statement selects, with its tenant and region."""
    rows = last_result(statements, parameters)
    return instances(rows[0])[0] if rows else None


def last_result(statements: str, parameters: Mapping[str, Any]) -> list[tuple[Any, ...]]:
    with connection.cursor() as cursor:
        cursor.execute(statements, parameters)
        while cursor.nextset():
            continue
        return list(cursor.fetchall())


def _decoded(field: object, value: Any) -> Any:
    return json.loads(value) if isinstance(field, JSONField) and value is not None else value


def instances(row: tuple[Any, ...]) -> tuple[Bucket | None, Tenant | None, Region | None]:
    values = iter(row)
    found: list[Any] = []
    for model in _MODELS:
        names = [field.attname for field in model._meta.fields]
        columns = zip(model._meta.fields, islice(values, len(names)), strict=True)
        instance = model.from_db(connection.alias, names, [_decoded(field, value) for field, value in columns])
        found.append(instance if instance.pk else None)
    bucket, tenant, region = found
    if bucket is not None:
        bucket.tenant, bucket.region = tenant, region
    return bucket, tenant, region
