"""Converts a bucket's notification configuration to and from the JSON that is stored as a bucket document."""

from __future__ import annotations

import json
from collections.abc import Iterable
from datetime import datetime

from dataplane.notifications.subscriptions import NotificationDestination, Subscription

MINIO_EVENTS_FIELD = "minio_events"
"""The field for the events of a subscription in MinIO's format. Older nodes find `events` empty and send nothing."""


def write_subscriptions(subscriptions: Iterable[Subscription]) -> str:
    return json.dumps(
        [
            {
                "id": each.id,
                "arn": each.destination.arn,
                "events": () if each.minio_format else each.events,
                **({MINIO_EVENTS_FIELD: each.events} if each.minio_format else {}),
                "since": each.since.isoformat(),
                "prefix": each.prefix,
                "suffix": each.suffix,
            }
            for each in subscriptions
        ],
        ensure_ascii=False,
    )


def read_subscriptions(text: str) -> tuple[Subscription, ...]:
    """Parse stored subscriptions. Fields added by a newer release are ignored, so that events are still delivered."""
    return tuple(
        Subscription(
            id=each["id"],
            destination=NotificationDestination(each["arn"]),
            events=tuple(each.get(MINIO_EVENTS_FIELD, each["events"])),
            since=datetime.fromisoformat(each["since"]),
            prefix=each["prefix"],
            suffix=each["suffix"],
            minio_format=MINIO_EVENTS_FIELD in each,
        )
        for each in json.loads(text)
    )
