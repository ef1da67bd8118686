"""/metrics over several processes, and what the machine says of them."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

from prometheus_client import CollectorRegistry

from anvil_durability.databases.mirrors.status import DatabaseStatus, MirrorStatus
from anvil_site import __version__
from anvil_site.observability.metrics_endpoint import (
    DIRECTORY_VARIABLE,
    NODE_METRICS,
    NodeCollector,
    mark_process_dead,
    prepare_directory,
)
from anvil_site.observability.process_statistics import age_seconds, node_processes
from anvil_site.observability.usage_table import BucketUsageEntry, TenantUsageEntry, UsageTable, write_table
from control.embedded_database import ClusterDatabase
from dataplane.telemetry.metrics import DEFINITIONS

COUNT = """
from dataplane.telemetry import metrics
metrics.S3_RECEIVED_BYTES.inc(5)
metrics.S3_INFLIGHT.set(3)
"""
COUNT_BUSILY = """
import asyncio
from dataplane.telemetry import metrics
from dataplane.telemetry.metric_values import flush_periodically
async def count():
    writing = asyncio.create_task(flush_periodically())
    await asyncio.sleep(0)
    metrics.S3_TTFB_SECONDS.observe(0.75)
    metrics.S3_TTFB_SECONDS.observe(0.75)
    await asyncio.to_thread(lambda: [metrics.S3_RECEIVED_BYTES.inc(2) for _ in range(100_000)])
    metrics.S3_RECEIVED_BYTES.inc(3)
    writing.cancel()
    await asyncio.gather(writing, return_exceptions=True)
    metrics.S3_RECEIVED_BYTES.inc(4)
asyncio.run(count())
"""
RUN_THREAD = """
import logging, threading
from dataplane.runtime.periodic_thread import PeriodicThread, RunOutcome
from dataplane.telemetry import metrics
metrics.JOB_RUNS.labels("in-a-worker", "done").inc()
outcomes, ended = ["done", "raises ValueError", "skipped", "failed", "done"], threading.Event()
def run():
    if len(outcomes) == 1:
        thread.stop()
    return RunOutcome(outcomes.pop(0))
thread = PeriodicThread("probe", run, 0.0, logger=logging.getLogger(), failure_message="Failed", on_stop=ended.set)
thread.start()
assert ended.wait(20)
"""
SCRAPE = """
import asyncio, os, sys
from pathlib import Path
from anvil_site.observability.metrics_endpoint import DIRECTORY_VARIABLE, MetricsRenderer
async def pages():
    directory = Path(os.environ[DIRECTORY_VARIABLE])
    exposition = MetricsRenderer(
        region="mars", supervisor_pid=os.getpid(), directory=directory, members=dict, database=lambda: None
    )
    pages = await asyncio.gather(exposition.page(), exposition.page())
    assert pages[0] is pages[1]
    return pages[0]
