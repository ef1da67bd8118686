"""One watch on all buckets of a tenant, including those that are created while it is open.

Each round takes a settled journal position, then lists the buckets, then reads the journal up to that position. A
bucket that has a change before the position therefore is in the list, or was deleted.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Collection, Sequence
from contextlib import aclosing
from dataclasses import dataclass, replace
from typing import Final, NamedTuple, Protocol

from dataplane.contracts.buckets import BucketRecord
from dataplane.metadata.journal.change_order import ChangePosition, ChangesDropped
from dataplane.metadata.tasks.kinds import JournalEvent
from dataplane.runtime.clock import Clock
from dataplane.watch.feed import ChangeSource, EpochChanged, Watch
from dataplane.watch.filters import BUCKET_CREATED, BUCKET_REMOVED, WatchFilter, WatchQuery
from dataplane.watch.watches import VisibilityFilter

ROUND_SECONDS: Final = 1.0
BUCKET_CHECK_SECONDS: Final = 30.0
"""The interval between checks of the permission for each bucket. The credential is checked in every round."""


class WatchPermission(NamedTuple):
    """The permission to watch a bucket. `shown` selects the visible keys; None means that all are visible."""

    shown: VisibilityFilter | None = None
    shows_origin: bool = False


class TenantBuckets(Protocol):
    async def current(self) -> Sequence[BucketRecord]:
        """Return the tenant's buckets in this region, without using a cache."""
        ...

    async def permission(self, bucket: BucketRecord) -> WatchPermission | None:
        """Return None if the caller may not watch the bucket."""
        ...


@dataclass(slots=True)
class _Bucket:
    wanted: WatchFilter
    permission: WatchPermission | None
    checked_at: float


EventRecords = list[dict[str, object]]


class TenantWatch:
    def __init__(
        self, journal: ChangeSource[JournalEvent], source: TenantBuckets, query: WatchQuery, clock: Clock
    ) -> None:
        self._journal = journal
        self._source = source
        self._query = query
        self._clock = clock
        self._buckets: dict[int, _Bucket] = {}

    async def start(self) -> bool:
        """Find the buckets that exist now, and return whether the caller may watch any of them."""
        for bucket in await self._source.current():
            await self._add(bucket)
        return any(each.permission for each in self._buckets.values())

    async def records(self, head: Watch[JournalEvent]) -> AsyncGenerator[EventRecords]:
        """Yield event records, and an empty list after each round. `head` follows the journal's settled position.

        The generator ends when the node stops, and when changes are missing after a restore or a long outage.
        """
        position = head.position
        try:
            async with aclosing(head.follow(ROUND_SECONDS)) as rounds:
                async for _ in rounds:
                    until = head.position
                    async for records in self._round(position, until.number):
                        yield records
                    position = until
                    yield []
        except ChangesDropped, EpochChanged:
            return

    async def _round(self, position: ChangePosition, last: int) -> AsyncGenerator[EventRecords]:
        current = {bucket.id: bucket for bucket in await self._source.current()}
        # Removals come first, because a new bucket can have the same name.
        if removed := self._buckets.keys() - current.keys():
            sample, _ = await self._journal.look()  # A deleted bucket has no uncommitted changes.
            async for records in self._changes(removed, position, sample.number):
                yield records
            for bucket_id in removed:
                yield self._bucket_event(self._buckets.pop(bucket_id), BUCKET_REMOVED)
        for bucket_id, bucket in current.items():
            known = self._buckets.get(bucket_id)
            if known is None:
                yield self._bucket_event(await self._add(bucket), BUCKET_CREATED)
            elif self._clock.monotonic() - known.checked_at >= BUCKET_CHECK_SECONDS:
                await self._add(bucket)
        async for records in self._changes(current, position, last):
            yield records

    async def _add(self, bucket: BucketRecord) -> _Bucket:
        permission = await self._source.permission(bucket)
        self._buckets[bucket.id] = _Bucket(WatchFilter(bucket, *self._query), permission, self._clock.monotonic())
        return self._buckets[bucket.id]

    async def _changes(self, ids: Collection[int], position: ChangePosition, last: int) -> AsyncGenerator[EventRecords]:
        allowed = [bucket_id for bucket_id in ids if self._buckets[bucket_id].permission]
        if not allowed:
            return
        async for _, events in self._journal.changes(position, last, allowed):
            by_bucket: dict[int, list[JournalEvent]] = {}
            for event in events:
                by_bucket.setdefault(event.bucket_id, []).append(event)
            for bucket_id, changes in by_bucket.items():
                yield await self._visible(self._buckets[bucket_id], changes)

    async def _visible(self, bucket: _Bucket, events: list[JournalEvent]) -> EventRecords:
        watch_filter, permission = bucket.wanted, bucket.permission
        # A slow client can make one round last longer than a permission is valid.
        if self._clock.monotonic() - bucket.checked_at >= 2 * BUCKET_CHECK_SECONDS - ROUND_SECONDS:
            permission = (await self._add(watch_filter.bucket)).permission
        if permission is None:
            return []
        events = [
            event for event in events if event.key.startswith(watch_filter.prefix) and watch_filter.name_of(event)
        ]
        if events and permission.shown is not None:
            shown = await permission.shown({event.key for event in events})
            events = [event for event in events if event.key in shown]
        watch_filter = replace(watch_filter, shows_origin=permission.shows_origin)
        return [watch_filter.minio_record(event) for event in events]

    def _bucket_event(self, bucket: _Bucket, name: str) -> EventRecords:
        return [bucket.wanted.bucket_record(name)] if bucket.permission and bucket.wanted.includes(name) else []
