"""Admin operations on bucket quotas and usage. They describe only the buckets of the caller's tenant."""

from __future__ import annotations

from typing import Any

from django.db.models import QuerySet

from control.compiled_query import CompiledQuery
from control.deployment import get_deployment
from control.iam.minio.call import AdminCall
from control.iam.minio.cluster import read_cluster
from control.models import Bucket, BucketPhase, Webhook
from control.services.buckets import buckets
from dataplane.errors import InvalidArgument, NoSuchBucket
from dataplane.metadata.models import BucketUsageRow


def set_bucket_quota(call: AdminCall) -> None:
    bucket, fields = _authorized_bucket(call), call.fields
    if fields.text("quotatype") not in ("", "hard"):
        raise InvalidArgument("quotatype", fields.text("quotatype")[:64], "only hard quotas are supported.")
    for name in ("rate", "requests"):
        if fields.number(name):
            raise InvalidArgument(name, fields.number(name), "rate limits apply to tenants. Ask the operator.")
    size = fields.number("size") or fields.number("quota")
    buckets.set_quota(bucket, {"quota_bytes": size or None}, origin=call.origin)


def get_bucket_quota(call: AdminCall) -> dict[str, Any]:
    size = _authorized_bucket(call).quota_bytes or 0
    return {"quota": size, "size": size, "rate": 0, "requests": 0, **({"quotatype": "hard"} if size else {})}


def data_usage_info(call: AdminCall) -> dict[str, Any]:
    """Return the usage of the tenant's buckets in this region. Every version counts as an object."""
    call.require()
    names = dict(_bucket_names(call.principal.tenant_id, get_deployment().regional.region))
    rows = BucketUsageRow.objects.in_bulk(list(names))
    usage = {name: rows.get(pk) or BucketUsageRow(versions=0, bytes=0) for pk, name in names.items()}
    versions = sum(row.versions for row in usage.values())
    return {
        "lastUpdate": call.now,
        "objectsCount": versions,
        "versionsCount": versions,
        "objectsTotalSize": sum(row.bytes for row in usage.values()),
        "bucketsCount": len(usage),
        "bucketsUsageInfo": {
            name: {"size": row.bytes, "objectsCount": row.versions, "versionsCount": row.versions}
            for name, row in usage.items()
        },
        "bucketsSizes": {name: row.bytes for name, row in usage.items()},
    }


def server_info(call: AdminCall) -> dict[str, Any]:
    """Describe the cluster. Callers who may not monitor it get only the numbers of online and offline drives."""
    usage, host, cluster = data_usage_info(call), call.request.host, read_cluster()
    info = {
        "mode": "online",
        "region": get_deployment().regional.region,
        "sqsARN": sorted(webhook.minio_arn for webhook in _enabled_webhooks(call.principal.tenant_id)),
        "buckets": {"count": usage["bucketsCount"]},
        "objects": {"count": usage["objectsCount"]},
        "versions": {"count": usage["versionsCount"]},
        "usage": {"size": usage["objectsTotalSize"]},
        "backend": {"backendType": "FS", **cluster.drive_counts()},  # For this type, mc expects no list of drives.
        "servers": [{"state": "online", "endpoint": host, "version": "Anvil", "network": {host: "online"}}],
    }
    return info | cluster.info() if call.may_see_cluster else info


@CompiledQuery
def _bucket_names(tenant_id: int, region: str) -> QuerySet[Bucket, tuple[int, str]]:
    rows = Bucket.objects.filter(tenant_id=tenant_id, state=BucketPhase.READY, region__name=region)
    return rows.values_list("pk", "name")


@CompiledQuery
def _enabled_webhooks(tenant_id: int) -> QuerySet[Webhook]:
    return Webhook.objects.select_related("tenant").filter(tenant_id=tenant_id, enabled=True).order_by()


def _authorized_bucket(call: AdminCall) -> Bucket:
    call.require()
    name = call.parameter("bucket")
    bucket = Bucket.objects.filter(tenant_id=call.principal.tenant_id, name=name, state=BucketPhase.READY).first()
    if bucket is None:
        raise NoSuchBucket(name)
    return bucket
