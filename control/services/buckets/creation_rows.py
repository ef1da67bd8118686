"""The two transactions that create a bucket in the global database, each in one exchange.

Django binds parameters on the client, so one message can hold several statements. They form one transaction, and each
has its own snapshot, which includes what the last holder of a preceding lock did.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from itertools import islice
from typing import Any, Final, NamedTuple

from django.db import connection
from django.db.models import JSONField

from control.models import Bucket, BucketPhase, OutboxKind, PurgePhase, Region, Tenant
from control.services.invalidations import CHANNEL

_MODELS: Final = (Bucket, Tenant, Region)
_COLUMNS: Final = ", ".join(
    f'{model._meta.model_name}."{field.column}"' for model in _MODELS for field in model._meta.fields
)

CLAIM: Final = f"""
    SELECT FROM control_tenant WHERE id = %(tenant_id)s FOR NO KEY UPDATE;
    WITH tenant AS (SELECT * FROM control_tenant WHERE id = %(tenant_id)s)
    , region AS (SELECT * FROM control_region WHERE name = %(region)s)
    , room AS (
        SELECT count(*) < (SELECT bucket_limit FROM tenant) AS is_left
        FROM control_bucket WHERE tenant_id = %(tenant_id)s
    )
    , bucket AS (
        INSERT INTO control_bucket (name, tenant_id, region_id, object_lock, public_read, state, generation, profile)
        SELECT %(name)s, tenant.id, region.id, %(object_lock)s, false, '{BucketPhase.CREATING}', 1, ''
        FROM tenant, region, room WHERE is_left
            AND NOT EXISTS (
                SELECT FROM control_tenantpurge WHERE tenant_id = tenant.id AND phase <> '{PurgePhase.SURVEY}'
            )
            AND (tenant.regions IS NULL OR EXISTS (
                SELECT FROM jsonb_array_elements_text(tenant.regions) AS allowed
                WHERE allowed = region.name OR region.former_names ? allowed
            ))
        ON CONFLICT (name) DO NOTHING
        RETURNING *
    )
    , documents AS (
        INSERT INTO control_bucketdocument (bucket_id, kind, name, text)
        SELECT id, key, '', value FROM bucket, json_each_text(%(documents)s::json)
    )
    , outbox AS (
        INSERT INTO control_outboxentry (kind, bucket_id, actor, reason, request_id, attempts, last_error, available_at)
        SELECT '{OutboxKind.ENSURE_BUCKET}', id, %(actor)s, %(reason)s, %(request_id)s, 0, '',
            clock_timestamp() + %(grace)s
        FROM bucket
    )
    , audit AS (
        INSERT INTO control_auditentry (actor, action, target, tenant, reason, request_id, client_address, after)
        SELECT %(actor)s, %(action)s, bucket.name, tenant.name, %(reason)s, %(request_id)s, %(client_address)s,
            %(after)s::jsonb
        FROM bucket, tenant
    )
    SELECT is_left, {_COLUMNS} FROM room LEFT JOIN bucket ON true LEFT JOIN tenant ON true LEFT JOIN region ON true
"""

PUBLISH: Final = f"""
    SELECT FROM control_bucket WHERE id = %(id)s FOR UPDATE;
    DELETE FROM control_outboxentry WHERE bucket_id = %(id)s AND kind = '{OutboxKind.ENSURE_BUCKET}';
    UPDATE control_bucket SET state = '{BucketPhase.READY}' WHERE id = %(id)s AND state = '{BucketPhase.CREATING}'
    RETURNING pg_notify('{CHANNEL}', %(notice)s);
    SELECT {_COLUMNS} FROM control_bucket bucket
    JOIN control_tenant tenant ON tenant.id = bucket.tenant_id
    JOIN control_region region ON region.id = bucket.region_id
    WHERE bucket.id = %(id)s
"""


class Claim(NamedTuple):
    is_below_limit: bool
    bucket: Bucket | None
    tenant: Tenant | None
    region: Region | None


def claim(parameters: Mapping[str, Any]) -> Claim:
    """Insert a bucket with its documents, outbox entry and audit entry. If it returns no bucket, it wrote nothing."""
    [row] = _last_result(CLAIM, parameters)
    return Claim(row[0], *_instances(row[1:]))


def publish(bucket_id: int, notice: str) -> Bucket | None:
    """Make a claimed bucket visible, send the invalidation `notice`, and return the bucket unless it is gone."""
    rows = _last_result(PUBLISH, {"id": bucket_id, "notice": notice})
    return _instances(rows[0])[0] if rows else None


def _last_result(statements: str, parameters: Mapping[str, Any]) -> list[tuple[Any, ...]]:
    with connection.cursor() as cursor:
        cursor.execute(statements, parameters)
        while cursor.nextset():
            continue
        return list(cursor.fetchall())


def _decoded(field: object, value: Any) -> Any:
    return json.loads(value) if isinstance(field, JSONField) and value is not None else value


def _instances(row: tuple[Any, ...]) -> tuple[Bucket | None, Tenant | None, Region | None]:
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
