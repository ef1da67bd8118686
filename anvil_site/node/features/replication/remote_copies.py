"""Connects bucket replication to destination buckets on external S3 endpoints (remotes)."""

from __future__ import annotations

import asyncio
from functools import partial
from typing import Final

from anvil.s3.request_signing import Credential
from anvil_durability.databases.in_thread import in_thread
from anvil_site.node.features.replication.remote_bucket import RemoteS3Bucket
from control.deployment import get_deployment
from control.directory.subscriptions import load_remote
from dataplane.contracts.buckets import BucketRecord
from dataplane.replication.attempt import DestinationDownError
from dataplane.replication.remote_requests import RemoteBucketClient
from dataplane.replication.rules import ReplicationRule
from dataplane.runtime.circuit_breaker import CircuitBreaker
from dataplane.transport.remote_s3 import RemoteEndpoint, RemoteS3Client

COOLDOWN_SECONDS: Final = 3.0
"""The time for which an unresponsive endpoint is skipped, so that each key does not wait for its own timeout."""


class RemoteDestinations:
    """Opens the remote buckets that replication rules name.

    Implements `dataplane.replication.key_task.RemoteResolver`.
    """

    def __init__(self) -> None:
        self._stores: RemoteS3Client | None = None
        self._breaker = CircuitBreaker()

    async def close(self) -> None:
        if self._stores is not None:
            await self._stores.close()

    async def open(self, bucket: BucketRecord, rule: ReplicationRule) -> RemoteS3Bucket:
        name = f"{bucket.tenant_name}/{rule.remote}"
        found = await in_thread(
            load_remote, bucket.tenant_id, rule.remote, get_deployment().key_ring, rule.destination_id
        )
        if found is None:
            raise DestinationDownError(
                f"The remote {name!r} that the rule was put for has been deleted. Create it with `anvil admin remotes "
                "create`, then put the replication configuration again."
            )
        if self._breaker.is_open(name, asyncio.get_running_loop().time()):
            raise DestinationDownError(f"The remote {name!r} did not answer a moment ago.")
        url, region, access_key, secret_key = found
        self._stores = self._stores or RemoteS3Client()
        endpoint = RemoteEndpoint(url, region, Credential(access_key, secret_key))
        return RemoteS3Bucket(RemoteBucketClient(self._stores, endpoint, rule, partial(self._start_cooldown, name)))

    def _start_cooldown(self, name: str) -> None:
        self._breaker.open_for(name, asyncio.get_running_loop().time(), COOLDOWN_SECONDS)
