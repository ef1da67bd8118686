"""The table of bytes and versions per bucket and tenant, which the steward writes and `/metrics` exposes.

Ordinary gauges are unsuitable because the metrics library never drops a label in multiprocess mode, so deleted buckets
would remain. All but the largest buckets and tenants are aggregated as `OTHERS`, which bounds the table's size.
"""

from __future__ import annotations

import heapq
import json
import os
import time
from collections import defaultdict
from pathlib import Path
from typing import NamedTuple

MAX_BUCKETS = 1000
"""The maximum number of buckets reported by name. The largest by bytes are chosen."""
MAX_TENANTS = 1000
OTHERS = "(others)"
"""The label for aggregated buckets or tenants. Real names cannot contain parentheses."""
STALE_AFTER_SECONDS = 300.0
"""The age after which the table is ignored, because its writer has evidently stopped."""

_FILE_NAME = "usage.json"


class BucketUsageEntry(NamedTuple):
    tenant: str
    bucket: str
    bytes: int
    versions: int


class TenantUsageEntry(NamedTuple):
    tenant: str
    bytes: int


class UsageTable(NamedTuple):
    """Usage per bucket and per tenant. Both lists add up to the same number of bytes."""

    buckets: list[BucketUsageEntry]
    tenants: list[TenantUsageEntry]


NO_USAGE = UsageTable([], [])


class UsageSummary:
    """An accumulator that retains a bounded number of the largest buckets, and the total of each tenant."""

    def __init__(self, *, max_buckets: int = MAX_BUCKETS, max_tenants: int = MAX_TENANTS) -> None:
        self._max_buckets = max_buckets
        self._max_tenants = max_tenants
        self._largest: list[tuple[int, BucketUsageEntry]] = []
        self._tenant_bytes: defaultdict[str, int] = defaultdict(int)
        self._rest: defaultdict[str, tuple[int, int]] = defaultdict(lambda: (0, 0))

    def add(self, bucket: BucketUsageEntry) -> None:
        self._tenant_bytes[bucket.tenant] += bucket.bytes
        if len(self._largest) < self._max_buckets:
            heapq.heappush(self._largest, (bucket.bytes, bucket))
            return
        _, smallest = heapq.heappushpop(self._largest, (bucket.bytes, bucket))
        _add(self._rest, smallest.tenant, smallest.bytes, smallest.versions)

    def table(self) -> UsageTable:
        by_size = sorted(self._tenant_bytes.items(), key=lambda one: (-one[1], one[0]))
        tenants = [TenantUsageEntry(*one) for one in by_size[: self._max_tenants]]
        if hidden := by_size[self._max_tenants :]:
            tenants.append(TenantUsageEntry(OTHERS, sum(size for _, size in hidden)))
        shown = {one.tenant for one in tenants}
        rest: defaultdict[str, tuple[int, int]] = defaultdict(lambda: (0, 0))
        for tenant, (size, versions) in self._rest.items():
            _add(rest, tenant if tenant in shown else OTHERS, size, versions)
        named = [bucket for _, bucket in sorted(self._largest, key=lambda one: (-one[0], one[1].bucket))]
        return UsageTable(
            [*named, *(BucketUsageEntry(tenant, OTHERS, *sums) for tenant, sums in rest.items())], tenants
        )


def _add(sums: defaultdict[str, tuple[int, int]], tenant: str, size: int, versions: int) -> None:
    old_size, old_versions = sums[tenant]
    sums[tenant] = (old_size + size, old_versions + versions)


def write_table(directory: Path, table: UsageTable) -> None:
    """Replace the table file atomically. Only one process per node may write it."""
    fresh = directory / f".{_FILE_NAME}"
    fresh.write_text(json.dumps(table), encoding="utf-8")
    fresh.replace(directory / _FILE_NAME)


def read_table(directory: Path) -> UsageTable:
    """Return the stored table, or `NO_USAGE` if it is missing or stale."""
    try:
        with (directory / _FILE_NAME).open(encoding="utf-8") as file:
            if time.time() - os.fstat(file.fileno()).st_mtime > STALE_AFTER_SECONDS:
                return NO_USAGE
            buckets, tenants = json.load(file)
    except FileNotFoundError:
        return NO_USAGE
    return UsageTable([BucketUsageEntry(*row) for row in buckets], [TenantUsageEntry(*row) for row in tenants])
