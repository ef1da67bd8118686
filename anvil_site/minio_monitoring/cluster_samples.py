"""Reads MinIO's series for the cluster's health, capacity and usage from the databases."""

from __future__ import annotations

import time
from collections.abc import Iterator
from typing import Final

from django.db.models import QuerySet, Sum

from anvil_site.minio_monitoring.series import Sample
from anvil_site.observability.usage_table import MAX_BUCKETS
from control.deployment import get_deployment
from control.iam.minio.cluster import ClusterView
from control.models import Bucket, BucketPhase
from control.services.repair import repair_totals
from control.services.repair.protection import protection
from control.services.topology import shard_counts
from control.services.topology.capacity import total_capacity
from dataplane.metadata.models import BucketUsageRow

_SET: Final = {"pool": "0", "set": "0"}


def cluster_samples(cluster: ClusterView, is_healthy: bool) -> list[Sample]:
    return [*_health(cluster, is_healthy), *_capacity(cluster)]


def _health(cluster: ClusterView, is_healthy: bool) -> Iterator[Sample]:
    online = len(cluster.stores) - len(cluster.lost)
    spare = protection(cluster.striping.policy, cluster.lost.keys(), shard_counts.last()).overall.drives
    yield "cluster_health_status", {}, is_healthy
    yield "cluster_health_erasure_set_status", _SET, is_healthy
    yield "cluster_health_erasure_set_online_drives", _SET, online
    yield "cluster_health_erasure_set_healing_drives", _SET, len(cluster.rebuilding)
    yield "cluster_health_erasure_set_read_quorum", _SET, online - spare
    yield "cluster_drive_total", {}, len(cluster.stores)
    for word in ("drive", "disk"):
        yield f"cluster_{word}_online_total", {}, online
        yield f"cluster_{word}_offline_total", {}, len(cluster.lost)
    yield "cluster_nodes_online_total", {}, len(cluster.nodes) - len(cluster.offline_nodes)
    yield "cluster_nodes_offline_total", {}, len(cluster.offline_nodes)
    if ended := repair_totals.last().ended:
        yield "heal_time_last_activity_nano_seconds", {}, 1e9 * max(0.0, time.time() - ended)


def _capacity(cluster: ClusterView) -> Iterator[Sample]:
    raw = total_capacity(cluster.stores).capacity_bytes
    free = total_capacity(store for store in cluster.stores if store.number not in cluster.lost).free_bytes
    usable = cluster.striping.sizing.usable_bytes if cluster.striping.sizing else 0
    usage = BucketUsageRow.objects.aggregate(size=Sum("bytes", default=0), count=Sum("versions", default=0))
    yield "cluster_capacity_raw_total_bytes", {}, raw
    yield "cluster_capacity_raw_free_bytes", {}, free
    yield "cluster_capacity_usable_total_bytes", {}, usable
    yield "cluster_capacity_usable_free_bytes", {}, usable * free // max(1, raw)
    yield "cluster_bucket_total", {}, _buckets().count()
    yield "cluster_usage_total_bytes", {}, usage["size"]
    yield "cluster_usage_object_total", {}, usage["count"]
    yield "cluster_usage_version_total", {}, usage["count"]


def drive_counts(cluster: ClusterView, node_id: str) -> list[Sample]:
    lost = [store.number in cluster.lost for store in cluster.stores if store.node.node_id == node_id]
    return [
        ("node_drive_total", {}, len(lost)),
        ("node_drive_online_total", {}, len(lost) - sum(lost)),
        ("node_drive_offline_total", {}, sum(lost)),
    ]


def bucket_samples(tenant: str) -> list[Sample]:
    """Return the samples of the largest buckets of a tenant, or of all tenants if `tenant` is ""."""
    buckets, rows = _buckets(), BucketUsageRow.objects.order_by("-bytes")
    if tenant:
        rows = rows.filter(pk__in=list(buckets.filter(tenant__name=tenant).values_list("pk", flat=True)))
    usage = {row.pk: row for row in rows[:MAX_BUCKETS]}
    samples: list[Sample] = []
    for pk, name, quota in buckets.filter(pk__in=usage).values_list("pk", "name", "quota_bytes"):
        row = usage[pk]
        values = {
            "usage_total_bytes": row.bytes,
            "usage_object_total": row.versions,
            "usage_version_total": row.versions,
            "quota_total_bytes": quota,
        }
        samples += [(f"bucket_{each}", {"bucket": name}, value) for each, value in values.items() if value is not None]
    return samples


def _buckets() -> QuerySet[Bucket]:
    return Bucket.objects.filter(state=BucketPhase.READY, region__name=get_deployment().regional.region)
