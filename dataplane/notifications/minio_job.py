"""Turns journal events into messages for the subscriptions that use MinIO's format.

The job has its own journal cursor and task kind. Older nodes know neither, so they cannot consume these events.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Any

from dataplane.metadata.tasks.kinds import JournalEvent, TaskKind
from dataplane.metadata.tasks.task_enqueue import NewTask
from dataplane.notifications.brokers.address import HTTP_KIND
from dataplane.notifications.job import RECORDS_PER_MESSAGE, NotificationJob, SubscribedBucket, match_events
from dataplane.notifications.minio_messages import minio_message


class MinioNotificationJob(NotificationJob):
    async def _tasks_by_webhook(
        self, events: Sequence[JournalEvent], subscribed: Sequence[SubscribedBucket]
    ) -> dict[int, list[NewTask]]:
        matches = list(match_events(events, subscribed, minio_format=True))
        buckets = {match.event: match.bucket for match in matches}
        attributes = await self._rows.attributes(list(buckets))
        messages = {event: minio_message(event, bucket, attributes.get(event.id)) for event, bucket in buckets.items()}
        groups: dict[tuple[int, str], list[dict[str, Any]]] = defaultdict(list)
        for match in matches:
            message = messages[match.event]
            # An HTTP receiver gets a task per key, so that one rejected message does not repeat those of other keys.
            key = message["Key"] if match.subscription.destination.kind == HTTP_KIND else ""
            groups[match.webhook_id, key].append(message)
        tasks: dict[int, list[NewTask]] = defaultdict(list)
        for (webhook_id, _), group in groups.items():
            tasks[webhook_id].extend(_publish_tasks(webhook_id, group))
        return tasks


def _publish_tasks(webhook_id: int, messages: Sequence[dict[str, Any]]) -> Iterator[NewTask]:
    for start in range(0, len(messages), RECORDS_PER_MESSAGE):
        batch = messages[start : start + RECORDS_PER_MESSAGE]
        key = f"{webhook_id}/{batch[0]['Records'][0]['s3']['object']['sequencer']}"
        yield NewTask(TaskKind.PUBLISH_EVENTS, {"webhook": webhook_id, "messages": batch}, key=key)
