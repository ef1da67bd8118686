"""Checks writes against bucket and tenant quotas. Deletes are never checked.

The database has the exact current usage. Each worker caches it and refreshes it after a few seconds, or sooner if the
worker has admitted an eighth of the remaining quota. Concurrent workers therefore exceed a quota by little more than
their in-flight writes. Far below the quota, the usage is cached for longer.

A write is never rejected because of cached usage, so a client can write again immediately after a delete. Only what
a tenant stores in other regions is known with a delay, from their usage reports.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from itertools import islice
from types import TracebackType
from typing import Final, Protocol

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.tenant_limits import UNLIMITED, Quota, QuotaUsage, TenantShare
from dataplane.errors import StorageQuotaExceeded
from dataplane.ports import Body, BodyDigests, Digest
from dataplane.runtime.clock import SYSTEM_CLOCK, Clock
from dataplane.runtime.sizes import format_size

USAGE_CACHE_SECONDS: Final = 5.0
"""The maximum age of the cached usage near the quota. The usage includes other workers' writes."""
MAX_USAGE_CACHE_SECONDS: Final = 300.0
PEAK_BYTES_PER_SECOND: Final = 4 << 30
PEAK_OBJECTS_PER_SECOND: Final = 100_000
"""The usage stays cached for as long as writes at these rates could not have reached the quota."""
HEADROOM_DIVISOR: Final = 8
"""A worker may use 1/`HEADROOM_DIVISOR` of the remaining quota before it must refresh the usage."""
STALE_HEADROOM_DIVISOR: Final = 8192
"""Replaces `HEADROOM_DIVISOR` after `USAGE_CACHE_SECONDS`, because copies can exceed any peak rate."""
MAX_CACHED_ACCOUNTS: Final = 25_000
"""The number of accounts that a worker caches before it evicts the idle ones among the oldest tenth."""

ShareOf = Callable[[int], Awaitable[TenantShare]]


class UsageSource(Protocol):
    async def held(self, bucket_ids: Sequence[int]) -> QuotaUsage: ...

    async def vector_bytes(self, tenant_id: int) -> int: ...


class _Account:
    """This worker's view of the usage of one bucket or tenant."""

    def __init__(self, owner: str, fetch_usage: Callable[[], Awaitable[QuotaUsage]], clock: Clock) -> None:
        self.owner = owner
        self._fetch_usage = fetch_usage
        self._clock = clock
        self._lock = asyncio.Lock()
        self._fetched_at = float("-inf")
        self._cached_usage = QuotaUsage(0, 0)
        self._done_objects = self._done_bytes = 0
        """The writes completed since the last usage query began."""
        self._pending_objects = self._pending_bytes = 0
        """The writes in flight."""

    @property
    def idle(self) -> bool:
        return not (self._pending_objects or self._pending_bytes or self._lock.locked())

    async def admit(self, quota: Quota, objects: int, size: int) -> None:
        """Reserve quota for a write.

        Raises `StorageQuotaExceeded`, but only based on usage that was queried after this call began.
        """
        if not (self._is_recent(quota) and self._surely_fits(quota, objects, size)):
            await self._refresh()
        used = self._cached_usage.bytes + self._done_bytes + self._pending_bytes
        if quota.bytes is not None and size and used + size > quota.bytes:
            raise StorageQuotaExceeded(self.owner, *map(_size_text, (quota.bytes, used, size)))
        used = self._cached_usage.objects + self._done_objects + self._pending_objects
        if quota.objects is not None and objects and used + objects > quota.objects:
            raise StorageQuotaExceeded(self.owner, f"{quota.objects} objects", str(used), str(objects))
        self._pending_bytes += size
        self._pending_objects += objects

    def settle(self, objects: int, size: int, *, written: bool) -> None:
        self._pending_bytes -= size
        self._pending_objects -= objects
        if written:
            self._done_bytes += size
            self._done_objects += objects

    def _is_recent(self, quota: Quota) -> bool:
        age, usage = self._clock.monotonic() - self._fetched_at, self._cached_usage
        return age < USAGE_CACHE_SECONDS or (
            age < MAX_USAGE_CACHE_SECONDS
            and (quota.bytes is None or usage.bytes + age * PEAK_BYTES_PER_SECOND < quota.bytes)
            and (quota.objects is None or usage.objects + age * PEAK_OBJECTS_PER_SECOND < quota.objects)
        )

    def _surely_fits(self, quota: Quota, objects: int, size: int) -> bool:
        is_stale = self._clock.monotonic() - self._fetched_at >= USAGE_CACHE_SECONDS
        divisor = STALE_HEADROOM_DIVISOR if is_stale else HEADROOM_DIVISOR
        taken = self._done_bytes + self._pending_bytes + size
        if quota.bytes is not None and taken * divisor > quota.bytes - self._cached_usage.bytes:
            return False
        taken = self._done_objects + self._pending_objects + objects
        return quota.objects is None or taken * divisor <= quota.objects - self._cached_usage.objects

    async def _refresh(self) -> None:
        """Refresh the usage. One query runs at a time and serves all callers that arrived before it began."""
        requested_at = self._clock.monotonic()
        async with self._lock:
            if self._fetched_at > requested_at:
                return
            began_at = self._clock.monotonic()
            done_objects, done_bytes = self._done_objects, self._done_bytes
            self._cached_usage = await self._fetch_usage()
            self._done_objects -= done_objects
            self._done_bytes -= done_bytes
            self._fetched_at = began_at


