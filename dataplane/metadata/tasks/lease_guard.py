"""Fences writes under a lease, so that the database rejects those of a holder whose lease has expired.

A process can be paused between checking its lease and writing. The write therefore carries the lease's token, and its
transaction locks the lease's row. It either commits before another process can take over the lease, or is rejected.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any, Protocol

from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import LEASE, statement


class Lease(Protocol):
    """The name and fencing token of a lease, as provided by `dataplane.tasks.lease_state.HeldLease`."""

    @property
    def name(self) -> str: ...

    @property
    def token(self) -> int: ...


class LeaseLostError(Exception):
    """The lease has expired or has another holder. Nothing was written."""


LEASE_CTE = f"""
    held AS MATERIALIZED (
        SELECT FROM {LEASE}
        WHERE name = %(lease_name)s::text AND token = %(lease_token)s::bigint AND expires > clock_timestamp()
        FOR SHARE
    )
    """
"""A CTE that checks and locks the lease. Guard writes with `EXISTS (SELECT FROM held)` and pass `lease_parameters`.

The transaction should be short, because the holder cannot renew the lease while it runs.
"""

STILL_HELD = statement(f"WITH {LEASE_CTE} SELECT FROM held")


def lease_parameters(lease: Lease) -> dict[str, Any]:
    return {"lease_name": lease.name, "lease_token": lease.token}


async def require_lease(connection: Connection, lease: Lease) -> None:
    """Lock the lease's row or raise `LeaseLostError`. Call this first in a transaction that writes under `lease`."""
    cursor = await connection.execute(STILL_HELD, lease_parameters(lease))
    if not cursor.rowcount:
        raise LeaseLostError(f"the lease {lease.name!r} with the token {lease.token} is over; nothing was written")


async def write_under_lease[Result](
    pool: MetadataPool, lease: Lease, work: Callable[[Connection], Awaitable[Result]], *, what: str
) -> Result:
    """Run `work` in a transaction fenced by `lease`. Raises `LeaseLostError` or any error from `work`."""

    async def guarded(connection: Connection) -> Result:
        await require_lease(connection, lease)
        return await work(connection)

    return await pool.transaction(guarded, what=what)
