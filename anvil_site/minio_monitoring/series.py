"""Lists the MinIO metrics for which Anvil has a value, and renders them for version 2 or 3 of the metrics API."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

Sample = tuple[str, Mapping[str, str], float]
"""A series' name in version 2 without `minio_`, its labels and its value."""


class Series(NamedTuple):
    name: str
    v3_name: str
    meaning: str
    kind: str = "gauge"


SERIES: Final = (
    Series(
        "cluster_health_status",
        "cluster_erasure_set_overall_health",
        "1 if the region accepts writes and can read all objects.",
    ),
    Series(
        "cluster_health_erasure_set_status", "cluster_erasure_set_health", "The same, because the region is one set."
    ),
    Series("cluster_health_erasure_set_online_drives", "cluster_erasure_set_online_drives_count", "Working stores."),
    Series(
        "cluster_health_erasure_set_healing_drives", "cluster_erasure_set_healing_drives_count", "Stores being rebuilt."
    ),
    Series(
        "cluster_health_erasure_set_read_quorum",
        "cluster_erasure_set_read_quorum",
        "Working stores minus the drives that may still fail without data loss.",
    ),
    Series("cluster_drive_total", "cluster_health_drives_count", "Stores of the region."),
    Series("cluster_drive_online_total", "cluster_health_drives_online_count", "Working stores."),
    Series("cluster_drive_offline_total", "cluster_health_drives_offline_count", "Lost stores."),
    Series("cluster_disk_online_total", "", "The former name for working stores."),
    Series("cluster_disk_offline_total", "", "The former name for lost stores."),
    Series("cluster_nodes_online_total", "cluster_health_nodes_online_count", "Reachable nodes."),
    Series("cluster_nodes_offline_total", "cluster_health_nodes_offline_count", "Unreachable nodes."),
    Series("cluster_capacity_raw_total_bytes", "cluster_health_capacity_raw_total_bytes", "Size of all drives."),
    Series(
        "cluster_capacity_raw_free_bytes", "cluster_health_capacity_raw_free_bytes", "Free space of working drives."
    ),
    Series(
        "cluster_capacity_usable_total_bytes", "cluster_health_capacity_usable_total_bytes", "Capacity without parity."
    ),
    Series("cluster_capacity_usable_free_bytes", "cluster_health_capacity_usable_free_bytes", "Its free share."),
    Series("cluster_bucket_total", "cluster_usage_objects_buckets_count", "Buckets of the region."),
    Series("cluster_usage_total_bytes", "cluster_usage_objects_total_bytes", "Size of all versions."),
    Series("cluster_usage_object_total", "cluster_usage_objects_count", "Objects, counting each version."),
    Series("cluster_usage_version_total", "cluster_usage_objects_versions_count", "Object versions."),
    Series("heal_time_last_activity_nano_seconds", "", "Time since a shard was last repaired or moved, if ever."),
    Series("bucket_usage_total_bytes", "cluster_usage_buckets_total_bytes", "Size of the bucket's versions."),
    Series("bucket_usage_object_total", "cluster_usage_buckets_objects_count", "Objects, counting each version."),
    Series("bucket_usage_version_total", "cluster_usage_buckets_versions_count", "Object versions."),
    Series("bucket_quota_total_bytes", "cluster_usage_buckets_quota_total_bytes", "The bucket's quota, if any."),
    Series("s3_requests_total", "api_requests_total", "Completed requests.", "counter"),
    Series("s3_requests_errors_total", "api_requests_errors_total", "Requests with a 4xx or 5xx status.", "counter"),
    Series("s3_requests_4xx_errors_total", "api_requests_4xx_errors_total", "Client errors.", "counter"),
    Series("s3_requests_5xx_errors_total", "api_requests_5xx_errors_total", "Server errors.", "counter"),
    Series("s3_requests_canceled_total", "api_requests_canceled_total", "Client disconnects.", "counter"),
    Series("s3_requests_inflight_total", "api_requests_inflight_total", "Requests in progress, not split by API."),
    Series(
        "s3_requests_ttfb_seconds_distribution",
        "api_requests_ttfb_seconds_distribution",
        "Time to first byte, for GetObject only.",
        "counter",
    ),
    Series("s3_traffic_received_bytes", "api_requests_traffic_received_bytes", "Request bodies.", "counter"),
    Series("s3_traffic_sent_bytes", "api_requests_traffic_sent_bytes", "Response bodies.", "counter"),
    Series("node_drive_total", "system_drive_count", "Stores of the node."),
    Series("node_drive_online_total", "system_drive_online_count", "Working stores of the node."),
    Series("node_drive_offline_total", "system_drive_offline_count", "Lost stores of the node."),
    Series("node_drive_total_bytes", "system_drive_total_bytes", "Size of the drive."),
    Series("node_drive_free_bytes", "system_drive_free_bytes", "Free space for shards."),
    Series("node_drive_used_bytes", "system_drive_used_bytes", "Used or reserved space."),
    Series("node_drive_latency_us", "system_drive_api_latency_micros", "Read latency, as `storage.ReadFile`."),
    Series("node_drive_errors_timeout", "system_drive_timeout_errors_total", "Timeouts.", "counter"),
    Series("node_drive_errors_ioerror", "system_drive_io_errors_total", "I/O errors.", "counter"),
    Series(
        "node_drive_errors_availability",
        "system_drive_availability_errors_total",
        "Timeouts and I/O errors.",
        "counter",
    ),
    Series("node_process_starttime_seconds", "system_process_start_time_seconds", "Unix time of the node's start."),
    Series("node_process_uptime_seconds", "system_process_uptime_seconds", "Uptime of the node."),
    Series("node_process_resident_memory_bytes", "system_process_resident_memory_bytes", "Memory of all processes."),
    Series(
        "node_process_cpu_total_seconds",
        "system_process_cpu_total_seconds",
        "CPU time without the database.",
        "counter",
    ),
    Series("node_file_descriptor_open_total", "system_process_file_descriptor_open_total", "Open descriptors."),
    Series("node_io_rchar_bytes", "system_process_io_rchar_bytes", "Bytes read by system calls.", "counter"),
    Series("node_io_wchar_bytes", "system_process_io_wchar_bytes", "Bytes written by system calls.", "counter"),
    Series("node_syscall_read_total", "system_process_syscall_read_total", "Read system calls.", "counter"),
    Series("node_syscall_write_total", "system_process_syscall_write_total", "Write system calls.", "counter"),
)
API_NAMES: Final = {
    "CreateBucket": "PutBucket",
    "CreateMultipartUpload": "NewMultipartUpload",
    "DeleteObjects": "DeleteMultipleObjects",
    "ListObjects": "ListObjectsV1",
    "ListParts": "ListObjectParts",
    "UploadPart": "PutObjectPart",
    "UploadPartCopy": "CopyObjectPart",
}
"""The S3 operations that have another name in MinIO's metrics and traces."""
V3_PATH: Final = "metrics/v3"
CLUSTER_PATHS: Final = ("v2/metrics/cluster", "prometheus/metrics")
"""The paths that include the series of all nodes."""
NODE_PREFIXES: Final = ("node_", "s3_")
_V2_PREFIXES: Final = {
    **dict.fromkeys(CLUSTER_PATHS, ("cluster_", "heal_", *NODE_PREFIXES)),
    "v2/metrics/node": NODE_PREFIXES,
    "v2/metrics/bucket": ("bucket_",),
    "v2/metrics/resource": ("node_drive_",),
}
_ESCAPES: Final = str.maketrans({"\\": r"\\", '"': r"\"", "\n": r"\n"})