sys.stdout.write(asyncio.run(pages()).decode())
"""


def run(program: str, directory: Path) -> str:
    environ = {**os.environ, DIRECTORY_VARIABLE: str(directory)}
    return subprocess.run(
        [sys.executable, "-c", program], env=environ, capture_output=True, text=True, check=True
    ).stdout


def test_counts_of_all_processes_are_added_and_start_at_zero(tmp_path: Path) -> None:
    directory = tmp_path / "metrics"
    prepare_directory(directory)
    for _ in range(3):
        run(COUNT, directory)
    page = run(SCRAPE, directory)
    assert "anvil_s3_received_bytes_total 15.0" in page
    assert 'anvil_build_info{python="' in page
    assert "anvil_node_uptime_seconds" in page
    prepare_directory(directory)
    assert "anvil_s3_received_bytes_total 15.0" not in run(SCRAPE, directory)


def test_metrics_of_a_busy_process_are_fully_flushed(tmp_path: Path) -> None:
    prepare_directory(tmp_path / "metrics")
    run(COUNT_BUSILY, tmp_path / "metrics")
    page = run(SCRAPE, tmp_path / "metrics")
    assert "anvil_s3_received_bytes_total 200007.0" in page
    assert "anvil_s3_ttfb_seconds_sum 1.5" in page
    assert 'anvil_s3_ttfb_seconds_bucket{le="0.5"} 0.0' in page
    assert 'anvil_s3_ttfb_seconds_bucket{le="1.0"} 2.0' in page


def test_a_periodic_thread_survives_an_exception_and_is_counted_with_other_jobs(tmp_path: Path) -> None:
    page = run(RUN_THREAD + SCRAPE, tmp_path)
    assert sorted(line for line in page.splitlines() if line.startswith("anvil_job_runs_total")) == [
        'anvil_job_runs_total{job="in-a-worker",outcome="done"} 1.0',
        'anvil_job_runs_total{job="probe",outcome="done"} 2.0',
        'anvil_job_runs_total{job="probe",outcome="failed"} 2.0',
    ]
    assert page.count("# TYPE anvil_job_runs_total counter") == 1


def test_gauges_of_a_dead_process_no_longer_count(tmp_path: Path) -> None:
    prepare_directory(tmp_path / "metrics")
    run(COUNT, tmp_path / "metrics")
    (gauge,) = (tmp_path / "metrics").glob("gauge_livesum_*.db")
    pid = int(gauge.stem.rpartition("_")[2])
    assert "anvil_s3_requests_inflight 3.0" in run(SCRAPE, tmp_path / "metrics")
    mark_process_dead(pid, tmp_path / "metrics")
    page = run(SCRAPE, tmp_path / "metrics")
    assert "anvil_s3_requests_inflight 3.0" not in page
    assert "anvil_s3_received_bytes_total 5.0" in page


DATABASE = DatabaseStatus(
    "/d1", 2, (MirrorStatus("/d2", "current", 1), MirrorStatus("/d3", "behind", 1)), ("A mirror is behind.",)
)


def test_mirrors_are_counted_by_state(tmp_path: Path) -> None:
    value = node_registry(tmp_path).get_sample_value
    states = {state: value("anvil_database_mirrors", {"state": state}) for state in ("current", "building", "behind")}
    assert states == {"current": 1, "building": 0, "behind": 1}
    assert (value("anvil_database_mirrors_wanted"), value("anvil_database_problems")) == (2, 1)


def node_registry(directory: Path) -> CollectorRegistry:
    registry = CollectorRegistry()
    members = {"alive": 3, "left": 1}
    registry.register(
        NodeCollector(
            region="mars",
            supervisor_pid=os.getpid(),
            directory=directory,
            members=lambda: members,
            database=lambda: DATABASE,
            cluster_database=lambda: ClusterDatabase("anvil1", (), True, 1, (), (), {}),
        )
    )
    return registry


def test_the_node_collector_exports_exactly_the_declared_metrics(tmp_path: Path) -> None:
    registry = node_registry(tmp_path)
    families = {family.name: family for family in registry.collect()}
    assert sorted(families) == sorted(metric.name.removesuffix("_total") for metric in NODE_METRICS)
    (build,) = families["anvil_build_info"].samples
    assert build.labels["version"] == __version__
    assert build.labels["region"] == "mars"
    assert not {metric.name for metric in NODE_METRICS} & {definition.name for definition in DEFINITIONS}


def test_gossip_members_are_counted_by_state(tmp_path: Path) -> None:
    registry = node_registry(tmp_path)
    assert registry.get_sample_value("anvil_gossip_members", {"state": "alive"}) == 3
    assert registry.get_sample_value("anvil_gossip_members", {"state": "left"}) == 1


def test_usage_metrics_follow_the_latest_usage_table(tmp_path: Path) -> None:
    prepare_directory(tmp_path / "metrics")
    registry = node_registry(tmp_path / "metrics")
    photos = {"tenant": "acme", "bucket": "photos"}
    assert registry.get_sample_value("anvil_bucket_bytes", photos) is None
    write_table(
        tmp_path / "metrics", UsageTable([BucketUsageEntry("acme", "photos", 5, 2)], [TenantUsageEntry("acme", 7)])
    )
    assert registry.get_sample_value("anvil_bucket_bytes", photos) == 5
    assert registry.get_sample_value("anvil_bucket_versions", photos) == 2
    assert registry.get_sample_value("anvil_tenant_bytes", {"tenant": "acme"}) == 7
    page = run(SCRAPE, tmp_path / "metrics")
    assert 'anvil_bucket_bytes{bucket="(others)",tenant="(others)"} 5.0' in page
    write_table(tmp_path / "metrics", UsageTable([], []))
    assert registry.get_sample_value("anvil_bucket_bytes", photos) is None
    assert registry.get_sample_value("anvil_tenant_bytes", {"tenant": "acme"}) is None


def test_statistics_of_a_process_and_its_children() -> None:
    with subprocess.Popen(["sleep", "60"]) as child:
        try:
            processes = {process.name: process for process in node_processes(os.getpid())}
            assert processes["sleep"].resident_bytes > 0
            assert processes["supervisor"].resident_bytes > 10 << 20
            assert processes["supervisor"].cpu_seconds > 0
            assert 0 < age_seconds(os.getpid()) < 86400
        finally:
            child.kill()
    assert age_seconds(child.pid) == 0
    assert list(node_processes(child.pid)) == []
