"""Sets up bucket notifications.

Configurations and webhooks are in the global database, and events in the regional one.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Mapping, Sequence
from contextlib import AsyncExitStack, suppress
from datetime import datetime

from anvil_durability.databases.in_thread import in_thread
from anvil_site.configuration.options import Options
from control.deployment import get_deployment
from control.directory.subscriptions import (
    notifying_bucket_ids,
    open_webhook,
    remote_ids,
    report_webhook,
    subscribed_buckets,
    webhook_ids,
)
from dataplane.contracts.buckets import BucketRecord
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.tasks.task_rows import TaskRows
from dataplane.notifications.delivery import WebhookEndpoint, WebhookSender
from dataplane.notifications.job import NotificationJob, SubscribedBucket, message_task
from dataplane.notifications.minio_job import MinioNotificationJob
from dataplane.notifications.rows import MINIO_NAME, NotificationRows
from dataplane.replication.backfill import bucket_task
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.registry import PeriodicJob, TaskDefinition

SETTLE_SECONDS = 10.0
"""The maximum time to wait for a steward to process the pending events."""
POLL_INTERVAL_SECONDS = 0.1


class RegionSubscriptions:
    """Reads the region's notification configurations. Implements `dataplane.notifications.job.SubscriptionSource`."""

    def __init__(self, region: str) -> None:
        self._region = region

    async def bucket_ids(self) -> Sequence[int]:
        return await in_thread(notifying_bucket_ids, self._region)

    async def of(self, bucket_ids: Collection[int]) -> Sequence[SubscribedBucket]:
        return await in_thread(subscribed_buckets, bucket_ids)


class MinioSubscriptions(RegionSubscriptions):
    """Reads only the configurations that have a subscription in MinIO's format."""

    async def bucket_ids(self) -> Sequence[int]:
        return await in_thread(lambda: notifying_bucket_ids(self._region, minio_format=True))


class WebhookLoader:
    """Loads webhooks with their secrets decrypted.

    Implements `dataplane.notifications.delivery.WebhookSource`.
    """

    async def webhook(self, webhook_id: int) -> WebhookEndpoint | None:
        return await in_thread(open_webhook, webhook_id, get_deployment().key_ring)

    async def report(self, webhook_id: int, error: str) -> None:
        await in_thread(report_webhook, webhook_id, error)


class WebhookRegistry:
    """Looks up webhooks and remotes, and queues tasks for them. Implements `dataplane.ports.WebhookRegistry`."""

    def __init__(self, pool: MetadataPool) -> None:
        self._database = pool
        self._tasks = TaskRows(pool, "")

    async def ids(self, bucket: BucketRecord) -> Mapping[str, int]:
        return (await in_thread(webhook_ids, [bucket.tenant_id])).get(bucket.tenant_id, {})

    async def remotes(self, bucket: BucketRecord) -> Mapping[str, int]:
        return await in_thread(remote_ids, bucket.tenant_id)

    async def replicate_existing(self, bucket: BucketRecord, *, verify: bool) -> None:
        await self._tasks.enqueue([bucket_task(bucket.id, verify=verify)])

    async def now(self) -> datetime:
        return await self._database.now()

    async def settle(self, *, minio_format: bool = False) -> None:
        journal = NotificationRows(self._database, MINIO_NAME) if minio_format else NotificationRows(self._database)
        with suppress(TimeoutError):
            async with asyncio.timeout(SETTLE_SECONDS):
                xid = await journal.next_transaction()
                while not await journal.has_passed(xid):  # noqa: ASYNC110  no bell rings for it
                    await asyncio.sleep(POLL_INTERVAL_SECONDS)

    async def send(self, webhook_ids: Collection[int], name: str, message: Mapping[str, object]) -> None:
        await self._tasks.enqueue([message_task(webhook_id, name, message) for webhook_id in webhook_ids])


def open_notification_jobs(
    options: Options, pool: MetadataPool, keeper: LeaseManager, stack: AsyncExitStack
) -> tuple[list[PeriodicJob], list[TaskDefinition]]:
    """Return the jobs that create the region's notification messages, and the task kinds that send them."""
    sender = WebhookSender(WebhookLoader())
    stack.push_async_callback(sender.close)
    jobs = (
        NotificationJob(NotificationRows(pool), RegionSubscriptions(options.region)),
        MinioNotificationJob(NotificationRows(pool, MINIO_NAME), MinioSubscriptions(options.region)),
    )
    return [job.periodic_job(keeper) for job in jobs], sender.task_kinds()
