"""Renders `/metrics` from the counters of all the node's processes and from values read at scrape time.

Every process writes its metrics to files in one directory. This is prometheus_client's multiprocess mode, which an
environment variable must select before the library is first imported. The worker that receives the request reads all
files in a thread.
"""

from __future__ import annotations

import asyncio
import math
import os
import platform
import shutil
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple, get_args

from anvil_durability.databases.mirrors.status import DatabaseStatus, MirrorState
from anvil_site import __version__
from anvil_site.observability.private_labels import ALL_NAMES, NO_NAMES, VisibleNames, hide_names
from anvil_site.observability.process_statistics import age_seconds, node_processes
from anvil_site.observability.usage_table import MAX_BUCKETS, MAX_TENANTS, OTHERS, read_table
from dataplane.runtime.run_counts import read_run_counts
from gossip.health.impairment import Impairment

if TYPE_CHECKING:
    from prometheus_client.metrics_core import Metric

    from anvil_site.tls.reloading import CertificateReloader
    from control.embedded_database import ClusterDatabase

DIRECTORY_VARIABLE = "PROMETHEUS_MULTIPROC_DIR"
CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"
_CACHE_SECONDS = 0.5

MemberCountsSource = Callable[[], Mapping[str, int]]
"""A function that returns the number of cluster members in each state."""
DatabaseStatusSource = Callable[[], DatabaseStatus | None]
"""Returns the status of the embedded database, or None if the node has none."""


class NodeMetric(NamedTuple):
    """The definition of a node-level metric.

    It mirrors `dataplane.telemetry.metrics.MetricDefinition`, which must not be imported before multiprocess mode is
    selected.
    """

    name: str
    kind: str
    labels: tuple[str, ...]
    meaning: str


NODE_METRICS = (
    NodeMetric(
        "anvil_build_info",
        "gauge",
        ("version", "python", "region"),
        "Always 1; the labels are the versions and the region.",
    ),
    NodeMetric("anvil_node_uptime_seconds", "gauge", (), "Uptime of the node in seconds."),
    NodeMetric("anvil_process_resident_memory_bytes", "gauge", ("process",), "Memory of each process of the node."),
    NodeMetric("anvil_process_cpu_seconds_total", "counter", ("process",), "CPU time of each process of the node."),
    NodeMetric(
        "anvil_gossip_members",
        "gauge",
        ("state",),
        "Cluster members known to this node, including itself: alive, suspect, dead, left (both for a day).",
    ),
    NodeMetric(
        "anvil_cluster_impaired",
        "gauge",
        ("node", "peer", "cause"),
        "Always 1. An impaired node, or its link to `peer`. The cause is blocked, slow, distant, drive or cpu.",
    ),
    NodeMetric(
        "anvil_bucket_bytes",
        "gauge",
        ("tenant", "bucket"),
        f"Bytes of all versions in a bucket, with a delay of seconds, without uploads in progress. The {MAX_BUCKETS} "
        f"largest buckets are named, the rest is `{OTHERS}`. Every node of a region reports the same.",
    ),
    NodeMetric(
        "anvil_bucket_versions",
        "gauge",
        ("tenant", "bucket"),
        "Versions in a bucket, including delete markers; labelled like `anvil_bucket_bytes`.",
    ),
    NodeMetric(
        "anvil_tenant_bytes",
        "gauge",
        ("tenant",),
        f"Bytes in all buckets of a tenant in the node's region. The {MAX_TENANTS} largest tenants are named, the "
        f"rest is `{OTHERS}`.",
    ),
    NodeMetric(
        "anvil_database_mirrors",
        "gauge",
        ("state",),
        "Mirrors of the embedded database: current (holds every acknowledged write), building, behind.",
    ),
    NodeMetric("anvil_database_mirrors_wanted", "gauge", (), "Mirrors that the embedded database should have."),
    NodeMetric(
        "anvil_database_problems",
        "gauge",
        (),
        "Problems of the embedded database and its mirrors; `anvil cluster status` lists them.",
    ),
    NodeMetric(
        "anvil_cluster_database_has_primary",
        "gauge",
        (),
        "1 if this node reaches the database primary. Present only after `anvil cluster init` or `join`.",
    ),
    NodeMetric(
        "anvil_cluster_database_member",
        "gauge",
        ("member", "role"),
        "Always 1. The role of each database node as this node sees it: primary, standby, starting or unreachable.",
    ),
    NodeMetric("anvil_cluster_database_synchronous_standbys", "gauge", (), "Standbys that can confirm commits."),
    NodeMetric("anvil_cluster_database_lag_bytes", "gauge", ("member",), "WAL that a standby has not yet flushed."),
    NodeMetric(
        "anvil_cluster_database_tolerated_failures",
        "gauge",
        (),
        "Further database nodes that may fail without a lasting outage.",
    ),
    NodeMetric(
        "anvil_cluster_database_problems",
        "gauge",
        (),
        "Problems of the cluster's database and certificates; `anvil cluster status` lists them.",
    ),
    NodeMetric(
        "anvil_cluster_certificate_expiry_timestamp_seconds",
        "gauge",
        ("certificate",),
        "Unix time at which a certificate for traffic within the cluster expires: node or authority.",
    ),
    NodeMetric(
        "anvil_tls_certificate_expiry_timestamp_seconds",
        "gauge",
        (),
        "Unix time at which the certificate that the node serves expires. Absent without TLS.",
    ),
    NodeMetric(
        "anvil_tls_reload_failed",
        "gauge",
        (),
        "1 while the files in TLS_DIRECTORY are unusable and the node serves the previous certificate.",
    ),
)
"""The metrics that `NodeCollector` reads at scrape time. The others are defined in `dataplane/telemetry/metrics.py`."""


