"""Enforces each tenant's rate limits and its fair share of a worker's request slots.

A tenant may have seven requests in flight for each free slot. One tenant alone can therefore fill seven eighths of the
slots, two busy tenants get nearly half each, and a slot remains for the next tenant. The rule needs no knowledge of the
other tenants. Choudhury and Hahne describe it for switch buffers as "dynamic thresholds".
"""

from __future__ import annotations

from time import monotonic
from typing import Final

from dataplane.contracts.tenant_limits import MOST_BURST_SECONDS, Rates
from dataplane.errors import Overloaded
from dataplane.runtime.token_bucket import TokenBucket
from dataplane.telemetry import metrics

FOR_EACH_FREE: Final = 7


class Traffic:
    """One tenant's in-flight count and rate limiters in a worker."""

    __slots__ = ("download", "in_air", "parallel", "rates", "requests", "silent_sweeps", "upload")

    def __init__(self) -> None:
        self.in_air = 0
        self.silent_sweeps = 0
        self.limit(None, 1)

    def limit(self, rates: Rates | None, workers: int) -> None:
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
            saved = max(rates.request_burst or per_second, workers)
            self.requests = TokenBucket(per_second / workers, now, burst_seconds=saved / per_second)
        if rates.upload_bytes_per_second is not None:
            self.upload = TokenBucket(rates.upload_bytes_per_second / workers, now)
        if rates.download_bytes_per_second is not None:
            self.download = TokenBucket(rates.download_bytes_per_second / workers, now)


class Tenants:
    """The traffic state of the tenants that are active in one worker."""

    def __init__(self, workers: int) -> None:
        self._workers = workers
        self._traffic: dict[int, Traffic] = {}

    def admit(self, tenant_id: int, name: str, rates: Rates | None, free: int) -> Traffic:
        """Admit a tenant's request, or raise `Overloaded`.

        `free` is the number of free slots before this request took one. The caller must decrement `in_air` when the
        request ends.
        """
        traffic = self._traffic.get(tenant_id)
        if traffic is None:
            traffic = self._traffic[tenant_id] = Traffic()
        if traffic.rates != rates:
            traffic.limit(rates, self._workers)
        if traffic.in_air >= FOR_EACH_FREE * free:
            raise _refusal(name, "share")
        if traffic.parallel is not None and traffic.in_air >= traffic.parallel:
            raise _refusal(name, "parallel")
        if traffic.requests is not None and not traffic.requests.try_take(1, monotonic()):
            raise _refusal(name, "rate")
        traffic.in_air += 1
        traffic.silent_sweeps = 0
        return traffic

    def sweep(self) -> None:
        """Remove tenants that have been idle long enough to regain their full burst. Call at most once a second."""
        gone = []
        for tenant_id, traffic in self._traffic.items():
            traffic.silent_sweeps += not traffic.in_air
            if traffic.silent_sweeps > (0 if traffic.rates is None else MOST_BURST_SECONDS):
                gone.append(tenant_id)
        for tenant_id in gone:
            del self._traffic[tenant_id]


def _refusal(name: str, reason: str) -> Overloaded:
    metrics.S3_TENANT_REFUSALS.labels(name, reason).inc()
    return Overloaded(f"What the tenant {name!r} may do at once")
