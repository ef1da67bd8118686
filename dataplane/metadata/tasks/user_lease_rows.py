"""Time-limited leases for client applications, with one holder per bucket and name, and writes fenced by them.

Expiry uses the database's clock. Fenced writes and acquisitions exclude each other through an advisory lock, which
admits a waiting acquisition before later writes. Renewals take no lock, and neither do requests for a lease that is
already held.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final, TypeVar

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.guards import Fence
from dataplane.errors import LeaseHeld, LeaseLost, Overloaded, QuotaExceeded
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import USER_LEASE, statement

Result = TypeVar("Result")

MAX_HELD: Final = 10_000
"""The maximum number of leases held at once in a bucket. Concurrent acquisitions can exceed it."""
RETENTION_SECONDS: Final = 3600.0
"""The time for which an expired row is retained. Tokens still increase if the clock is set back by that much."""
PRUNE_BATCH_SIZE: Final = 4
"""The number of old rows deleted with each acquisition, so that rows are removed faster than they are added."""
ACQUIRE_CONCURRENCY: Final = 2
"""The limit on concurrent acquisitions per process. Each holds a connection while it waits for fenced writes."""
MAX_WAITING: Final = 1024

_NAMED = "bucket_id = %(bucket_id)s::bigint AND name = %(name)s::text"
_HELD = f"{_NAMED} AND token = %(token)s::bigint AND expires > clock_timestamp()"
_EXPIRY = "clock_timestamp() + make_interval(secs => %(ttl_seconds)s::float8)"
# Object keys use positive seeds, so a key and a lease with the same name do not share a lock.
# A fenced write takes it in shared mode, in the database function `hold_fence`.
_LOCK = "hashtextextended(%(name)s::text, -(%(bucket_id)s::bigint))"

LOCK_LEASE = statement(f"SELECT pg_advisory_xact_lock({_LOCK})")

_HOLDER = f"""
    SELECT owner, token, acquired, expires, attempt, extract(epoch FROM expires - clock_timestamp())::float8
    FROM {USER_LEASE} WHERE {_NAMED}
    """

LAST_HOLDER = statement(_HOLDER)

LOCK_LAST_HOLDER = statement(f"{_HOLDER} FOR UPDATE")

COUNT_HELD = statement(
    f"""
    SELECT count(*) FROM (
        SELECT FROM {USER_LEASE} WHERE bucket_id = %(bucket_id)s::bigint AND expires > now() LIMIT %(limit)s::bigint
    ) AS held
    """
)

ACQUIRE = statement(
    f"""
    INSERT INTO {USER_LEASE} AS l (bucket_id, name, owner, attempt, token, acquired, expires)
    VALUES (%(bucket_id)s::bigint, %(name)s::text, %(owner)s::text, %(attempt)s::text,
        (extract(epoch FROM clock_timestamp()) * 1000000)::bigint, clock_timestamp(), {_EXPIRY})
    ON CONFLICT (bucket_id, name) DO UPDATE SET owner = excluded.owner, attempt = excluded.attempt,
        token = greatest(l.token + 1, excluded.token), acquired = excluded.acquired, expires = excluded.expires
    RETURNING owner, token, acquired, expires
    """
)

RENEW = statement(
    f"UPDATE {USER_LEASE} SET expires = {_EXPIRY} WHERE {_HELD} RETURNING owner, token, acquired, expires"
)

RELEASE = statement(f"UPDATE {USER_LEASE} SET expires = clock_timestamp() WHERE {_HELD}")

LIST_HELD = statement(
    f"""
    SELECT name, owner, token, acquired, expires FROM {USER_LEASE}
    WHERE bucket_id = %(bucket_id)s::bigint AND name > %(after)s::text AND name >= %(prefix)s::text
        AND starts_with(name, %(prefix)s::text) AND expires > clock_timestamp()
    ORDER BY name LIMIT %(limit)s::bigint
    """
)

# A token from a clock that was ahead is kept, because the next one must be higher.
PRUNE = statement(
    f"""
    DELETE FROM {USER_LEASE} WHERE (bucket_id, name) IN (
        SELECT bucket_id, name FROM {USER_LEASE} WHERE expires < now() - make_interval(secs => %(kept_seconds)s::float8)
            AND token < extract(epoch FROM now()) * 1000000
        ORDER BY expires LIMIT %(limit)s::bigint
        FOR UPDATE SKIP LOCKED
    )
    """
)


@dataclass(frozen=True, slots=True)
class UserLease:
    name: str
    owner: str
    token: int
    acquired: datetime
    expires: datetime


class UserLeases:
    """Manages the leases of client applications. All methods can raise `Overloaded` and `MetadataUnavailable`."""

    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool
        self._slots = asyncio.Semaphore(ACQUIRE_CONCURRENCY)
        self._waiting = 0

    async def acquire(
        self, bucket: BucketRecord, name: str, owner: str, ttl_seconds: float, attempt: str = ""
    ) -> UserLease:
        """Acquire a lease with a higher token than any previous holder had.

        Repeating the call with the same `attempt` returns the same lease. Raises `LeaseHeld` or `QuotaExceeded`.
        """
        parameters = {
            "bucket_id": bucket.id,
            "name": name,
            "owner": owner,
            "ttl_seconds": ttl_seconds,
            "attempt": attempt,
        }

        async def take(connection: Connection) -> UserLease:
            async with connection.pipeline():
                await connection.execute(LOCK_LEASE, parameters)
                last = await connection.execute(LOCK_LAST_HOLDER, parameters, binary=True)
            if (same := _check_holder(name, attempt, await last.fetchone())) is not None:
                return same
            held = await connection.execute(COUNT_HELD, {"bucket_id": bucket.id, "limit": MAX_HELD}, binary=True)
            if (await held.fetchone() or [0])[0] >= MAX_HELD:
                raise QuotaExceeded(f"The number of leases held in the bucket {bucket.name!r}", MAX_HELD)
            taken = await (await connection.execute(ACQUIRE, parameters, binary=True)).fetchone()
            assert taken is not None, "nobody else has the lock"
            await connection.execute(PRUNE, {"kept_seconds": RETENTION_SECONDS, "limit": PRUNE_BATCH_SIZE})
            return UserLease(name, *taken)

        # Most requests find the lease held. Check that first, without a lock that would block fenced writes.
        last = await self._pool.read(LAST_HOLDER, parameters)
        if last and (same := _check_holder(name, attempt, last[0])) is not None:
            return same
        return await self._alone(lambda: self._pool.transaction(take, what=f"the lease {name!r}"))

    async def renew(self, bucket: BucketRecord, fence: Fence, ttl_seconds: float) -> UserLease:
        """Extend a lease to `ttl_seconds` from now. Raises `LeaseLost` if it is no longer held."""
        rows = await self._pool.fetch(RENEW, {**fence_parameters(bucket.id, fence), "ttl_seconds": ttl_seconds})
        if not rows:
            raise LeaseLost(fence.lease, fence.token)
        return UserLease(fence.lease, *rows[0])

    async def release(self, bucket: BucketRecord, fence: Fence) -> None:
        """Release a lease. Do nothing if it has already ended."""
        await self._pool.execute(RELEASE, fence_parameters(bucket.id, fence))

    async def held(self, bucket: BucketRecord, *, prefix: str, after: str, limit: int) -> list[UserLease]:
        """Return a page of the leases that are currently held, ordered by name."""
        parameters = {"bucket_id": bucket.id, "prefix": prefix, "after": after, "limit": limit}
        rows = await self._pool.read(LIST_HELD, parameters)
        return [UserLease(*row) for row in rows]

    async def _alone(self, work: Callable[[], Awaitable[Result]]) -> Result:
        if self._waiting >= MAX_WAITING:
            raise Overloaded("The queue of leases")
        self._waiting += 1
        try:
            async with self._slots:
                return await work()
        finally:
            self._waiting -= 1


def _check_holder(name: str, attempt: str, row: Sequence[Any] | None) -> UserLease | None:
    """Return the lease if `attempt` already acquired it, or None if it is free. Otherwise raise `LeaseHeld`."""
    if row is None:
        return None
    *lease, last_attempt, seconds_left = row
    if seconds_left <= 0:
        return None
    if not attempt or last_attempt != attempt:
        raise LeaseHeld(name, lease[0], seconds_left)
    return UserLease(name, *lease)


def fence_parameters(bucket_id: int, fence: Fence) -> dict[str, Any]:
    return {"bucket_id": bucket_id, "name": fence.lease, "token": fence.token}
