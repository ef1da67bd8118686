"""Acquires, renews, releases and lists leases."""

from __future__ import annotations

import os
import secrets
import socket
from collections.abc import AsyncIterator

from anvil.client import protocol as pb
from anvil.client.connection.methods import ACQUIRE_LEASE, LIST_LEASES, RELEASE_LEASE, RENEW_LEASE
from anvil.client.operations.conversions import lease_info
from anvil.client.operations.session import ClientSession
from anvil.client.values import Lease


async def acquire(session: ClientSession, bucket: str, name: str, ttl: float, owner: str) -> Lease:
    """Acquire a lease. An idempotency key ensures that a lost response does not lock the caller out on retry."""
    request = pb.AcquireLeaseRequest(
        bucket=bucket,
        name=name,
        owner=owner or f"{socket.gethostname()}:{os.getpid()}",
        ttl_seconds=ttl,
        idempotency_key=secrets.token_hex(16),
    )
    return lease_info(await session.call(ACQUIRE_LEASE, request))


async def renew(session: ClientSession, bucket: str, lease: Lease, ttl: float) -> Lease:
    request = pb.RenewLeaseRequest(bucket=bucket, name=lease.name, token=lease.token, ttl_seconds=ttl)
    return lease_info(await session.call(RENEW_LEASE, request))


async def release(session: ClientSession, bucket: str, lease: Lease) -> None:
    await session.call(RELEASE_LEASE, pb.ReleaseLeaseRequest(bucket=bucket, name=lease.name, token=lease.token))


async def list_all(session: ClientSession, bucket: str, prefix: str) -> AsyncIterator[Lease]:
    request = pb.ListLeasesRequest(bucket=bucket, prefix=prefix)
    while True:
        page = await session.call(LIST_LEASES, request)
        for message in page.leases:
            yield lease_info(message)
        if not page.next_page_token:
            return
        request.page_token = page.next_page_token