class QuotaReservation:
    """A quota reservation, used as an async context manager around a write.

    The quota is reserved on entry and released if the write fails.
    """

    __slots__ = ("_limits", "_objects", "_size")

    def __init__(self, wanted: Sequence[tuple[_Account, Quota]], objects: int, size: int) -> None:
        self._limits = wanted
        self._objects = objects
        self._size = size

    async def __aenter__(self) -> QuotaReservation:
        """Reserve the quota, or raise `StorageQuotaExceeded`."""
        await self._take(self._objects, self._size)
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        for account, _ in self._limits:
            account.settle(self._objects, self._size, written=error is None)

    def release(self) -> None:
        """Release the reservation, for callers that only needed to check that quota is available."""
        for account, _ in self._limits:
            account.settle(self._objects, self._size, written=False)
        self._objects = self._size = 0

    def bounded(self, body: Body) -> Body:
        """Wrap a body of unknown length so that it reserves quota as its data arrives."""
        return body if body.length is not None or not self._limits else _GrowingBody(body, self)

    async def grow(self, size: int) -> None:
        """Reserve `size` more bytes, or raise `StorageQuotaExceeded`."""
        await self._take(0, size)
        self._size += size

    async def _take(self, objects: int, size: int) -> None:
        """Reserve quota in all accounts, or in none if any of them fails."""
        taken: list[_Account] = []
        try:
            for account, quota in self._limits:
                await account.admit(quota, objects, size)
                taken.append(account)
        except BaseException:
            for account in taken:
                account.settle(objects, size, written=False)
            raise


NO_RESERVATION: Final = QuotaReservation((), 0, 0)
"""The no-op reservation used when no quota applies."""


class _GrowingBody:
    length = None

    def __init__(self, body: Body, reservation: QuotaReservation) -> None:
        self._body = body
        self._reservation = reservation
        self.memory = getattr(body, "memory", None)

    @property
    def digests(self) -> Sequence[Digest]:
        return self._body.digests

    async def pieces(self) -> AsyncIterator[bytes]:
        async for piece in self._body.pieces():
            await self._reservation.grow(len(piece))
            yield piece
            del piece  # The next read may take long.

    def finish(self) -> BodyDigests:
        return self._body.finish()


class QuotaEnforcer:
    """Enforces quotas in one worker. `share_of` looks a tenant up by its ID."""

    def __init__(self, usage: UsageSource, share_of: ShareOf, clock: Clock = SYSTEM_CLOCK) -> None:
        self._usage = usage
        self._share_of = share_of
        self._clock = clock
        self._accounts: dict[tuple[str, int], _Account] = {}

    def reserve_quota(self, bucket: BucketRecord, *, objects: int, size: int) -> QuotaReservation:
        """Return a reservation for `objects` new versions with a total of `size` bytes."""
        quotas = bucket.quotas
        if quotas is None:
            return NO_RESERVATION
        limits = []
        if quotas.bucket != UNLIMITED:
            limits.append((self._account("bucket", bucket.id, bucket.name, self._bucket_usage), quotas.bucket))
        if quotas.tenant != UNLIMITED:
            account = self._account("tenant", bucket.tenant_id, bucket.tenant_name, self._tenant_usage)
            limits.append((account, quotas.tenant))
        return QuotaReservation(limits, objects, size)

    def _account(
        self, kind: str, number: int, name: str, fetch_usage: Callable[[int], Awaitable[QuotaUsage]]
    ) -> _Account:
        account = self._accounts.get((kind, number))
        if account is None:
            if len(self._accounts) >= MAX_CACHED_ACCOUNTS:
                for key in list(islice(self._accounts, MAX_CACHED_ACCOUNTS // 10)):
                    if self._accounts[key].idle:
                        del self._accounts[key]
            account = _Account(f"the {kind} {name!r}", lambda: fetch_usage(number), self._clock)
            self._accounts[kind, number] = account
        return account

    async def _bucket_usage(self, bucket_id: int) -> QuotaUsage:
        return await self._usage.held([bucket_id])

    async def _tenant_usage(self, tenant_id: int) -> QuotaUsage:
        share = await self._share_of(tenant_id)
        here, vector_bytes = await self._usage.held(share.bucket_ids), await self._usage.vector_bytes(tenant_id)
        return QuotaUsage(here.objects + share.elsewhere.objects, here.bytes + vector_bytes + share.elsewhere.bytes)


def _size_text(size: int) -> str:
    """Keep the exact number, because rounded sizes can appear to fit."""
    exact = f"{size} byte{'' if size == 1 else 's'}"
    return exact if size < 1024 else f"{format_size(size)} ({exact})"