def series_at(path: str) -> list[Series]:
    """Return the series at a path below `/minio/`. In version 3, the path is the start of their names."""
    if not path.startswith(V3_PATH):
        return [series for series in SERIES if series.name.startswith(_V2_PREFIXES.get(path, ()))]
    prefix = f"{path}/".removeprefix(f"{V3_PATH}/").replace("/", "_").replace("-", "_")
    return [series for series in SERIES if series.v3_name and series.v3_name.startswith(prefix)]


def render(wanted: Sequence[Series], samples: Iterable[Sample], *, is_v3: bool) -> bytes:
    """Render the text format, adding up equal series. prometheus_client would append `_total` to counters' names."""
    values: defaultdict[str, defaultdict[str, float]] = defaultdict(lambda: defaultdict(float))
    for name, labels, value in samples:
        pairs = sorted((_v3_labels(name, labels) if is_v3 else _v2_labels(name, labels)).items())
        values[name][",".join(f'{label}="{text.translate(_ESCAPES)}"' for label, text in pairs)] += value
    lines = []
    for series in wanted:
        if found := values.get(series.name):
            name = f"minio_{series.v3_name if is_v3 else series.name}"
            lines += [f"# HELP {name} {series.meaning}\n", f"# TYPE {name} {series.kind}\n"]
            lines += [f"{name}{{{labels}}} {value}\n" for labels, value in found.items()]
    return "".join(lines).encode()


def _v2_labels(name: str, labels: Mapping[str, str]) -> Mapping[str, str]:
    return {**labels, "api": labels["api"].lower()} if name.startswith("s3_") and "api" in labels else labels


def _v3_labels(name: str, labels: Mapping[str, str]) -> Mapping[str, str]:
    if name.startswith("s3_"):
        return {"name" if label == "api" else label: text for label, text in labels.items()} | {"type": "s3"}
    if name.startswith("node_"):
        return labels
    return {
        f"{label}_id" if label in ("pool", "set") else label: text
        for label, text in labels.items()
        if label != "server"
    }
