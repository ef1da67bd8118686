"""Serves the liveness, readiness, health and metrics endpoints: `/`, `/ready`, `/health*` and `/metrics`.

A check is an async callable that returns a detail message or raises `HealthCheckFailed`. Results are shared between
concurrent requests and cached for a second, so frequent probes are cheap.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import json
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import psycopg
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route, Router
from starlette.types import Receive, Scope, Send

from anvil_durability.databases.migration_state import APPLIED_QUERY, Migration, missing_migrations
from anvil_site import __version__
from anvil_site.observability.logs import redact_secrets
from anvil_site.observability.metrics_endpoint import CONTENT_TYPE, MetricsRenderer
from anvil_site.observability.private_labels import VisibleNames
from anvil_site.observability.process_statistics import age_seconds
from control.global_copy.link import LINK
from dataplane.contracts.storage import StoreRecord
from dataplane.errors import MetadataUnavailable
from dataplane.metadata.database.failover_connection import AsyncFailoverConnection
from dataplane.metadata.database.standby_reads import StandbyFallback
from dataplane.shards.store.store_health import StoreProber

CACHE_SECONDS = 1.0
CHECK_TIMEOUT_SECONDS = 3.0
CONNECT_TIMEOUT_SECONDS = 2
"""The connection timeout for each server in a database URL, which leaves time to try the next one."""
STORE_TIMEOUT_SECONDS = 2.0
"""The timeout for probing a store. It is below the check's timeout, so one hung drive does not fail the check."""
_EXAMINE_AFTER_SECONDS = 0.7
"""This leaves enough of the check's time for the verdict on the link."""
_DETAIL_LIMIT_CHARACTERS = 300
_NO_STORE = {"cache-control": "no-store"}

HealthCheck = Callable[[], Awaitable[str]]

MINIO_HEALTH_PATHS = frozenset(f"/minio/health/{name}" for name in ("live", "ready", "cluster", "cluster/read"))
HEALTH_PATHS = frozenset({"/", "/ready", "/health", "/health/live", "/health/ready", "/metrics"}) | MINIO_HEALTH_PATHS


class HealthCheckFailed(Exception):
    """A health check failed. The message describes the problem to the operator."""


@dataclass(frozen=True, slots=True)
class HealthCheckResult:
    ok: bool
    detail: str
    milliseconds: float


class Readiness:
    """Runs the readiness checks concurrently, each with a timeout, and caches the results for `keep_seconds`."""

    def __init__(self, checks: Mapping[str, HealthCheck], *, keep_seconds: float = CACHE_SECONDS) -> None:
        self._checks = dict(checks)
        self._cache_seconds = keep_seconds
        self._lock = asyncio.Lock()
        self._results: dict[str, HealthCheckResult] = {}
        self._checked_at = float("-inf")
        self.is_draining = False

    def drain(self) -> None:
        """Report the node as not ready from now on, while it finishes its in-flight requests."""
        self.is_draining = True

    async def results(self) -> dict[str, HealthCheckResult]:
        async with self._lock:
            if time.monotonic() - self._checked_at > self._cache_seconds:
                results = await asyncio.gather(*(_run(check) for check in self._checks.values()))
                self._results = dict(zip(self._checks, results, strict=True))
                self._checked_at = time.monotonic()
        if self.is_draining:
            return {"serving": HealthCheckResult(False, "the node is draining", 0.0), **self._results}
        return self._results


async def _run(check: HealthCheck) -> HealthCheckResult:
    started_at = time.monotonic()
    try:
        async with asyncio.timeout(CHECK_TIMEOUT_SECONDS):
            detail, ok = await check(), True
    except TimeoutError:
        detail, ok = f"no answer within {CHECK_TIMEOUT_SECONDS:g} s", False
    except Exception as error:  # Any exception fails the check.
        detail, ok = redact_secrets(str(error)) or type(error).__name__, False
    milliseconds = round((time.monotonic() - started_at) * 1000, 1)
    return HealthCheckResult(ok, " ".join(detail.split())[:_DETAIL_LIMIT_CHARACTERS], milliseconds)


class HealthApplication:
    """The ASGI application that serves `HEALTH_PATHS`."""

    def __init__(
        self,
        readiness: Readiness,
        exposition: MetricsRenderer,
        *,
        about: Mapping[str, Any],
        supervisor_pid: int,
        visible_names: Callable[[Scope], Awaitable[VisibleNames]],
        cluster_routes: Sequence[Route] = (),
    ) -> None:
        """Create the application.

        `/health` publishes `about` (node id, region and so on), which must not contain secrets.
        """
        self._readiness = readiness
        self._exposition = exposition
        self._visible_names = visible_names
        self._node_info = dict(about)
        self._supervisor_pid = supervisor_pid
        self._router = Router(
            [
                Route("/", self._live),
                Route("/health/live", self._live),
                Route("/ready", self._ready),
                Route("/health/ready", self._ready),
                Route("/health", self._summary),
                Route("/metrics", self._metrics),
                Route("/minio/health/live", self._live),
                Route("/minio/health/ready", self._ready),
                *cluster_routes,
            ],
            redirect_slashes=False,
        )

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        await self._router(scope, receive, send)

    async def _live(self, request: Request) -> Response:
        return json_response({"status": "alive"})

    async def _ready(self, request: Request) -> Response:
        return readiness_response(await self._readiness.results())

    async def _summary(self, request: Request) -> Response:
        results = await self._readiness.results()
        document = {
            **_document(all(result.ok for result in results.values()), results),
            "version": __version__,
            "uptime_seconds": round(age_seconds(self._supervisor_pid), 1),
            **self._node_info,
        }
        return json_response(document)

    async def _metrics(self, request: Request) -> Response:
        page = await self._exposition.page(await self._visible_names(request.scope))
        return Response(page, headers=_NO_STORE, media_type=CONTENT_TYPE)


