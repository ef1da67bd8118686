"""Enforces each tenant's rate limits and its fair share of a worker's request slots.

A tenant may have seven requests in flight for each free slot. One tenant alone can therefore fill seven eighths of the
slots, two busy tenants get nearly half each, and a slot remains for the next tenant. The rule needs no knowledge of the
other tenants. Choudhury and Hahne describe it for switch buffers as "dynamic thresholds".

When a tenant has used its share, those of its apps that have few requests in flight may use half of the rest.
"""

from __future__ import annotations

import sys
from collections.abc import Hashable
from time import monotonic
from typing import Final

from dataplane.contracts.tenant_limits import MAX_BURST_SECONDS, RateLimits
from dataplane.errors import Overloaded
from dataplane.runtime.token_bucket import TokenBucket
from dataplane.telemetry import metrics

REQUESTS_PER_FREE_SLOT: Final = 7


class TenantLimiter:
    """One tenant's in-flight count and rate limiters in a worker."""

    __slots__ = ("apps", "download", "idle_sweeps", "in_flight", "parallel", "rates", "requests", "upload")

    def __init__(self) -> None:
        self.in_flight = 0
        self.apps: dict[Hashable, int] = {}
        """The in-flight count of each app."""
        self.idle_sweeps = 0
        self.limit(None, 1)

    def enter(self, app: Hashable) -> None:
        self.in_flight += 1
        self.apps[app] = self.apps.get(app, 0) + 1

    def leave(self, app: Hashable) -> None:
        self.in_flight -= 1
        self.apps[app] -= 1
        if not self.apps[app]:
            self.apps.pop(app)

    def download_allowance(self) -> int:
        """Return what each request can send in a tenth of a second if they share the download limit evenly."""
        return sys.maxsize if self.download is None else int(self.download.per_second / 10 / max(1, self.in_flight))

    def exceeds_share(self, app: Hashable, free: int) -> bool:
        if self.in_flight < REQUESTS_PER_FREE_SLOT * free:
            return False
        is_busy = REQUESTS_PER_FREE_SLOT * self.apps.get(app, 0) >= free
        return is_busy or self.in_flight >= (2 * REQUESTS_PER_FREE_SLOT + 1) * free

    def limit(self, rates: RateLimits | None, workers: int) -> None:
        """Apply the tenant's limits, divided evenly among the node's workers."""
        self.rates = rates
        self.parallel: int | None = None
        self.requests = self.upload = self.download = None
        if rates is None:
            return
        now = monotonic()
        if rates.parallel_requests is not None:
            self.parallel = -(-rates.parallel_requests // workers)
        if rates.requests_per_second is not None:
            per_second = rates.requests_per_second
            # A burst of less than one request per worker would never admit any.
            burst = max(rates.request_burst or per_second, workers)
            self.requests = TokenBucket(per_second / workers, now, capacity=burst / workers)
        if rates.upload_bytes_per_second is not None:
            self.upload = TokenBucket(rates.upload_bytes_per_second / workers, now)
        if rates.download_bytes_per_second is not None:
            self.download = TokenBucket(rates.download_bytes_per_second / workers, now)


class TenantLimiters:
    """The traffic state of the tenants that are active in one worker."""

    def __init__(self, workers: int) -> None:
        self._workers = workers
        self._traffic: dict[int, TenantLimiter] = {}

    def admit(
        self, tenant_id: int, name: str, rates: RateLimits | None, free: int, app: Hashable = None
    ) -> TenantLimiter:
        """Admit a tenant's request, or raise `Overloaded`.

        `free` is the number of free slots before this request took one. The caller must call `leave` when the
        request ends.
        """
        traffic = self._traffic.get(tenant_id)
        if traffic is None:
            traffic = self._traffic[tenant_id] = TenantLimiter()
        if traffic.rates != rates:
            traffic.limit(rates, self._workers)
        if traffic.exceeds_share(app, free):
            raise _overloaded(name, "share")
        if traffic.parallel is not None and traffic.in_flight >= traffic.parallel:
            raise _overloaded(name, "parallel")
        if traffic.requests is not None and not traffic.requests.try_take(1, monotonic()):
            raise _overloaded(name, "rate")
        traffic.in_flight += 1  # This is `enter`, without the cost of a call.
        traffic.apps[app] = traffic.apps.get(app, 0) + 1
        traffic.idle_sweeps = 0
        return traffic

    def sweep(self) -> None:
        """Remove tenants that have been idle long enough to regain their full burst. Call at most once a second."""
        idle = []
        for tenant_id, traffic in self._traffic.items():
            traffic.idle_sweeps += not traffic.in_flight
            if traffic.idle_sweeps > (0 if traffic.rates is None else MAX_BURST_SECONDS):
                idle.append(tenant_id)
        for tenant_id in idle:
            del self._traffic[tenant_id]


def _overloaded(name: str, reason: str) -> Overloaded:
    metrics.S3_TENANT_REFUSALS.labels(name, reason).inc()
    return Overloaded(f"What the tenant {name!r} may do at once")
