"""Opens the destinations of replication rules at remotes."""

from __future__ import annotations

import asyncio
from functools import partial
from typing import Final

from anvil.s3.request_signing import Credential
from anvil_site.databases.in_thread import in_thread
from anvil_site.node.features.remote_bucket import S3Bucket
from control.deployment import installed
from control.directory.subscriptions import open_remote
from dataplane.contracts.values import BucketRecord
from dataplane.replication.attempt import DestinationDownError
from dataplane.replication.remote import Endpoint, RemoteStores
from dataplane.replication.remote_requests import BucketRequests
from dataplane.replication.rules import ReplicationRule

REST_SECONDS: Final = 3.0
"""The time for which an unresponsive endpoint is skipped, so that each key does not wait for its own timeout."""
_MAX_RESTING: Final = 1000


class RemoteCopies:
    """Opens the remote buckets that replication rules name. Implements `dataplane.replication.key_task.Remotes`."""

    def __init__(self) -> None:
        self._stores: RemoteStores | None = None
        self._resting: dict[str, float] = {}

    async def close(self) -> None:
        if self._stores is not None:
            await self._stores.close()

    async def open(self, bucket: BucketRecord, rule: ReplicationRule) -> S3Bucket:
        name = f"{bucket.tenant_name}/{rule.remote}"
        found = await in_thread(open_remote, bucket.tenant_id, rule.remote, installed().key_ring, rule.destination_id)
        if found is None:
            raise DestinationDownError(
                f"The remote {name!r} that the rule was put for has been deleted. Create it with `anvil admin remotes "
                "create`, then put the replication configuration again."
            )
        if asyncio.get_running_loop().time() < self._resting.get(name, 0.0):
            raise DestinationDownError(f"The remote {name!r} did not answer a moment ago.")
        url, region, access_key, secret_key = found
        self._stores = self._stores or RemoteStores()
        endpoint = Endpoint(url, region, Credential(access_key, secret_key))
        return S3Bucket(BucketRequests(self._stores, endpoint, rule, partial(self._rest, name)))

    def _rest(self, name: str) -> None:
        now = asyncio.get_running_loop().time()
        self._resting = {each: until for each, until in self._resting.items() if until > now}
        if len(self._resting) < _MAX_RESTING:
            self._resting[name] = now + REST_SECONDS
