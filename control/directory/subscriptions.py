"""Looks up the buckets that subscribe to object changes, and the webhooks and remotes that receive them.

The functions query the global database synchronously and without a cache. They are meant for background work and
infrequent requests.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable

from django.db.models import Q

from control.directory.lookups import bucket_records_with
from control.models import Bucket, BucketDocument, Remote, Webhook
from control.services.accounts import remotes, webhooks
from control.services.accounts.destination_pause import postpone_if_paused, postpone_if_undefined
from control.services.destinations import outcomes
from dataplane.contracts.buckets import DocumentKind
from dataplane.crypto.keys import KeyRing
from dataplane.metadata.tasks.subqueues import Subject
from dataplane.notifications import delivery
from dataplane.notifications.document import MINIO_EVENTS_FIELD
from dataplane.notifications.job import SubscribedBucket


def bucket_ids_with(kind: DocumentKind, region: str) -> list[int]:
    documents = BucketDocument.objects.filter(kind=kind, bucket__region__name=region)
    return list(documents.order_by().values_list("bucket_id", flat=True))


def notifying_bucket_ids(region: str, *, minio_format: bool = False) -> list[int]:
    """Return the buckets with notifications. One that has left the region may still have events in its journal."""
    may_have_events = Q(bucket__region__name=region) | Q(bucket__term__gt=0)
    documents = BucketDocument.objects.filter(may_have_events, kind=DocumentKind.NOTIFICATION)
    if minio_format:
        documents = documents.filter(text__contains=f'"{MINIO_EVENTS_FIELD}":')
    return list(documents.order_by().values_list("bucket_id", flat=True))


def subscribed_buckets(bucket_ids: Collection[int]) -> list[SubscribedBucket]:
    found = bucket_records_with(DocumentKind.NOTIFICATION, bucket_ids)
    by_tenant = webhook_ids({bucket.tenant_id for bucket, _ in found})
    return [SubscribedBucket(bucket, text, by_tenant[bucket.tenant_id]) for bucket, text in found]


def webhook_ids(tenant_ids: Iterable[int]) -> dict[int, dict[str, int]]:
    """Return the IDs of the enabled webhooks, by tenant ID and name."""
    found: dict[int, dict[str, int]] = defaultdict(dict)
    rows = Webhook.objects.filter(tenant_id__in=list(tenant_ids), enabled=True)
    # A registered broker sorts before a target from the environment that has the same ARN, and takes precedence.
    for row in rows.only("tenant", "name", "url").order_by("name"):
        found[row.tenant_id].setdefault(row.lookup_name, row.pk)
    return found


def tenant_ids_of(subjects: Collection[Subject]) -> dict[Subject, int]:
    """Return the tenant of each of the buckets and webhooks that still exists."""
    found: dict[Subject, int] = {}
    for name, rows in (("bucket", Bucket.objects), ("webhook", Webhook.objects)):
        wanted = rows.filter(pk__in=[each.id for each in subjects if each.type == name]).order_by()
        found |= {Subject(name, pk): tenant_id for pk, tenant_id in wanted.values_list("pk", "tenant_id")}
    return found


def remote_ids(tenant_id: int) -> dict[str, int]:
    return dict(Remote.objects.filter(tenant_id=tenant_id).values_list("name", "pk"))


def load_remote(
    tenant_id: int, name: str, key_ring: KeyRing, remote_id: int | None = None
) -> tuple[str, str, str, str] | None:
    """Return the URL, region, access key and secret key of a remote S3 endpoint, or None if it does not exist.

    Pass `remote_id` to exclude a remote that was recreated under the same name. Raises `TaskPostponed` if the remote is
    paused.
    """
    rows = Remote.objects.filter(tenant_id=tenant_id, name=name).select_related("tenant")
    row = (rows if remote_id is None else rows.filter(pk=remote_id)).first()
    if row is None:
        return None
    postpone_if_paused(row)
    return row.url, row.region, row.access_key, remotes.decrypt_secret(row, key_ring=key_ring)


def open_webhook(webhook_id: int, key_ring: KeyRing) -> delivery.WebhookEndpoint | None:
    """Return a webhook's URL and secret, or None if it is deleted or disabled.

    Raise `TaskPostponed` if it is paused, or was disabled only because its variables were removed.
    """
    row = Webhook.objects.filter(pk=webhook_id).select_related("tenant").first()
    if row is None or not (row.enabled or row.lacks_variables):
        return None
    postpone_if_undefined(row)
    postpone_if_paused(row)
    return webhooks.endpoint_of(row, key_ring=key_ring)


def report_webhook(webhook_id: int, error: str) -> None:
    outcomes.record_delivery(Webhook.objects.filter(pk=webhook_id), error)


def report_remote(tenant_id: int, name: str, bucket: str, error: str) -> None:
    outcomes.record_replication(Remote.objects.filter(tenant_id=tenant_id, name=name), bucket, error)