def readiness_response(results: Mapping[str, HealthCheckResult], *, failure_status: int = 503) -> Response:
    ready = all(result.ok for result in results.values())
    return json_response(_document(ready, results), 200 if ready else failure_status)


def _document(ready: bool, results: Mapping[str, HealthCheckResult]) -> dict[str, Any]:
    return {
        "status": "ready" if ready else "not ready",
        "checks": {
            name: {"ok": result.ok, "detail": result.detail, "milliseconds": result.milliseconds}
            for name, result in results.items()
        },
    }


def json_response(document: Mapping[str, Any], status: int = 200) -> Response:
    """Return `document` as one line of JSON. `JSONResponse` would omit the spaces, which probes may match on."""
    return Response(json.dumps(document) + "\n", status, _NO_STORE, "application/json")


# Checks


def database_check(url: str, expected: frozenset[Migration], *, remark: Callable[[], str] = str) -> HealthCheck:
    """Return a check that the database responds and has all `expected` migrations.

    `remark` returns extra text for the detail message, or "".
    """

    async def check() -> str:
        try:
            connection = await AsyncFailoverConnection.connect(
                url, autocommit=True, connect_timeout=CONNECT_TIMEOUT_SECONDS, prepare_threshold=None
            )
        except psycopg.OperationalError as error:
            raise HealthCheckFailed(f"cannot connect: {error}") from error
        async with connection:
            try:
                cursor = await connection.execute(APPLIED_QUERY)
                applied = [(str(app), str(name)) for app, name in await cursor.fetchall()]
            except psycopg.errors.UndefinedTable:
                raise HealthCheckFailed("no migration has been applied") from None
        missing = missing_migrations(expected, applied)
        if missing:
            names = ", ".join(f"{app}.{name}" for app, name in missing[:3])
            raise HealthCheckFailed(f"{len(missing)} migrations are not applied: {names}")
        return "; ".join(filter(None, ("answers", "migrations applied", remark())))

    return check


def with_standby(primary: HealthCheck, standby: HealthCheck) -> HealthCheck:
    """Return a check that also passes while a standby serves reads, so that load balancers keep the surviving nodes."""

    fallback = StandbyFallback()

    async def on_primary() -> str:
        async with asyncio.timeout(CHECK_TIMEOUT_SECONDS):  # The fallback does not cancel a check that it overtakes.
            with contextlib.suppress(HealthCheckFailed, psycopg.Error):
                return await primary()
            return await primary()  # The first connection may have led to the failed primary.

    async def on_standby() -> str:
        try:
            await standby()
        except (HealthCheckFailed, psycopg.Error) as error:
            raise MetadataUnavailable(str(error)) from error
        return "a standby answers reads; writes wait for a new primary"

    return functools.partial(fallback.run, on_primary, on_standby)


def with_copy(original: HealthCheck) -> HealthCheck:
    """Return a check of the global database that also passes while the region serves from its copy."""

    async def check() -> str:
        if not LINK.is_cut_off:
            asking = asyncio.ensure_future(original())
            try:
                await asyncio.wait([asking], timeout=_EXAMINE_AFTER_SECONDS)
                if (asking.done() and asking.exception() is None) or not await asyncio.to_thread(LINK.examine):
                    return await asking
            finally:
                asking.cancel()
        LINK.require_copy()
        return "unreachable; the region serves from its copy"

    return original if LINK.settings is None else check


def storage_check(stores: Sequence[StoreRecord]) -> HealthCheck:
    """Return a check that at least one store is writable. Its detail message lists those that are not."""
    prober = StoreProber(stores, timeout_seconds=STORE_TIMEOUT_SECONDS)

    async def check() -> str:
        faults = await prober.faults()
        bad = "; ".join(f"{store.path}: {faults[store.number].detail}" for store in stores if store.number in faults)
        if len(faults) == len(stores):
            raise HealthCheckFailed(f"no store is writable: {bad}")
        return f"{len(stores) - len(faults)} of {len(stores)} stores writable" + (f"; not {bad}" if bad else "")

    return check


def members_check(alive: Callable[[], int], waiting: Callable[[], str], unreachable: Callable[[], int]) -> HealthCheck:
    """Return a check that the node has joined its cluster, even as the only member.

    `waiting` returns the reason why it has not joined, or "". `unreachable` returns the number of unreachable peers.
    """

    async def check() -> str:
        if reason := waiting():
            raise HealthCheckFailed(reason)
        members = alive()
        detail = f"{members} member{'s' if members != 1 else ''}"
        return f"{detail}; unreachable: {missing} more (anvil cluster status)" if (missing := unreachable()) else detail

    return check


async def import_check() -> str:
    raise HealthCheckFailed("MinIO's data is being imported")
