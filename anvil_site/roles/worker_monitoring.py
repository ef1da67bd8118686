"""Assembles the parts of a worker that report on the node: health checks, metrics and diagnostic calls."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from functools import partial
from typing import NamedTuple

from starlette.types import ASGIApp, Scope

from anvil_durability.databases.mirrors.status import read_database_status
from anvil_durability.node_state.primary_store import find_layout
from anvil_site.configuration.options import Options
from anvil_site.minio_monitoring.node_samples import node_samples
from anvil_site.minio_monitoring.service import MonitoringService
from anvil_site.node.cluster.database_report import read_cluster_database
from anvil_site.node.cluster.membership import Membership
from anvil_site.node.cluster.node_calls import NodeCalls
from anvil_site.node.engine import Engine, write_settings
from anvil_site.node.processes.running_node import RunningNode
from anvil_site.observability.metrics_endpoint import MetricsRenderer
from anvil_site.observability.private_labels import VisibleNames
from anvil_site.speedtest.node_tests import serve_tests
from anvil_site.tls.reloading import CertificateReloader
from anvil_site.web.health import HealthApplication, Readiness
from anvil_site.web.minio_health import ClusterHealth, RegionStores


class WorkerMonitoring(NamedTuple):
    health: ASGIApp
    metrics: MetricsRenderer
    minio: MonitoringService
    calls: NodeCalls


@asynccontextmanager
async def open_monitoring(
    options: Options,
    node: RunningNode,
    engine: Engine,
    membership: Membership,
    readiness: Readiness,
    *,
    names: Callable[[Scope], Awaitable[VisibleNames]],
    certificate: CertificateReloader | None,
) -> AsyncIterator[WorkerMonitoring]:
    layout = find_layout(options.storage_paths)
    metrics = MetricsRenderer(
        region=options.region,
        supervisor_pid=node.pid,
        directory=layout.metrics,
        members=lambda: membership.states,
        impairments=lambda: membership.impairments,
        database=lambda: read_database_status(layout),
        cluster_database=lambda: read_cluster_database(layout),
        certificate=certificate,
    )
    about: dict[str, object] = {"node_id": node.node_id, "region": node.region, "stores": len(node.stores)}
    if node.redundancy:
        about["redundancy"] = node.redundancy
    stores = RegionStores(node.region, engine.transport, write_settings(options), frozenset(engine.own_stores.numbers))
    cluster = ClusterHealth(readiness, stores, engine.require_writable_database)
    health = HealthApplication(
        readiness,
        metrics,
        about=about,
        supervisor_pid=node.pid,
        visible_names=names,
        cluster_routes=cluster.routes(),
    )
    calls = NodeCalls(node.node_id, engine.secrets)
    membership.subscribe(calls.set_peers)
    serve_tests(calls, node.stores)
    minio = MonitoringService(
        options,
        calls,
        node_samples=partial(node_samples, node, metrics),
        is_healthy=cluster.is_healthy,
        is_stopping=lambda: readiness.is_draining,
    )
    try:
        yield WorkerMonitoring(health, metrics, minio, calls)
    finally:
        minio.close()
        await calls.close()
