"""Runs backups and restores under leases, which exclude other processes or tell them that the work is running."""

from __future__ import annotations

import asyncio
import os
import socket
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Any, Final

import psycopg

from anvil_durability.backup.targets.base import BackupFailed
from anvil_durability.databases.db_router import REGIONAL_ALIAS
from anvil_durability.options import DurabilityOptions
from dataplane.metadata.tasks.lease_guard import STILL_HELD, Lease, LeaseLostError, lease_parameters
from dataplane.metadata.tasks.lease_rows import LeaseLockMode, LeaseRows
from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.leased import LeaseManager

_LEASE_SECONDS: Final = 30.0
_PAUSE_SECONDS: Final = 1.0


async def run_exclusively[Result](
    options: DurabilityOptions, name: str, work: Callable[[LeaseRows, HeldLease], Awaitable[Result]]
) -> Result:
    """Run `work` under the named lease and return its result.

    Wait long enough for the lease of a killed process to expire. Raise `BackupFailed` if another process still holds
    the lease, and `LeaseLostError` if it is lost. Exceptions from `work` propagate.
    """
    deadline = asyncio.get_running_loop().time() + _LEASE_SECONDS + 2 * _PAUSE_SECONDS
    results: list[Result] = []

    async def run(lease: HeldLease) -> None:
        results.append(await work(leases, lease))

    async with _open_leases(options) as (leases, keeper):
        while not await keeper.run(name, run):
            if asyncio.get_running_loop().time() > deadline:
                raise BackupFailed(
                    f"another {name} of the region is under way: `anvil admin leases list` says in which process"
                )
            await asyncio.sleep(_PAUSE_SECONDS)
    return results[0]


async def run_shared(options: DurabilityOptions, name: str, work: Callable[[HeldLease], Awaitable[None]]) -> None:
    """Run `work` under the first free lease of `name/1`, `name/2` and so on. Raise `LeaseLostError` if it is lost."""
    async with _open_leases(options) as (_, keeper):
        number = 1
        while not await keeper.run(f"{name}/{number}", work):
            number += 1


def commit_under_lease(connection: psycopg.Connection[Any], lease: Lease) -> None:
    """Commit if the lease is still held. Otherwise raise `LeaseLostError`, and leave the rollback to the caller."""
    if not connection.execute(STILL_HELD, lease_parameters(lease)).rowcount:
        raise LeaseLostError(f"The lease {lease.name!r} has expired. Run the command again: it continues.")
    connection.commit()


@asynccontextmanager
async def _open_leases(options: DurabilityOptions) -> AsyncIterator[tuple[LeaseRows, LeaseManager]]:
    leases = LeaseRows(REGIONAL_ALIAS, LeaseLockMode(options.lease_lock_mode))
    try:
        yield leases, LeaseManager(leases, f"{socket.gethostname()}/{os.getpid()}", ttl_seconds=_LEASE_SECONDS)
    finally:
        await leases.close()
