"""Connects bucket replication to destination buckets on external S3 endpoints (remotes)."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final

from dataplane.contracts.buckets import BucketRecord
from dataplane.replication.attempt import DestinationDownError
from dataplane.replication.remote_bucket import RemoteS3Bucket
from dataplane.replication.remote_requests import RemoteBucketClient
from dataplane.replication.remote_uploads import ReplicaMetadata
from dataplane.replication.rules import ReplicationRule
from dataplane.runtime.circuit_breaker import CircuitBreaker
from dataplane.transport.remote_s3 import RemoteEndpoint, RemoteS3Client

COOLDOWN_SECONDS: Final = 3.0
"""The time for which an unresponsive endpoint is skipped, so that each key does not wait for its own timeout."""

EndpointLookup = Callable[[BucketRecord, ReplicationRule], Awaitable[RemoteEndpoint | None]]
"""Returns the endpoint of a rule's remote, or None if it has been deleted. Raises `TaskPostponed` if it is paused."""
OutcomeReport = Callable[[BucketRecord, ReplicationRule, str], Awaitable[None]]


class RemoteDestinations:
    """Opens the remote buckets that replication rules name.

    Implements `dataplane.replication.bucket_context.RemoteResolver`.
    """

    def __init__(self, find_endpoint: EndpointLookup, report: OutcomeReport, metadata_of: ReplicaMetadata) -> None:
        self._report = report
        self._find_endpoint = find_endpoint
        self._metadata_of = metadata_of
        self._stores: RemoteS3Client | None = None
        self._breaker = CircuitBreaker()

    async def close(self) -> None:
        if self._stores is not None:
            await self._stores.close()

    async def open(self, bucket: BucketRecord, rule: ReplicationRule) -> RemoteS3Bucket:
        name = f"{bucket.tenant_name}/{rule.remote}"
        if (endpoint := await self._find_endpoint(bucket, rule)) is None:
            raise DestinationDownError(
                f"The remote {name!r} that the rule was put for has been deleted. Create it with `anvil admin remotes "
                "create`, then put the replication configuration again."
            )
        if self._breaker.is_open(name, asyncio.get_running_loop().time()):
            raise DestinationDownError(f"The remote {name!r} did not answer a moment ago.")
        self._stores = self._stores or RemoteS3Client()
        requests = RemoteBucketClient(self._stores, endpoint, rule, partial(self._start_cooldown, name))
        return RemoteS3Bucket(requests, self._metadata_of)

    async def report(self, bucket: BucketRecord, rule: ReplicationRule, error: str) -> None:
        await self._report(bucket, rule, error)

    def _start_cooldown(self, name: str) -> None:
        self._breaker.open_for(name, asyncio.get_running_loop().time(), COOLDOWN_SECONDS)