def prepare_directory(directory: Path) -> None:
    """Empty the metrics directory so that counters start at zero.

    The supervisor calls this before starting children.
    """
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(mode=0o700, parents=True)


def mark_process_dead(pid: int, directory: Path) -> None:
    """Delete the live gauges of a process that has exited. Its counters remain part of the totals."""
    for path in directory.glob(f"gauge_live*_{pid}.db"):
        path.unlink(missing_ok=True)


class MetricsRenderer:
    """The renderer of the metrics page. Concurrent or closely spaced requests share one rendering."""

    def __init__(
        self,
        *,
        region: str,
        supervisor_pid: int,
        directory: Path,
        members: MemberCountsSource,
        database: DatabaseStatusSource,
        cluster_database: Callable[[], ClusterDatabase | None] = lambda: None,
        certificate: CertificateReloader | None = None,
        impairments: Callable[[], Sequence[Impairment]] = tuple,
    ) -> None:
        """Register the collectors. `directory` is the metrics directory that the supervisor prepared."""
        # Import lazily, because the library selects multiprocess mode at import time.
        from prometheus_client import CollectorRegistry  # noqa: PLC0415
        from prometheus_client.core import REGISTRY  # noqa: PLC0415
        from prometheus_client.multiprocess import MultiProcessCollector  # noqa: PLC0415

        if os.environ.get(DIRECTORY_VARIABLE):
            self._registry = CollectorRegistry()
            MultiProcessCollector(self._registry)  # type: ignore[no-untyped-call]
        else:
            self._registry = REGISTRY
        self._node_registry = CollectorRegistry()
        self._node_registry.register(
            NodeCollector(
                region=region,
                supervisor_pid=supervisor_pid,
                directory=directory,
                members=members,
                impairments=impairments,
                database=database,
                cluster_database=cluster_database,
                certificate=certificate,
            )
        )
        self._supervisor_pid = supervisor_pid
        self._lock = asyncio.Lock()
        self._pages: dict[VisibleNames, tuple[float, bytes]] = {}

    async def page(self, visible: VisibleNames = NO_NAMES) -> bytes:
        async with self._lock:
            rendered_at, page = self._pages.get(visible, (-math.inf, b""))
            if time.monotonic() - rendered_at > _CACHE_SECONDS:
                page = await asyncio.to_thread(self.render, visible)
                self._pages[visible] = time.monotonic(), page
            return page

    def collect(self) -> Iterator[Metric]:
        for family in _with_supervisor_runs(self._registry.collect(), self._supervisor_pid):
            if family.type == "gauge":  # See `metrics.ENDED`.
                family.samples = [sample for sample in family.samples if not math.isnan(sample.value)]
            yield family
        yield from self._node_registry.collect()

    def render(self, visible: VisibleNames = ALL_NAMES) -> bytes:
        from prometheus_client import generate_latest  # noqa: PLC0415

        return generate_latest(_Families([hide_names(family, visible) for family in self.collect()]))


class _Families(NamedTuple):
    """Metrics that are already collected, in the form that `generate_latest` takes."""

    families: list[Metric]

    def collect(self) -> list[Metric]:
        return self.families


def _with_supervisor_runs(families: Iterable[Metric], supervisor_pid: int) -> Iterable[Metric]:
    """Add the runs of the supervisor's periodic threads to those of the other processes' jobs."""
    from dataplane.telemetry.metrics import JOB_RUNS  # noqa: PLC0415 - see `NodeMetric`

    by_name = {family.name: family for family in families}
    [empty] = JOB_RUNS.describe()
    for (job, outcome), count in read_run_counts(supervisor_pid).items():
        family = by_name.setdefault(empty.name, empty)
        family.add_sample(f"{family.name}_total", {"job": job, "outcome": outcome}, count)
    return by_name.values()


