"""Matches events against a bucket's notification configuration, which routes them to webhooks by type and key.

Sources: https://docs.aws.amazon.com/AmazonS3/latest/userguide/notification-how-to-event-types-and-destinations.html and
https://docs.aws.amazon.com/AmazonS3/latest/userguide/notification-how-to-filtering.html
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import lru_cache
from itertools import combinations, product
from typing import Final
from urllib.parse import unquote_plus

from dataplane.contracts.buckets import BucketRecord
from dataplane.errors import InvalidArgument
from dataplane.notifications.brokers.address import (
    HTTP_KIND,
)

SUPPORTED_EVENTS: Final = frozenset(
    f"s3:{name}"
    for name in (
        "IntelligentTiering",
        "LifecycleExpiration:*",
        "LifecycleExpiration:Delete",
        "LifecycleExpiration:DeleteMarkerCreated",
        "LifecycleTransition",
        "ObjectAcl:Put",
        "ObjectCreated:*",
        "ObjectCreated:CompleteMultipartUpload",
        "ObjectCreated:Copy",
        "ObjectCreated:Post",
        "ObjectCreated:Put",
        "ObjectRemoved:*",
        "ObjectRemoved:Delete",
        "ObjectRemoved:DeleteMarkerCreated",
        "ObjectRestore:*",
        "ObjectRestore:Completed",
        "ObjectRestore:Delete",
        "ObjectRestore:Post",
        "ObjectTagging:*",
        "ObjectTagging:Delete",
        "ObjectTagging:Put",
        "ReducedRedundancyLostObject",
        "Replication:*",
        "Replication:OperationFailedReplication",
        "Replication:OperationMissedThreshold",
        "Replication:OperationNotTracked",
        "Replication:OperationReplicatedAfterThreshold",
    )
)
"""The event names that a configuration may use. Some are accepted for compatibility but never occur."""

MINIO_EVENTS: Final = SUPPORTED_EVENTS | {
    f"s3:{family}:{name}"
    for family, names in {
        "ObjectAccessed": ("*", "Get", "GetRetention", "GetLegalHold", "Head", "Attributes"),
        "ObjectCreated": ("PutTagging", "DeleteTagging", "PutRetention", "PutLegalHold"),
        "ObjectRemoved": ("NoOP",),
        "ObjectTransition": ("*", "Complete", "Failed"),
        "Replication": ("OperationCompletedReplication",),
        "Scanner": ("ManyVersions", "BigPrefix"),
    }.items()
    for name in names
}
"""The names allowed with a MinIO ARN. `mc event add` subscribes to reads by default, although none are sent."""


@dataclass(frozen=True, slots=True)
class NotificationDestination:
    """A webhook, identified by the ARN of a topic, queue or function, such as `arn:aws:sns:<region>:<tenant>:<name>`.

    MinIO's form, which omits the tenant, is also accepted: `arn:minio:sqs:<region>:<name>:<kind>`.
    """

    arn: str

    @property
    def service(self) -> str:
        return self.arn.split(":")[2]

    @property
    def is_minio(self) -> bool:
        return self.arn.startswith("arn:minio:")

    @property
    def kind(self) -> str:
        """`HTTP_KIND`, or the kind of broker."""
        return self.arn.rpartition(":")[2] if self.is_minio else HTTP_KIND

    def among(self, webhooks: Mapping[str, int], bucket: BucketRecord) -> int | None:
        """Return the id of the webhook that the ARN names, or None.

        `webhooks` maps the names of the bucket owner's webhooks to ids. Other tenants' webhooks cannot be reached.
        Brokers and targets from the environment are listed as `<name>:<kind>`, so only a MinIO ARN can name them.
        """
        _, partition, _, _, tenant, *_, name = self.arn.split(":")
        if partition == "minio":
            name = tenant
            return webhooks.get(name if self.kind == HTTP_KIND and name in webhooks else f"{name}:{self.kind}")
        return webhooks.get(name) if tenant == bucket.tenant_name else None


@dataclass(frozen=True, slots=True)
class Subscription:
    """One entry of a notification configuration.

    A prefix or suffix of None was not specified. It matches like "", but is displayed differently.
    """

    id: str
    destination: NotificationDestination
    events: tuple[str, ...]
    since: datetime
    """The start time of the subscription, on the journal's clock. Earlier events are not sent."""
    prefix: str | None = None
    suffix: str | None = None
    minio_format: bool = False
    """Whether messages have MinIO's format. It is false for a MinIO ARN that an older release stored."""

    def wants(self, event: str, key: str, moment: datetime) -> bool:
        """Return whether the subscription matches an event. `event` is in `SUPPORTED_EVENTS` and is not a wildcard."""
        return (
            moment >= self.since
            and any(event_matches(wanted, event) for wanted in self.events)
            and key.startswith(_interpretations(self.prefix))
            and key.endswith(_interpretations(self.suffix))
        )


