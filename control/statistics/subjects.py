"""Resolves bucket, tenant and node names to statistics subjects, and returns their history as rows.

A subject is the key of a time series: `region`, `node/ID`, `tenant/ID` or `bucket/ID`.
"""

from __future__ import annotations

from typing import Any

from control.services.lookup import get_bucket, get_tenant
from control.services.topology.node_lifecycle import get_node
from control.statistics.history import SPANS, HistoryPoint, history_of
from dataplane.errors import InvalidArgument
from dataplane.telemetry.traffic import REGION, bucket_subject, node_subject, tenant_subject

COLUMNS = (
    "starts", "requests", "client_errors", "server_errors", "p50_seconds", "p99_seconds", "received_bytes",
    "sent_bytes", "stored_bytes", "stored_versions", "used_bytes", "capacity_bytes",
)  # fmt: skip


def resolve_subject(region: str, *, bucket: str = "", tenant: str = "", node: str = "") -> str:
    """Return the subject for a bucket, tenant or node, or for the region if none is given.

    Raises `InvalidArgument`, `NoSuchBucket` or `NoSuchResource`.
    """
    if sum(map(bool, (bucket, tenant, node))) > 1:
        raise InvalidArgument("bucket, tenant, node", bucket or tenant, "name one of them, or none for the region.")
    if bucket:
        row = get_bucket(bucket)
        if row.region.name != region:
            advice = f"its statistics are in the region {row.region.name!r}. The usage report covers all regions."
            raise InvalidArgument("bucket", bucket, advice)
        return bucket_subject(row.pk)
    if tenant:
        return tenant_subject(get_tenant(tenant).pk)
    return node_subject(get_node(node, region=region).node_id) if node else REGION


def history_rows(subject: str, span: str) -> list[dict[str, Any]]:
    """Return a subject's statistics over the period named by `span`, with one row per interval, oldest first.

    Raises `InvalidArgument` if `span` is not in `SPANS`.
    """
    if span not in SPANS:
        raise InvalidArgument("span", span, f"give one of {', '.join(SPANS)}.")
    return [_row(point) for point in history_of(subject, SPANS[span]).points]


def _row(point: HistoryPoint) -> dict[str, Any]:
    p50, p99 = point.latency_seconds(0.5), point.latency_seconds(0.99)
    known = {"p50_seconds": p50 and round(p50, 6), "p99_seconds": p99 and round(p99, 6)}
    return {name: known[name] if name in known else getattr(point, name) for name in COLUMNS}
