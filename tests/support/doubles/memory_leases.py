"""An in-memory fake of `dataplane.metadata.tasks.user_lease_rows.UserLeases` with a frozen clock."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime, timedelta

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.guards import Fence
from dataplane.errors import LeaseHeld, LeaseLost
from dataplane.metadata.tasks.user_lease_rows import UserLease

NOW = datetime(2026, 1, 1, tzinfo=UTC)


class MemoryLeases:
    def __init__(self) -> None:
        self.leases: dict[tuple[int, str], UserLease] = {}
        self.tokens = 0

    async def acquire(
        self, bucket: BucketRecord, name: str, owner: str, ttl_seconds: float, attempt: str = ""
    ) -> UserLease:
        if (held := self.leases.get((bucket.id, name))) is not None:
            raise LeaseHeld(name, held.owner, (held.expires - NOW).total_seconds())
        self.tokens += 1
        lease = UserLease(name, owner, self.tokens, NOW, NOW + timedelta(seconds=ttl_seconds))
        self.leases[bucket.id, name] = lease
        return lease

    async def renew(self, bucket: BucketRecord, fence: Fence, ttl_seconds: float) -> UserLease:
        lease = self.leases.get((bucket.id, fence.lease))
        if lease is None or lease.token != fence.token:
            raise LeaseLost(fence.lease, fence.token)
        self.leases[bucket.id, fence.lease] = lease = replace(lease, expires=NOW + timedelta(seconds=ttl_seconds))
        return lease

    async def release(self, bucket: BucketRecord, fence: Fence) -> None:
        lease = self.leases.get((bucket.id, fence.lease))
        if lease is not None and lease.token == fence.token:
            del self.leases[bucket.id, fence.lease]

    async def held(self, bucket: BucketRecord, *, prefix: str, after: str, limit: int) -> list[UserLease]:
        names = sorted(name for place, name in self.leases if place == bucket.id and name.startswith(prefix))
        return [self.leases[bucket.id, name] for name in names if name > after][:limit]