def find_overlap(subscriptions: Sequence[Subscription]) -> tuple[Subscription, Subscription] | None:
    """Return two subscriptions that could match the same event and key, which S3 forbids, or None."""
    single = [event for event in SUPPORTED_EVENTS if not event.endswith(":*")]
    wanted = [
        {event for event in single if any(event_matches(each, event) for each in one.events)} for one in subscriptions
    ]
    for (one, events), (other, others) in combinations(zip(subscriptions, wanted, strict=True), 2):
        if not events.isdisjoint(others) and _share_key(one, other):
            return one, other
    return None


def carry_over_start_times(former: Iterable[Subscription], fresh: Iterable[Subscription]) -> tuple[Subscription, ...]:
    """Return the new subscriptions, `fresh`, keeping the start time of each destination that `former` already had.

    A subscription ignores events before its start time. Resetting that time would lose the events that match both
    configurations and were still unprocessed when the configuration changed.
    """
    since: dict[NotificationDestination, datetime] = {}
    for each in former:
        since[each.destination] = min(each.since, since.get(each.destination, each.since))
    return tuple(replace(each, since=since.get(each.destination, each.since)) for each in fresh)


def carry_over_formats(former: Iterable[Subscription], fresh: Iterable[Subscription]) -> tuple[Subscription, ...]:
    """Return `fresh`, keeping S3's format for each destination that already receives it.

    Clients rewrite the whole configuration to change one rule, and that must not break the receivers of the others.
    """
    s3_format = {each.destination for each in former if not each.minio_format}
    return tuple(replace(each, minio_format=False) if each.destination in s3_format else each for each in fresh)


def event_matches(wanted: str, event: str) -> bool:
    """Return whether the name or wildcard `wanted` matches the concrete event name `event`."""
    return wanted == event or (wanted.endswith(":*") and event.startswith(wanted[:-1]))


def require_sent_event(names: Sequence[str], sent: Collection[str]) -> None:
    """Raise `InvalidArgument` unless one of the names or wildcards matches one of the events `sent`."""
    if not any(event_matches(name, event) for name in names for event in sent):
        families = ", ".join(dict.fromkeys(re.sub(r"(?<=\w{3}):.*", ":*", event) for event in sent))
        reason = f"These events are never sent (reads are in the access log). Ask for one of {families}"
        raise InvalidArgument("events", ", ".join(names), reason)


def _share_key(one: Subscription, other: Subscription) -> bool:
    """Return whether some key could match the prefix and suffix filters of both subscriptions."""
    prefixes = product(_interpretations(one.prefix), _interpretations(other.prefix))
    suffixes = product(_interpretations(one.suffix), _interpretations(other.suffix))
    return any(a.startswith(b) or b.startswith(a) for a, b in prefixes) and any(
        a.endswith(b) or b.endswith(a) for a, b in suffixes
    )


@lru_cache(maxsize=1024)
def _interpretations(value: str | None) -> tuple[str, ...]:
    """Return the literal and URL-decoded forms of a prefix or suffix filter.

    AWS expects the value to be URL-encoded, but other object stores take it literally.
    """
    literal = value or ""
    try:
        return literal, unquote_plus(literal, errors="strict")
    except UnicodeDecodeError:
        return (literal,)
