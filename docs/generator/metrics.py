"""The page of metrics, from `dataplane/telemetry/metrics.py` and what a scrape reads besides."""

from __future__ import annotations

from typing import Final

from anvil_site.minio_monitoring.series import SERIES
from anvil_site.observability.metrics_endpoint import NODE_METRICS
from dataplane.telemetry.metrics import DEFINITIONS
from docs.generator.markdown import code, page, table

QUESTIONS: Final = (
    ("errors", "`anvil_s3_requests_total` by `operation` and `code`: the share of 5xx"),
    ("latency", "`anvil_s3_request_seconds`, `anvil_s3_ttfb_seconds`"),
    ("degraded objects", "`anvil_degraded_objects` by redundancy left: `some`, `none`, `unreadable`"),
    (
        "damage seen by reads",
        "`anvil_blob_reads_damaged_total` must be 0, `anvil_blob_segments_degraded_total` should not grow",
    ),
    (
        "repair and scrubs",
        "`anvil_repair_waiting_shards`, `anvil_scrub_progress_ratio`, `anvil_scrub_damaged_shards`, "
        "`anvil_sweep_lost_shards`",
    ),
    (
        "bottlenecks",
        "[database, CPU, drives](../operate/troubleshoot.md); [limits reached](../operate/monitor.md)",
    ),
    ("memory", "`anvil_process_resident_memory_bytes` by `process`, which should level off"),
    ("stored bytes", "`anvil_bucket_bytes`, `anvil_tenant_bytes`, up to half a minute old"),
    (
        "background work",
        "`anvil_task_oldest_seconds`, `anvil_task_queue_length` by `kind` and `state`; `anvil_job_runs_total` by "
        "`outcome`",
    ),
    (
        "cluster members",
        "`anvil_gossip_members` by `state`: `dead` is a node that disappeared without a clean shutdown",
    ),
)


def metrics_page() -> str:
    rows = [
        (code(name), kind, ", ".join(map(code, labels)), meaning)
        for name, kind, labels, meaning in sorted((*DEFINITIONS, *NODE_METRICS))
    ]
    return page(
        "Metrics",
        "Each node serves these metrics at `/metrics` on its API port, in the Prometheus text format. Values are "
        "summed over the node's processes. Label cardinality is bounded: labels never contain object keys, and only "
        "a limited number of bucket and tenant names appear.",
        "## What to look at first",
        "Every node reports the same values for region-wide metrics, such as those of degraded objects, buckets and "
        "tasks. Aggregate them with `max`, not `sum`.",
        table(("question", "metric"), QUESTIONS),
        "## All",
        table(("name", "kind", "labels", "meaning"), rows),
        "## MinIO's names",
        "[MinIO's metrics paths](../start/minio-tools.md) serve these series.",
        table(
            ("version 2", "version 3", "meaning"),
            [
                (code(f"minio_{each.name}"), each.v3_name and code(f"minio_{each.v3_name}"), each.meaning)
                for each in SERIES
            ],
        ),
    )
