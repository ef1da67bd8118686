"""Selects the changes of a bucket that a client requested, and formats them as event records."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Any, Final, NamedTuple

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.pages import ListedObject
from dataplane.errors import InvalidArgument
from dataplane.metadata.tasks.kinds import JournalEvent
from dataplane.notifications.messages import EVENT_NAMES, bucket_event_record, event_record
from dataplane.notifications.subscriptions import event_matches, require_sent_event
from dataplane.ports import ObjectLister

EVERY_EVENT: Final = ("s3:*",)
BUCKET_CREATED: Final = "s3:BucketCreated:*"
BUCKET_REMOVED: Final = "s3:BucketRemoved:*"
"""MinIO's names for the events of buckets themselves. Only a watch on all buckets has them."""
_EVENT_PREFIX: Final = "s3:"


class WatchQuery(NamedTuple):
    """The fields of `WatchFilter` that come from the query string."""

    events: Sequence[str]
    prefix: str
    suffix: str


def require_events(names: Sequence[str], *more: str) -> None:
    """Raise `InvalidArgument` for a malformed event name, or if no name matches an object event or one of `more`.

    Unknown names are accepted together with known ones, because MinIO's clients subscribe by default to read events,
    which Anvil never sends.
    """
    for name in names:
        if not name.startswith(_EVENT_PREFIX):
            raise InvalidArgument("events", name, "Events have names like s3:ObjectCreated:* or s3:ObjectTagging:Put")
    require_sent_event(names, (*EVENT_NAMES.values(), *more))


@dataclass(frozen=True, slots=True)
class WatchFilter:
    """The changes of one bucket that a client asked for. Check `events` with `require_events` first."""

    bucket: BucketRecord
    events: Sequence[str] = EVERY_EVENT
    """The S3 event names, which may end in the wildcard `:*`."""
    prefix: str = ""
    suffix: str = ""
    shows_origin: bool = False
    """Whether the client may learn who made a change."""

    def includes(self, name: str) -> bool:
        """Return whether the client asked for events of this name."""
        return any(event_matches(each, name) for each in self.events)

    def name_of(self, event: JournalEvent) -> str:
        """Return S3's name of the event, or "" if it is not wanted."""
        name = EVENT_NAMES.get(event.kind, "")
        return name if event.key.endswith(self.suffix) and self.includes(name) else ""

    def record(self, event: JournalEvent) -> dict[str, Any]:
        """Return the event in notification format, with a URL-encoded key, but with `s3:` before its name."""
        shown = event if self.shows_origin else replace(event, details=None)
        return event_record(shown, self.bucket, "") | {"eventName": EVENT_NAMES[event.kind]}

    def minio_record(self, event: JournalEvent) -> dict[str, Any]:
        """Return the event for MinIO's listen request, whose clients do not decode the key."""
        record = self.record(event)
        record["s3"]["object"]["key"] = event.key
        return record

    def bucket_record(self, name: str) -> dict[str, Any]:
        """Return the record of `BUCKET_CREATED` or `BUCKET_REMOVED`."""
        return bucket_event_record(name, self.bucket, datetime.now(UTC))

    async def existing(self, objects: ObjectLister) -> AsyncIterator[list[ListedObject]]:
        """Yield the existing objects that match the prefix and suffix, in non-empty batches."""
        after: str | None = ""
        while after is not None:
            page = await objects.list_objects(self.bucket, prefix=self.prefix, after=after)
            if listed := [each for each in page.objects if each.key.endswith(self.suffix)]:
                yield listed
            after = page.next_after
