"""The two transactions that create a bucket in the global database, each in one exchange (see `bucket_rows`)."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from control.models import Bucket, BucketPhase, OutboxKind, PurgePhase, Region, Tenant
from control.services.buckets.bucket_rows import COLUMNS, SELECT, first_bucket, instances, last_result
from control.services.invalidations import CHANNEL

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
    SELECT is_left, {COLUMNS} FROM room LEFT JOIN bucket ON true LEFT JOIN tenant ON true LEFT JOIN region ON true
"""

PUBLISH: Final = f"""
    SELECT FROM control_bucket WHERE id = %(id)s FOR UPDATE;
    DELETE FROM control_outboxentry WHERE bucket_id = %(id)s AND kind = '{OutboxKind.ENSURE_BUCKET}';
    UPDATE control_bucket SET state = '{BucketPhase.READY}' WHERE id = %(id)s AND state = '{BucketPhase.CREATING}'
    RETURNING pg_notify('{CHANNEL}', %(notice)s);
    {SELECT} WHERE bucket.id = %(id)s
"""


class Claim(NamedTuple):
    is_below_limit: bool
    bucket: Bucket | None
    tenant: Tenant | None
    region: Region | None


def claim(parameters: Mapping[str, Any]) -> Claim:
    """Insert a bucket with its documents, outbox entry and audit entry. If it returns no bucket, it wrote nothing."""
    [row] = last_result(CLAIM, parameters)
    return Claim(row[0], *instances(row[1:]))


def publish(bucket_id: int, notice: str) -> Bucket | None:
    """Make a claimed bucket visible, send the invalidation `notice`, and return the bucket unless it is gone."""
    return first_bucket(PUBLISH, {"id": bucket_id, "notice": notice})