_BY_NAME = {metric.name: metric for metric in NODE_METRICS}


class NodeCollector:
    """A collector that reads build, uptime, process, membership, bucket usage and mirror metrics at each scrape."""

    def __init__(
        self,
        *,
        region: str,
        supervisor_pid: int,
        directory: Path,
        members: MemberCountsSource,
        database: DatabaseStatusSource,
        cluster_database: Callable[[], ClusterDatabase | None] = lambda: None,
        certificate: CertificateReloader | None = None,
        impairments: Callable[[], Sequence[Impairment]] = tuple,
    ) -> None:
        self._region = region
        self._supervisor_pid = supervisor_pid
        self._directory = directory
        self._members = members
        self._impairments = impairments
        self._database = database
        self._cluster_database = cluster_database
        self._certificate = certificate

    def collect(self) -> Iterator[Metric]:
        yield _gauge("anvil_build_info", [([__version__, platform.python_version(), self._region], 1)])
        yield _gauge("anvil_node_uptime_seconds", [([], age_seconds(self._supervisor_pid))])
        processes = list(node_processes(self._supervisor_pid))
        yield _gauge("anvil_process_resident_memory_bytes", [([one.name], one.resident_bytes) for one in processes])
        yield _counter("anvil_process_cpu_seconds_total", [([one.name], one.cpu_seconds) for one in processes])
        yield _gauge("anvil_gossip_members", [([state], count) for state, count in self._members().items()])
        impaired = {(each.names[0], "".join(each.names[1:]), each.cause.value) for each in self._impairments()}
        yield _gauge("anvil_cluster_impaired", [(list(labels), 1) for labels in sorted(impaired)])
        usage = read_table(self._directory)
        yield _gauge("anvil_bucket_bytes", [([one.tenant, one.bucket], one.bytes) for one in usage.buckets])
        yield _gauge("anvil_bucket_versions", [([one.tenant, one.bucket], one.versions) for one in usage.buckets])
        yield _gauge("anvil_tenant_bytes", [([one.tenant], one.bytes) for one in usage.tenants])
        yield from _database_metrics(self._database())
        yield from _cluster_database_metrics(self._cluster_database())
        served = [] if self._certificate is None else [self._certificate]
        expiries = [one.current.not_after.timestamp() for one in served]
        yield _gauge("anvil_tls_certificate_expiry_timestamp_seconds", [([], expiry) for expiry in expiries])
        yield _gauge("anvil_tls_reload_failed", [([], int(bool(one.problem))) for one in served])


def _database_metrics(status: DatabaseStatus | None) -> Iterator[Metric]:
    if status is None:
        return
    states = [mirror.state for mirror in status.mirrors]
    yield _gauge("anvil_database_mirrors", [([state], states.count(state)) for state in get_args(MirrorState)])
    yield _gauge("anvil_database_mirrors_wanted", [([], status.wanted_mirrors)])
    yield _gauge("anvil_database_problems", [([], len(status.problems))])


def _cluster_database_metrics(status: ClusterDatabase | None) -> Iterator[Metric]:
    if status is None:
        return
    standbys = [member for member in status.members if member.role == "standby"]
    lags = [([member.name], member.lag_bytes) for member in standbys if member.lag_bytes is not None]
    expiries = [([name], expiry.timestamp()) for name, expiry in status.certificate_expiries.items()]
    yield _gauge("anvil_cluster_database_has_primary", [([], int(status.primary is not None))])
    yield _gauge("anvil_cluster_database_member", [([member.name, member.role], 1) for member in status.members])
    yield _gauge("anvil_cluster_database_synchronous_standbys", [([], sum(each.is_synchronous for each in standbys))])
    yield _gauge("anvil_cluster_database_lag_bytes", lags)
    yield _gauge("anvil_cluster_database_tolerated_failures", [([], status.tolerated_failures)])
    yield _gauge("anvil_cluster_database_problems", [([], len(status.problems))])
    yield _gauge("anvil_cluster_certificate_expiry_timestamp_seconds", expiries)


def _gauge(name: str, samples: Sequence[tuple[list[str], float]]) -> Metric:
    from prometheus_client.core import GaugeMetricFamily  # noqa: PLC0415

    definition = _BY_NAME[name]
    family = GaugeMetricFamily(name, definition.meaning, labels=definition.labels)
    for labels, value in samples:
        family.add_metric(labels, value)
    return family


def _counter(name: str, samples: Sequence[tuple[list[str], float]]) -> Metric:
    from prometheus_client.core import CounterMetricFamily  # noqa: PLC0415

    definition = _BY_NAME[name]
    family = CounterMetricFamily(name.removesuffix("_total"), definition.meaning, labels=definition.labels)
    for labels, value in samples:
        family.add_metric(labels, value)
    return family
