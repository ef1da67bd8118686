"""Turns new journal events into notification messages for the subscribed webhooks.

Messages are queued as tasks in the transaction that advances the journal cursor, so no event is missed or queued twice.
`delivery.py` delivers them.
"""

from __future__ import annotations

import logging
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple, Protocol

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.standby import FOLLOWED_DETAIL
from dataplane.metadata.journal.journal_reader import JournalRange
from dataplane.metadata.tasks.kinds import JournalEvent, TaskKind
from dataplane.metadata.tasks.task_enqueue import NewTask
from dataplane.notifications.document import read_subscriptions
from dataplane.notifications.messages import EVENT_NAMES, event_record
from dataplane.notifications.minio_messages import MINIO_EVENT_NAMES
from dataplane.notifications.rows import NotificationRows
from dataplane.notifications.subscriptions import Subscription
from dataplane.runtime.clock import SYSTEM_CLOCK, Clock
from dataplane.tasks.journal_tasks import JournalTaskProducer
from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.registry import PeriodicJob

logger = logging.getLogger("dataplane.notifications.job")

RECORDS_PER_MESSAGE = 100
UNSENT_LIMIT = 100_000
"""The number of queued or failed messages at which a webhook's queue is full: over a day's worth at one per second.

Further events wait in the journal (see `deferred.py`), so that an unreachable webhook cannot fill the database.
"""
FULL_RECHECK_SECONDS = 10.0
CATCH_UP_SECONDS = 1.0
"""The time that one run spends on webhooks that are behind, while new events wait."""


@dataclass(frozen=True, slots=True)
class SubscribedBucket:
    bucket: BucketRecord
    document: str
    webhooks: Mapping[str, int]
    """The IDs of the tenant's enabled webhooks, by name."""


class SubscriptionSource(Protocol):
    """An uncached source of the notification configurations of the region's buckets."""

    async def bucket_ids(self) -> Sequence[int]:
        """Return the IDs of all buckets that have a notification configuration."""
        ...

    async def of(self, bucket_ids: Collection[int]) -> Sequence[SubscribedBucket]: ...


class NotificationJob:
    def __init__(
        self, rows: NotificationRows, subscriptions: SubscriptionSource, *, clock: Clock = SYSTEM_CLOCK
    ) -> None:
        self._rows = rows
        self._clock = clock
        self._full_until: dict[int, float] = {}
        self._subscriptions = subscriptions
        self._reader = JournalTaskProducer(rows.name, rows, subscriptions.bucket_ids, self._tasks, clock=clock)

    def periodic_job(self, keeper: LeaseManager) -> PeriodicJob:
        return self._reader.periodic_job(keeper, self.run)

    async def run(self, lease: HeldLease) -> None:
        """Queue notifications for all events recorded before this call, except for webhooks that are behind."""
        await self._reader.run(lease)
        now = self._clock.monotonic()
        self._full_until = {webhook_id: until for webhook_id, until in self._full_until.items() if until > now}
        for webhook_id, backlog in (await self._rows.deferred.backlogs()).items():
            if webhook_id not in self._full_until:
                await self._catch_up(lease, webhook_id, backlog, deadline=now + CATCH_UP_SECONDS)

    async def _tasks(self, events: Sequence[JournalEvent]) -> list[NewTask]:
        by_webhook = await self._match(events)
        if not by_webhook:
            return []
        deferred = await self._rows.deferred.backlogs()
        tasks = []
        for webhook_id, unsent in (await self._rows.unsent([*by_webhook.keys() - deferred.keys()])).items():
            if unsent < UNSENT_LIMIT:
                tasks += by_webhook[webhook_id]
            else:
                await self._rows.deferred.add(webhook_id)
                logger.error("Webhook queue is full; events wait in the journal", extra={"webhook": webhook_id})
        return tasks

    async def _catch_up(self, lease: HeldLease, webhook_id: int, backlog: JournalRange, *, deadline: float) -> None:
        """Queue a webhook's deferred events while its queue has room. One page is read even after the deadline."""
        reader, bucket_ids = self._rows.deferred.reader(webhook_id), await self._subscriptions.bucket_ids()
        while not backlog.empty:
            page = await reader.first_page(backlog)
            tasks = (await self._match(await reader.events(page, bucket_ids))).get(webhook_id, [])
            if tasks and (await self._rows.unsent([webhook_id]))[webhook_id] >= UNSENT_LIMIT:
                self._full_until[webhook_id] = self._clock.monotonic() + FULL_RECHECK_SECONDS
                return
            await self._rows.deferred.record_gap(webhook_id, page.after.created)
            if not await reader.move(lease, page, tasks):
                return
            backlog = backlog._replace(after=page.last)
            if not backlog.empty and self._clock.monotonic() >= deadline:
                return
        await self._rows.deferred.remove(lease, webhook_id)

    async def _match(self, events: Sequence[JournalEvent]) -> dict[int, list[NewTask]]:
        subscribed = await self._subscriptions.of({event.bucket_id for event in events})
        return await self._tasks_by_webhook(events, subscribed)

    async def _tasks_by_webhook(
        self, events: Sequence[JournalEvent], subscribed: Sequence[SubscribedBucket]
    ) -> dict[int, list[NewTask]]:
        records: dict[int, list[dict[str, Any]]] = {}
        for event, bucket, subscription, webhook_id in match_events(events, subscribed, minio_format=False):
            records.setdefault(webhook_id, []).append(event_record(event, bucket, subscription.id))
        return {webhook_id: message_tasks(webhook_id, each) for webhook_id, each in records.items()}


class EventMatch(NamedTuple):
    event: JournalEvent
    bucket: BucketRecord
    subscription: Subscription
    webhook_id: int


def match_events(
    events: Iterable[JournalEvent], subscribed: Iterable[SubscribedBucket], *, minio_format: bool
) -> Iterator[EventMatch]:
    """Match events to the subscriptions of one format, in order and at most once for each webhook."""
    rules = {each.bucket.id: (each, read_subscriptions(each.document)) for each in subscribed}
    for event in events:
        name = EVENT_NAMES.get(event.kind)
        if name is None or event.bucket_id not in rules or FOLLOWED_DETAIL in (event.details or ()):
            continue
        names = {name, MINIO_EVENT_NAMES[event.kind]} if minio_format else {name}
        subscribed_bucket, subscriptions = rules[event.bucket_id]
        notified = set()
        for subscription in subscriptions:
            webhook_id = subscription.destination.among(subscribed_bucket.webhooks, subscribed_bucket.bucket)
            if subscription.minio_format != minio_format or webhook_id is None or webhook_id in notified:
                continue
            if any(subscription.wants(each, event.key, event.created) for each in names):
                notified.add(webhook_id)
                yield EventMatch(event, subscribed_bucket.bucket, subscription, webhook_id)


def message_tasks(webhook_id: int, records: Sequence[dict[str, Any]]) -> list[NewTask]:
    return [
        message_task(webhook_id, batch[0]["s3"]["object"]["sequencer"], {"Records": batch})
        for batch in (
            records[start : start + RECORDS_PER_MESSAGE] for start in range(0, len(records), RECORDS_PER_MESSAGE)
        )
    ]


def message_task(webhook_id: int, name: str, message: Mapping[str, Any]) -> NewTask:
    """Return the task that delivers a message. `name` must be unique among the webhook's messages."""
    payload = {"webhook": webhook_id, "message": message}
    return NewTask(TaskKind.NOTIFY_WEBHOOK, payload, key=f"{webhook_id}/{name}")
