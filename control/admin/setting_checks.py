"""Checks a tab of the bucket settings for what the S3 API accepts although it cannot work."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import Final

from control.bucket_settings.fields import SettingsTab
from control.bucket_settings.replication import remote_buckets
from control.bucket_settings.tabs import EVENTS, LIFECYCLE, POLICY, REPLICATION
from control.deployment import get_deployment
from control.directory.subscriptions import subscribed_buckets
from control.models import Bucket, Webhook
from control.services import destination_health
from control.services.accounts import remotes
from control.services.buckets import setting_mistakes
from control.services.buckets.table_lifecycle import lifecycle_warnings
from control.services.destinations import remote_rules
from dataplane.access.policy.parse import parse_policy
from dataplane.access.policy.version_gaps import version_gap_warnings
from dataplane.notifications.document import read_subscriptions

MAX_MISTAKES: Final = 10


def new_mistakes(bucket: Bucket, tab: SettingsTab, stored: str, document: str) -> list[str]:
    """Describe the mistakes that `document` adds. Stored ones pass, so that they block no other change."""
    if not document:
        return []
    if tab is REPLICATION:
        return list(_unusable_remotes(bucket, remote_buckets(document) - remote_buckets(stored or tab.empty)))
    known = set(setting_mistakes.find(bucket, tab.name, stored))
    return [each for each in setting_mistakes.find(bucket, tab.name, document) if each not in known][:MAX_MISTAKES]


def stored_warnings(bucket: Bucket, tab: SettingsTab, stored: str) -> Iterator[str]:
    """Yield what keeps the stored settings from working as they read."""
    yield from setting_mistakes.find(bucket, tab.name, stored)[:MAX_MISTAKES]
    if tab is LIFECYCLE:
        yield from lifecycle_warnings(bucket)
    elif tab is POLICY:
        parse = partial(parse_policy, bucket=bucket.name, accountless=True)
        yield from version_gap_warnings("bucket policy", stored, parse)
    elif tab is EVENTS:
        yield from filter(None, map(destination_health.problem_of, _webhooks_of(bucket)))
    elif tab is REPLICATION:
        named = bucket.tenant.remotes.filter(name__in={name for name, _ in remote_buckets(stored)})
        yield from filter(None, map(destination_health.problem_of, named))
        yield from remote_rules.orphan_problems(Bucket.objects.filter(pk=bucket.pk))


def fails_test_event(bucket: Bucket, request_id: str) -> bool:
    """Test the bucket's webhooks that are not known to work, because the gateway only queues its test event."""
    doubtful = _webhooks_of(bucket, s3_format_only=True)
    rows = [row for row in doubtful if not row.paused and row.is_failing is not False]
    return bool(rows) and any(destination_health.check_webhooks(rows, request_id=request_id))


def _webhooks_of(bucket: Bucket, *, s3_format_only: bool = False) -> list[Webhook]:
    ids = {
        each.destination.among(found.webhooks, found.bucket)
        for found in subscribed_buckets([bucket.pk])
        for each in read_subscriptions(found.document)
        if not (s3_format_only and each.minio_format)
    }
    return list(bucket.tenant.webhooks.filter(pk__in=list(filter(None, ids))))


def _unusable_remotes(bucket: Bucket, destinations: set[tuple[str, str]]) -> Iterator[str]:
    for remote in bucket.tenant.remotes.filter(name__in={name for name, _ in destinations}, paused=False):
        names = {name for of_remote, name in destinations if of_remote == remote.name}
        if reason := remotes.refusal_of(remote, names, key_ring=get_deployment().key_ring):
            yield f"Nothing can be replicated to the remote {remote.name}: {reason}."
