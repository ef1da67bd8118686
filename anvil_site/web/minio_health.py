"""Serves `/minio/health/cluster`, which `mc ready` and probes written for MinIO use."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from anvil_durability.databases.in_thread import in_thread
from anvil_site.web.blob_counter import BlobCounter
from anvil_site.web.health import HealthCheckFailed, Readiness, readiness_response
from control.services.topology import shard_counts
from control.services.topology.lost_stores import NODE_DOWN, find_lost, lost_stores
from dataplane.placement.stripe import Topology
from dataplane.shards.writing.store_selection import WriteSettings, choose_stores
from dataplane.transport.base import ShardTransport

_UNREADABLE = "too few shards remain for some objects; see `anvil repair status`"


@dataclass(frozen=True, slots=True)
class RegionStores:
    """The stores of a region, as one node sees them."""

    region: str
    transport: ShardTransport
    settings: WriteSettings
    local: frozenset[int]
    """The numbers of this node's stores."""


class ClusterHealth:
    """Reports whether the region accepts writes, can read its objects, and could do both without this node."""

    def __init__(
        self, readiness: Readiness, stores: RegionStores, check_database: Callable[[], Awaitable[None]]
    ) -> None:
        """`check_database` raises an error while the state of the database refuses uploads."""
        self._check_database = check_database
        self._readiness = readiness
        self._stores = stores
        self._writes = Readiness({"writes": self._check_writes})
        self._reads = Readiness({"reads": self._check_reads})
        self._maintenance = Readiness({"maintenance": self._check_maintenance})
        self._unreadable_now = BlobCounter(shard_counts.count_unreadable, _UNREADABLE)
        self._unreadable_in_maintenance = BlobCounter(shard_counts.count_unreadable, _UNREADABLE)

    def routes(self) -> list[Route]:
        return [Route("/minio/health/cluster", self._respond), Route("/minio/health/cluster/read", self._respond)]

    async def is_healthy(self) -> bool:
        """Return whether the region accepts writes and can read all its objects."""
        results = await self._writes.results() | await self._reads.results()
        return all(result.ok for result in results.values())

    async def _respond(self, request: Request) -> Response:
        checks, status = self._reads if request.scope["path"].endswith("/read") else self._writes, 503
        if request.query_params.get("maintenance") == "true":
            checks, status = self._maintenance, 412
        results = await self._readiness.results()
        if all(result.ok for result in results.values()):
            results = results | await checks.results()
        return readiness_response(results, failure_status=status)

    async def _check_writes(self) -> str:
        await self._check_database()
        _, stripe = await choose_stores(self._stores.transport, None, self._stores.settings)
        return f"new objects are written with the profile {stripe.profile}"

    async def _check_reads(self) -> str:
        if lost := await in_thread(lost_stores, self._stores.region):
            await self._unreadable_now.require_none(lost)
        return "enough stores are available for all objects"

    async def _check_maintenance(self) -> str:
        stores = self._stores
        others = [store for store in await stores.transport.writable(0) if store.number not in stores.local]
        if not any(stores.transport.policy.stripes(Topology(others), floor=stores.settings.floor_profile)):
            raise HealthCheckFailed("too few stores would accept writes without this node")
        lost = await in_thread(find_lost, stores.region)
        if any(store.reason == NODE_DOWN for store in lost):  # The database's quorum may then depend on this node.
            raise HealthCheckFailed("another node is down; start or remove it first")
        unavailable = stores.local | {store.number for store in lost if not store.is_readable}
        await self._unreadable_in_maintenance.require_none(unavailable)
        return "the other nodes can read and write objects without this one"
