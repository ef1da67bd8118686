"""Sets up bucket replication, with rules from the global database and versions from the regional database."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Collection, Sequence
from contextlib import AsyncExitStack
from dataclasses import replace
from functools import partial
from typing import Final

from anvil.s3.request_signing import Credential
from anvil_durability.databases.in_thread import in_thread
from anvil_site.configuration.options import Options
from anvil_site.node.cluster.region_endpoints import RegionEndpoints
from anvil_site.node.engine import Engine
from control.deployment import get_deployment
from control.directory.lookups import DjangoDirectory, bucket_records_with, load_bucket
from control.directory.subscriptions import bucket_ids_with, load_remote, report_remote
from dataplane.contracts.buckets import BucketRecord, DocumentKind
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import KeyRing
from dataplane.metadata.journal.event_rows import EventRows
from dataplane.metadata.tasks.task_rows import TaskRows
from dataplane.objects.delegation import DelegateFactory
from dataplane.replication.backfill import ReplicationBackfill
from dataplane.replication.bucket_context import ReplicationDependencies
from dataplane.replication.job import NAME, Replicator
from dataplane.replication.remote_destinations import RemoteDestinations
from dataplane.replication.rows import ReplicationRows
from dataplane.replication.rules import ReplicationRule
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.registry import PeriodicJob, TaskDefinition
from dataplane.transport.remote_s3 import RemoteEndpoint
from s3gateway.delegation.inert_metadata import inert_metadata
from s3gateway.delegation.replica_receiver import ReplicaReceiver
from s3gateway.delegation.replica_sender import ReplicaSender
from s3gateway.services import GatewayServices
from s3gateway.settings import GatewaySettings

_REFRESH_SECONDS: Final = 1.0


class RegionBuckets:
    """Looks up the region's replicated buckets. Implements `ReplicatedBuckets`."""

    def __init__(self, region: str) -> None:
        self._region = region

    async def bucket_ids(self) -> Sequence[int]:
        return await in_thread(bucket_ids_with, DocumentKind.REPLICATION, self._region)

    async def of(self, bucket_ids: Collection[int]) -> Sequence[tuple[BucketRecord, str]]:
        found = await in_thread(bucket_records_with, DocumentKind.REPLICATION, bucket_ids)
        return [(bucket, text) for bucket, text in found if bucket.region == self._region]

    async def named(self, name: str) -> BucketRecord | None:
        return await in_thread(load_bucket, name)


def replica_sender(options: Options) -> ReplicaSender:
    """Return a sender that looks up the other regions only while it is used. Close it afterwards."""
    regions, lock, due_at = RegionEndpoints(options.region), asyncio.Lock(), 0.0

    async def refresh() -> None:
        nonlocal due_at
        async with lock:
            if regions.paused or time.monotonic() >= due_at:  # The end of a pause wakes its tasks only once.
                await regions.look()
                due_at = time.monotonic() + _REFRESH_SECONDS

    settings = GatewaySettings(
        options.region, region_endpoints=regions.urls, outdated_regions=regions.outdated, paused_regions=regions.paused
    )
    return ReplicaSender(settings, lambda: options.secret_keys, refresh)


def with_replica_receiver(
    services: GatewayServices, options: Options, engine: Engine, directory: DjangoDirectory
) -> GatewayServices:
    envelope, pool = Envelope(KeyRing(*options.secret_keys)), engine.metadata.pool
    return replace(services, replica_receiver=ReplicaReceiver(services, directory, pool, envelope))


async def _report(bucket: BucketRecord, rule: ReplicationRule, error: str) -> None:
    await in_thread(report_remote, bucket.tenant_id, rule.remote, rule.destination, error)


async def _find_endpoint(bucket: BucketRecord, rule: ReplicationRule) -> RemoteEndpoint | None:
    found = await in_thread(load_remote, bucket.tenant_id, rule.remote, get_deployment().key_ring, rule.destination_id)
    if found is None:
        return None
    url, region, access_key, secret_key = found
    return RemoteEndpoint(url, region, Credential(access_key, secret_key))


def replication_jobs(
    options: Options, engine: Engine, delegates: DelegateFactory, keeper: LeaseManager, stack: AsyncExitStack
) -> tuple[PeriodicJob, list[TaskDefinition]]:
    """Return the job that follows the journal, and the kinds of task that scan buckets and copy versions."""
    pool = engine.metadata.pool
    buckets, rows = RegionBuckets(options.region), ReplicationRows(pool)
    queue = TaskRows(pool, "")
    remotes = RemoteDestinations(_find_endpoint, _report, partial(inert_metadata, remote=True))
    stack.push_async_callback(remotes.close)
    regions = replica_sender(options)
    stack.push_async_callback(regions.aclose)
    replicator = Replicator(ReplicationDependencies(buckets, engine.objects, delegates, remotes, regions), rows, queue)
    existing = ReplicationBackfill(buckets, rows, queue)
    return replicator.periodic_job(keeper, EventRows(pool, NAME)), [replicator.task_kind(), existing.task_kind()]
