"""Counts requests, errors, bytes and latencies for the console's charts.

Latencies use fixed histogram bins, so the counts of different processes or periods can be added and still give
percentiles.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from heapq import nlargest
from typing import Any, Final, NamedTuple

from dataplane.contracts.buckets import BucketRecord

LATENCY_SECONDS: Final = tuple(0.0005 * 2 ** (step / 2) for step in range(36))
"""The upper bounds of the latency bins, from 0.5 ms to about 90 s, each 1.4 times the previous one.

Stored rows depend on them, so bins may be appended but never changed.
"""
MAX_TRACKED_BUCKETS: Final = 10_000
"""The maximum number of buckets that a process counts separately between flushes.

Requests to further buckets are attributed only to their tenants.
"""

MAX_TRACKED_CLIENTS: Final = 2_000
REPORTED_CLIENTS: Final = 20
"""The number of clients that a process reports in each flush, by requests and again by bytes."""
REGION: Final = "region"
CLIENT_PREFIX: Final = "client/"
"""The start of the subjects `client/ADDRESS/TENANT/APP`. The last two parts are empty without authentication."""

Client = tuple[str, str, str]


def bucket_subject(bucket_id: int) -> str:
    return f"bucket/{bucket_id}"


def tenant_subject(tenant_id: int) -> str:
    return f"tenant/{tenant_id}"


def node_subject(node_id: str) -> str:
    return f"node/{node_id}"


class RequestTotals:
    """The totals of a set of requests."""

    __slots__ = ("client_errors", "latencies", "received_bytes", "requests", "sent_bytes", "server_errors")

    def __init__(self) -> None:
        self.requests = self.client_errors = self.server_errors = 0
        self.received_bytes = self.sent_bytes = 0
        self.latencies = [0] * (len(LATENCY_SECONDS) + 1)
        """The number of requests per latency bin. The last bin has no upper bound."""

    def count(self, code: str, received_bytes: int, sent_bytes: int) -> None:
        self.requests += 1
        self.received_bytes += received_bytes
        self.sent_bytes += sent_bytes
        if code >= "4":
            if code < "5" or code == "501":  # A request for a feature that does not exist is no fault of the node.
                self.client_errors += 1
            else:  # 5xx, or `cut`
                self.server_errors += 1

    def add(self, other: RequestTotals) -> None:
        self.requests += other.requests
        self.client_errors += other.client_errors
        self.server_errors += other.server_errors
        self.received_bytes += other.received_bytes
        self.sent_bytes += other.sent_bytes
        self.latencies = [mine + its for mine, its in zip(self.latencies, other.latencies, strict=True)]


class _Owner(NamedTuple):
    """The bucket and tenant to which a request is attributed. An id of 0 means none."""

    bucket_id: int
    tenant_id: int


class ClientCounter:
    """Counts the requests of the busiest clients in bounded memory. A client is an address, a tenant and an app."""

    def __init__(self) -> None:
        self._totals: dict[Client, RequestTotals] = {}

    def count(self, client: Client, code: str, received_bytes: int, sent_bytes: int) -> None:
        totals = self._totals.get(client)
        if totals is None:
            if len(self._totals) >= MAX_TRACKED_CLIENTS:
                self._totals = self._busiest(MAX_TRACKED_CLIENTS // 4)
            totals = self._totals[client] = RequestTotals()
        totals.count(code, received_bytes, sent_bytes)

    def take(self) -> dict[str, RequestTotals]:
        """Return the counts of the busiest clients by subject, and reset all counts."""
        busiest, self._totals = self._busiest(REPORTED_CLIENTS), {}
        return {CLIENT_PREFIX + "/".join(client): totals for client, totals in busiest.items()}

    def _busiest(self, limit: int) -> dict[Client, RequestTotals]:
        items = self._totals.items()
        by_requests = nlargest(limit, items, key=lambda item: item[1].requests)
        return dict(by_requests + nlargest(limit, items, key=lambda item: item[1].received_bytes + item[1].sent_bytes))


class TrafficCounter:
    """Accumulates the request counts of one process until `take` collects them. It is not thread-safe."""

    def __init__(self, on_first_request: Callable[[], None]) -> None:
        """Create the counter. `on_first_request` is called on the first request after each `take`."""
        self._on_first_request = on_first_request
        self._tallies: dict[int, tuple[_Owner, RequestTotals]] = {}
        """The tallies, keyed by bucket id, or by negated tenant id for requests without a bucket."""
        self.clients = ClientCounter()
        self.watcher: Callable[[Mapping[str, Any]], None] | None = None
        """A callback that receives each request's access log record while a live trace is active."""

    def count(
        self,
        bucket: BucketRecord | None,
        tenant_id: int,
        code: str,
        seconds: float | None,
        *,
        received_bytes: int,
        sent_bytes: int,
    ) -> None:
        """Count one request.

        `tenant_id` is the caller's tenant, used if there is no bucket. `code` is the status label of the metrics.
        `seconds` is None if the duration is not a latency.
        """
        found = self._tallies.get(-tenant_id if bucket is None else bucket.id)
        tally = self._open(bucket, tenant_id) if found is None else found[1]
        tally.count(code, received_bytes, sent_bytes)
        if seconds is not None:
            tally.latencies[bisect_left(LATENCY_SECONDS, seconds)] += 1

    def _open(self, bucket: BucketRecord | None, tenant_id: int) -> RequestTotals:
        if not self._tallies:
            self._on_first_request()
        owner = _Owner(0, tenant_id) if bucket is None else _Owner(bucket.id, bucket.tenant_id)
        if owner.bucket_id and len(self._tallies) >= MAX_TRACKED_BUCKETS:
            owner = _Owner(0, owner.tenant_id)
        return self._tallies.setdefault(owner.bucket_id or -owner.tenant_id, (owner, RequestTotals()))[1]

    def take(self, node_id: str) -> dict[str, RequestTotals]:
        """Return and reset the counts, keyed by subject: the region, the node, tenants, buckets and clients."""
        tallies, self._tallies = self._tallies, {}
        sums = self.clients.take()
        tenants: defaultdict[int, RequestTotals] = defaultdict(RequestTotals)
        for owner, tally in tallies.values():
            tenants[owner.tenant_id].add(tally)
            if owner.bucket_id:
                sums[bucket_subject(owner.bucket_id)] = tally
        for tenant_id, tally in tenants.items():
            if tenant_id:
                sums[tenant_subject(tenant_id)] = tally
            for subject in (REGION, node_subject(node_id)):
                sums.setdefault(subject, RequestTotals()).add(tally)
        return sums


def percentile(latencies: Sequence[float], share: float) -> float | None:
    """Return the `share` quantile of a latency histogram in seconds, accurate to one bin, or None if it is empty."""
    left = share * sum(latencies)
    if not left:
        return None
    for place, count in enumerate(latencies):
        if count and left <= count:
            upper = LATENCY_SECONDS[min(place, len(LATENCY_SECONDS) - 1)]
            lower = LATENCY_SECONDS[place - 1] if place else 0.0
            return lower + (upper - lower) * left / count if upper > lower else upper
        left -= count
    return LATENCY_SECONDS[-1]
