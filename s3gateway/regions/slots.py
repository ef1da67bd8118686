"""Limits the requests that a worker has in flight to each other region, and shares them among the tenants."""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterator
from contextlib import contextmanager

from dataplane.runtime.fairness.requester import current_requester
from dataplane.telemetry import metrics
from s3gateway.admission.tenant_share import TenantLimiter
from s3gateway.http.errors import S3Error


class RegionSlots:
    """Each region has `limit` slots, which tenants and their apps share as they do the worker's own."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._taken: Counter[str] = Counter()
        self._shares: dict[tuple[str, Hashable], TenantLimiter] = {}

    @contextmanager
    def reserve(self, region: str) -> Iterator[None]:
        """Hold a slot for the current requester during the block. Raises SlowDown."""
        tenant, app, _ = current_requester.get().flow
        share, free = self._shares.get((region, tenant)) or TenantLimiter(), self._limit - self._taken[region]
        if share.exceeds_share(app, free):
            metrics.S3_REFUSALS_REQUESTS.inc()
            raise S3Error("SlowDown", f"Too many requests are waiting for the region {region!r}. Please try again.")
        self._shares[region, tenant] = share
        self._taken[region] += 1
        share.enter(app)
        try:
            yield
        finally:
            self._taken[region] -= 1
            share.leave(app)
            if not share.in_flight:
                del self._shares[region, tenant]
