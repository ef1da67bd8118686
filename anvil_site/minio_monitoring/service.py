"""Authorizes and answers the monitoring requests of one worker."""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import suppress
from typing import Final

from anvil_site.configuration.options import Options
from anvil_site.minio_monitoring.cluster_samples import bucket_samples, cluster_samples, drive_counts
from anvil_site.minio_monitoring.feeds import LogFeed, TraceFeed
from anvil_site.minio_monitoring.series import CLUSTER_PATHS, NODE_PREFIXES, V3_PATH, Sample, Series, render, series_at
from anvil_site.node.cluster.node_calls import NodeCallFailed, NodeCalls
from control.directory.orm_threads import OrmThreadPool
from control.iam.minio.cluster import ClusterView, read_cluster
from control.services.provisioning import DEFAULT_TENANT
from dataplane.access.minio_admin import AdminAction, allows_admin_call
from dataplane.contracts.minio_admin import MinioAdminRequest, unsupported_route
from dataplane.errors import AccessDenied, DomainError, Overloaded

POLL_SECONDS: Final = 0.5
MAX_STREAMS: Final = 16
CACHE_SECONDS: Final = 5.0
PEER_TIMEOUT_SECONDS: Final = 3.0
"""The time after which a scrape omits a node's series. Prometheus waits 10 seconds by default."""
_ACTIONS: Final = {
    ("GET", "trace"): AdminAction.SERVER_TRACE,
    ("GET", "log"): AdminAction.CONSOLE_LOG,
    ("POST", "background-heal/status"): AdminAction.HEAL,
}
_NODE_FUNCTION: Final = "minio-metrics"


class MonitoringService:
    """The implementation of `MinioMonitoring`. It does nothing between requests."""

    def __init__(
        self,
        options: Options,
        calls: NodeCalls,
        *,
        node_samples: Callable[[], list[Sample]],
        is_healthy: Callable[[], Awaitable[bool]],
        is_stopping: Callable[[], bool],
    ) -> None:
        self.has_public_metrics = options.prometheus_auth_type == "public"
        self._operator = options.operator_tenant or DEFAULT_TENANT
        self._only_tenant = "" if options.operator_tenant else DEFAULT_TENANT
        self._calls = calls
        self._is_healthy = is_healthy
        self._is_stopping = is_stopping
        self._threads = OrmThreadPool("monitoring", 1, repeatable=False)
        self._streams = 0
        self._rendering = asyncio.Lock()
        self._pages: dict[str, tuple[float, bytes]] = {}
        calls.functions[_NODE_FUNCTION] = lambda: asyncio.to_thread(node_samples)

    def close(self) -> None:
        self._threads.close()

    def has_route(self, method: str, route: str) -> bool:
        return (method, route) in _ACTIONS

    def authorize(self, request: MinioAdminRequest) -> None:
        self._require(request, _ACTIONS[request.method, request.route])

    def _require(self, request: MinioAdminRequest, action: AdminAction) -> None:
        principal = request.credential.principal
        if principal.tenant_name != self._operator:
            raise AccessDenied("Access Denied. Only the tenant that OPERATOR_TENANT names may monitor the cluster.")
        if not allows_admin_call(principal, action, (), request.values, on_own_account=False):
            raise AccessDenied(f"Access Denied. The caller's policies must allow {action}.")

    async def respond(self, request: MinioAdminRequest) -> bytes | AsyncGenerator[bytes]:
        self.authorize(request)
        if request.method == "POST":
            return json.dumps(await self._threads.submit(lambda: read_cluster().heal_status())).encode()
        return self._stream(TraceFeed if request.route == "trace" else LogFeed, dict(request.query))

    async def _stream(
        self, open_feed: Callable[..., TraceFeed | LogFeed], query: dict[str, str]
    ) -> AsyncGenerator[bytes]:
        if self._streams >= MAX_STREAMS or self._is_stopping():
            raise Overloaded("The number of trace and log streams")
        self._streams += 1
        feed = None
        try:
            feed = await self._threads.submit(open_feed, query, self._only_tenant)
            yield b""
            while not self._is_stopping():
                records = await self._threads.submit(feed.poll)
                yield "".join(f"{json.dumps(record)}\n" for record in records).encode() or b" "
                await asyncio.sleep(POLL_SECONDS)
        finally:
            self._streams -= 1
            if feed is not None:
                with suppress(DomainError):  # An abandoned trace expires.
                    await self._threads.submit(feed.close)

    async def metrics(self, path: str, request: MinioAdminRequest | None) -> bytes:
        if request is not None:
            self._require(request, AdminAction.PROMETHEUS)
        if not (wanted := series_at(path)):
            raise unsupported_route("GET", path)
        async with self._rendering:
            self._pages = {each: page for each, page in self._pages.items() if page[0] > time.monotonic()}
            if path not in self._pages:
                samples = await self._samples(wanted, all_nodes=path in CLUSTER_PATHS)
                page = await asyncio.to_thread(render, wanted, samples, is_v3=path.startswith(V3_PATH))
                self._pages[path] = time.monotonic() + CACHE_SECONDS, page
            return self._pages[path][1]

    async def _samples(self, wanted: list[Series], *, all_nodes: bool) -> list[Sample]:
        def wants(*prefixes: str) -> bool:
            return any(series.name.startswith(prefixes) for series in wanted)

        cluster, own = await self._threads.submit(read_cluster), self._calls.node_id
        by_node: dict[str, list[Sample]] = {own: []}
        if wants(*NODE_PREFIXES):
            nodes = [node.node_id for node in cluster.nodes] if all_nodes else [own]
            results = await asyncio.gather(*(self._node_samples(cluster, node) for node in nodes))
            by_node.update(zip(nodes, results, strict=True))
        if wants("cluster_"):
            by_node[own] += await self._threads.submit(cluster_samples, cluster, await self._is_healthy())
        if wants("bucket_"):
            by_node[own] += await self._threads.submit(bucket_samples, self._only_tenant)
        return [
            (name, {**labels, "server": cluster.names.get(node, node)}, value)
            for node, samples in by_node.items()
            for name, labels, value in samples
        ]

    async def _node_samples(self, cluster: ClusterView, node_id: str) -> list[Sample]:
        samples = drive_counts(cluster, node_id)
        with suppress(NodeCallFailed, TimeoutError):
            samples += await asyncio.wait_for(self._calls.call(node_id, _NODE_FUNCTION), PEER_TIMEOUT_SECONDS)
        return samples
