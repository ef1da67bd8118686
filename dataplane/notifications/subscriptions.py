"""What a bucket's notification configuration asks for: which events of which keys go to which webhook. Pure.

Source: https://docs.aws.amazon.com/AmazonS3/latest/userguide/notification-how-to-event-types-and-destinations.html and
https://docs.aws.amazon.com/AmazonS3/latest/userguide/notification-how-to-filtering.html. Must not know: XML, webhooks.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import lru_cache
from itertools import combinations, product
from typing import Final
from urllib.parse import unquote_plus

from dataplane.contracts import BucketRecord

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
"""All that a configuration may name; some never happen here, as on AWS in a bucket that is not replicated."""


@dataclass(frozen=True, slots=True)
class Destination:
    """A webhook, by the ARN of a topic, queue or function: `arn:aws:sns:<region>:<tenant>:<name>`.

    Or as MinIO names it, whose ARNs leave the tenant out: `arn:minio:sqs:<region>:<name>:webhook`.
    """

    arn: str

    @property
    def service(self) -> str:
        return self.arn.split(":")[2]

    def among(self, webhooks: Mapping[str, int], bucket: BucketRecord) -> int | None:
        """The id of the webhook that is meant. `webhooks` are those of the bucket's tenant; others are not reached."""
        _, partition, _, _, tenant, *_, name = self.arn.split(":")
        if partition == "minio":
            tenant, name = bucket.tenant_name, tenant
        return webhooks.get(name) if tenant == bucket.tenant_name else None


@dataclass(frozen=True, slots=True)
class Subscription:
    """One configuration. A prefix or suffix of None was not given, which is as good as "" but shown differently."""

    id: str
    destination: Destination
    events: tuple[str, ...]
    since: datetime
    """By the journal's clock: what happened before is not notified."""
    prefix: str | None = None
    suffix: str | None = None

    def wants(self, event: str, key: str, moment: datetime) -> bool:
        """`event` as in `SUPPORTED_EVENTS`, never a wildcard."""
        return (
            moment >= self.since
            and any(covers(wanted, event) for wanted in self.events)
            and key.startswith(_readings(self.prefix))
            and key.endswith(_readings(self.suffix))
        )


def overlapping(subscriptions: Sequence[Subscription]) -> tuple[Subscription, Subscription] | None:
    """Two that some event of some key would both match, which S3 does not allow."""
    single = [event for event in SUPPORTED_EVENTS if not event.endswith(":*")]
    wanted = [{event for event in single if any(covers(each, event) for each in one.events)} for one in subscriptions]
    for (one, events), (other, others) in combinations(zip(subscriptions, wanted, strict=True), 2):
        if not events.isdisjoint(others) and _share_key(one, other):
            return one, other
    return None


def replacing(former: Iterable[Subscription], fresh: Iterable[Subscription]) -> tuple[Subscription, ...]:
    """`fresh`, where a destination that was notified before goes on where it was.

    Else an event that both configurations want would be lost if it was not looked at before they changed places.
    """
    since: dict[Destination, datetime] = {}
    for each in former:
        since[each.destination] = min(each.since, since.get(each.destination, each.since))
    return tuple(replace(each, since=since.get(each.destination, each.since)) for each in fresh)


def covers(wanted: str, event: str) -> bool:
    """`wanted` may be a wildcard, `event` not."""
    return wanted == event or (wanted.endswith(":*") and event.startswith(wanted[:-1]))


def _share_key(one: Subscription, other: Subscription) -> bool:
    """Two prefixes have a key in common where one begins with the other; suffixes alike."""
    prefixes = product(_readings(one.prefix), _readings(other.prefix))
    suffixes = product(_readings(one.suffix), _readings(other.suffix))
    return any(a.startswith(b) or b.startswith(a) for a, b in prefixes) and any(
        a.endswith(b) or b.endswith(a) for a, b in suffixes
    )


@lru_cache(maxsize=1024)
def _readings(value: str | None) -> tuple[str, ...]:
    """Return what a filter value can mean: AWS expects it URL-encoded, and other stores take it literally."""
    literal = value or ""
    try:
        return literal, unquote_plus(literal, errors="strict")
    except UnicodeDecodeError:
        return (literal,)
