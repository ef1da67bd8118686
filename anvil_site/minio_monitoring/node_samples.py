"""Translates this node's own metrics into MinIO's series for requests, drives and processes."""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from anvil_site.minio_monitoring.series import API_NAMES, Sample
from anvil_site.node.processes.running_node import RunningNode
from anvil_site.observability.metrics_endpoint import MetricsRenderer
from anvil_site.observability.process_statistics import io_totals
from control.services.topology.store_faults import escape_text

_Values = Mapping[str, Sequence[tuple[Mapping[str, str], float]]]
_SUMS: Final = {
    "anvil_s3_requests_inflight": "s3_requests_inflight_total",
    "anvil_s3_received_bytes_total": "s3_traffic_received_bytes",
    "anvil_s3_sent_bytes_total": "s3_traffic_sent_bytes",
    "anvil_node_uptime_seconds": "node_process_uptime_seconds",
    "anvil_process_resident_memory_bytes": "node_process_resident_memory_bytes",
}
_IO_FIELDS: Final = {
    "files": "node_file_descriptor_open_total",
    "rchar": "node_io_rchar_bytes",
    "wchar": "node_io_wchar_bytes",
    "syscr": "node_syscall_read_total",
    "syscw": "node_syscall_write_total",
}


def node_samples(node: RunningNode, renderer: MetricsRenderer) -> list[Sample]:
    """Return the node's samples, of which those with equal labels must be added up. This blocks."""
    values = defaultdict(list)
    for family in renderer.collect():
        for sample in family.samples:
            values[sample.name].append((sample.labels, sample.value))
    paths = {str(store.number): escape_text(store.path) for store in node.stores}
    return [*_totals(values, node.pid), *_requests(values), *_drives(values, paths)]


def _totals(values: _Values, supervisor_pid: int) -> Iterator[Sample]:
    for source, name in _SUMS.items():
        yield name, {}, sum(value for _, value in values[source])
    for _, uptime in values["anvil_node_uptime_seconds"]:
        yield "node_process_starttime_seconds", {}, round(time.time() - uptime)
    for labels, value in values["anvil_process_cpu_seconds_total"]:
        if labels["process"] not in ("postgres", "mirrors"):  # Their totals fall whenever a connection ends.
            yield "node_process_cpu_total_seconds", {}, value
    for field, value in io_totals(supervisor_pid).items():
        if field in _IO_FIELDS:
            yield _IO_FIELDS[field], {}, value


def _requests(values: _Values) -> Iterator[Sample]:
    for labels, value in values["anvil_s3_requests_total"]:
        operation, code = labels["operation"], labels["code"]
        if operation == "MinioAdmin":
            continue
        api = {"api": API_NAMES.get(operation, operation)}
        is_client_error, is_server_error = "4" <= code < "499", code >= "5"
        yield "s3_requests_total", api, value
        yield "s3_requests_canceled_total", api, value * (code == "499")
        yield "s3_requests_4xx_errors_total", api, value * is_client_error
        yield "s3_requests_5xx_errors_total", api, value * is_server_error
        yield "s3_requests_errors_total", api, value * (is_client_error or is_server_error)
    for labels, value in values["anvil_s3_ttfb_seconds_bucket"]:
        if (bound := float(labels["le"])) == round(bound, 3):
            text = f"{bound:.3f}".replace("inf", "+Inf")
            yield "s3_requests_ttfb_seconds_distribution", {"api": "GetObject", "le": text}, value


def _drives(values: _Values, paths: Mapping[str, str]) -> Iterator[Sample]:
    up, capacity, free, latency = (
        {labels["store"]: value for labels, value in values[f"anvil_store_{name}"]}
        for name in ("up", "capacity_bytes", "free_bytes", "read_latency_seconds")
    )
    for store, path in paths.items():
        if up.get(store) and store in capacity and store in free:
            yield "node_drive_total_bytes", {"drive": path}, capacity[store]
            yield "node_drive_free_bytes", {"drive": path}, free[store]
            yield "node_drive_used_bytes", {"drive": path}, capacity[store] - free[store]
        if up.get(store) and store in latency:
            yield "node_drive_latency_us", {"drive": path, "api": "storage.ReadFile"}, round(1e6 * latency[store])
    for labels, value in values["anvil_store_errors_total"]:
        if (drive := paths.get(labels["store"])) is not None:
            for kind in ("availability", "ioerror" if labels["kind"] == "io" else "timeout"):
                yield f"node_drive_errors_{kind}", {"drive": drive}, value
