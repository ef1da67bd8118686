"""Corrects replication rules and notifications that were put while the clock was ahead.

Both ignore everything before their start time, so they would do nothing until the clock reaches it.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from typing import Final

from control.models import BucketDocument
from control.services.buckets import bucket_documents
from control.services.clock.future_times import TOLERANCE
from control.services.origin import AuditOrigin
from dataplane.contracts.buckets import DocumentKind
from dataplane.errors import NoSuchBucket
from dataplane.metadata.tasks.task_admin import RegionalTasks
from dataplane.notifications.document import read_subscriptions, write_subscriptions
from dataplane.replication.backfill import bucket_task
from dataplane.replication.rules import read_replication, write_replication

OVERLAP: Final = timedelta(minutes=5)
"""How far back a corrected rule starts, which covers the writes between the clock's correction and this one."""


def correct_start_times(region: str, now: datetime, origin: AuditOrigin) -> int:
    """Move start times that lie after `now` to the present, and return the number of changed documents."""
    count = 0
    documents = BucketDocument.objects.filter(kind__in=_CORRECTIONS, bucket__region__name=region)
    for document in documents.select_related("bucket").iterator():
        kind = DocumentKind(document.kind)
        correct = partial(_corrected, _CORRECTIONS[kind], now)
        if correct(document.text) != document.text:
            with suppress(NoSuchBucket):
                bucket = bucket_documents.change(document.bucket, kind, correct, origin=origin)
                if kind is DocumentKind.REPLICATION:
                    scan = bucket_task(bucket.pk)
                    RegionalTasks().add(scan.kind, scan.payload, scan.key or "")
                count += 1
    return count


def _corrected(correct: Callable[[str, datetime], str], now: datetime, text: str | None) -> str | None:
    return text and correct(text, now)


def _replication(text: str, now: datetime) -> str:
    config = read_replication(text)
    if config is None or all(rule.since <= now + TOLERANCE for rule in config.rules):
        return text
    rules = (rule if rule.since <= now + TOLERANCE else replace(rule, since=now - OVERLAP) for rule in config.rules)
    return write_replication(replace(config, rules=tuple(rules)))


def _notifications(text: str, now: datetime) -> str:
    subscriptions = read_subscriptions(text)
    if all(each.since <= now + TOLERANCE for each in subscriptions):
        return text
    return write_subscriptions(
        each if each.since <= now + TOLERANCE else replace(each, since=now - OVERLAP) for each in subscriptions
    )


_CORRECTIONS: Final[Mapping[DocumentKind, Callable[[str, datetime], str]]] = {
    DocumentKind.REPLICATION: _replication,
    DocumentKind.NOTIFICATION: _notifications,
}
