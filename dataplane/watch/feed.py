"""Reads the journal on behalf of all watches of a process.

While any watch is open, the feed polls several times per second, reads the changes of the watched buckets once, and
dispatches them by bucket and prefix. It does not wait for a slow watch. That watch reads the journal itself until it
has caught up.
"""

from __future__ import annotations

import asyncio
import logging
from collections import Counter, defaultdict, deque
from collections.abc import AsyncGenerator, AsyncIterator, Collection, Sequence
from contextlib import aclosing
from typing import Final, Protocol, TypeVar

from dataplane.errors import DomainError
from dataplane.metadata.journal.change_order import (
    ChangePosition,
    ChangesDropped,
    SettledPositionTracker,
    TransactionSample,
)

logger = logging.getLogger("dataplane.watch.feed")

POLL_SECONDS: Final = 0.02
"""The polling interval while changes are arriving."""
IDLE_SECONDS: Final = 0.2
LONG_IDLE_SECONDS: Final = 0.5
"""The polling interval after `LONG_IDLE_AFTER_SECONDS` without changes. Polling is the main cost of idle watches."""
LONG_IDLE_AFTER_SECONDS: Final = 10.0
TIMER_RESOLUTION_SECONDS: Final = 0.5
"""The granularity of idle watches' timers. They fire together, so a process with many watches can sleep in between."""
RETRY_SECONDS: Final = 1.0
"""The delay before polling again after a database failure."""
MAX_QUEUED: Final = 1_000
"""The maximum number of changes queued for one watch. Beyond it, the watch reads from the journal itself."""
MAX_TOTAL_QUEUED: Final = 100_000
"""The maximum number of changes queued for all watches together, which take tens of megabytes."""
MAX_CATCH_UP_READERS: Final = 4
"""The maximum number of watches in a process that read the journal concurrently."""


class FeedEvent(Protocol):
    """An entry in an ordered change log, such as a change to a key of a bucket."""

    @property
    def id(self) -> int: ...
    @property
    def bucket_id(self) -> int: ...
    @property
    def key(self) -> str: ...


E = TypeVar("E", bound=FeedEvent)


class ChangeSource(Protocol[E]):
    async def look(self) -> tuple[TransactionSample, str]: ...

    def changes(
        self, after: ChangePosition, last: int, bucket_ids: Sequence[int]
    ) -> AsyncIterator[tuple[int, list[E]]]: ...


class EpochChanged(Exception):
    """The regional database was replaced after the watch's position was issued."""


class Watch[E: FeedEvent]:
    """One client's position and pending changes.

    Create it with `ChangeFeed.join` and release it with `ChangeFeed.leave`.
    """

    def __init__(self, feed: ChangeFeed[E], bucket_id: int, prefix: str, after: ChangePosition, epoch: str) -> None:
        self._feed = feed
        self.epoch = epoch
        self.bucket_id = bucket_id
        self.prefix = prefix
        self.position = after
        """The position up to which all changes have been delivered."""
        self.behind = True
        """Whether the watch must catch up from the journal before it can use the feed's changes."""
        self.waiting: deque[E] = deque()
        self.changed = asyncio.Event()
        self._quiet = False

    async def follow(self, quiet_seconds: float) -> AsyncGenerator[list[E]]:
        """Yield batches of changes in order, and an empty list after `quiet_seconds` without any.

        The generator ends when the feed closes. Raises `EpochChanged`, `ChangesDropped` or any error from reading the
        journal.
        """
        feed = self._feed
        while not feed.closed:
            self.changed.clear()
            if feed.epoch not in ("", self.epoch):
                raise EpochChanged
            if self.behind and feed.head is not None:
                async with aclosing(self._catch_up(feed.head)) as pages:
                    async for events in pages:
                        yield events
                continue
            if events := self._take():
                yield events
                continue
            if await self._is_quiet(quiet_seconds):
                yield self._take()

    async def _is_quiet(self, seconds: float) -> bool:
        """Wait up to `seconds` for a change and return whether the wait timed out.

        This uses a plain timer because `asyncio.timeout` costs several times as much.
        """
        loop = asyncio.get_running_loop()
        until = loop.time() + seconds
        if seconds > TIMER_RESOLUTION_SECONDS:
            until -= until % TIMER_RESOLUTION_SECONDS
        self._quiet = False
        timer = loop.call_at(until, self._on_timeout)
        try:
            await self.changed.wait()
        finally:
            timer.cancel()
        return self._quiet

    def _on_timeout(self) -> None:
        self._quiet = not self.changed.is_set()
        self.changed.set()

    def _take(self) -> list[E]:
        """Dequeue the pending changes, skipping those that another node has already delivered."""
        events = [event for event in self.waiting if event.id > self.position.number]
        self._feed.drop_waiting(self)
        if events:
            self.position = self.position._replace(number=events[-1].id)
        elif not self.behind:
            self._advance_to(self._feed.head)
        return events

    def _advance_to(self, head: ChangePosition | None) -> None:
        if head is not None and head.number >= self.position.number:
            self.position = head

    async def _catch_up(self, head: ChangePosition) -> AsyncGenerator[list[E]]:
        """Yield the changes up to `head` from the journal, while the feed queues the later ones."""
        self._feed.expect(self)
        pages = self._feed.journal.changes(self.position, head.number, [self.bucket_id])
        while True:
            async with self._feed.reading:  # Do not hold the slot while the client consumes a page.
                page = await anext(pages, None)
            if page is None:
                break
            last, found = page
            if events := [event for event in found if event.key.startswith(self.prefix)]:
                self.position = self.position._replace(number=events[-1].id)
                yield events
            self.position = self.position._replace(number=last)
        self._advance_to(head)


class _BucketWatches[E: FeedEvent]:
    """The watches of one bucket, by prefix."""

    def __init__(self) -> None:
        self._watches: defaultdict[str, set[Watch[E]]] = defaultdict(set)
        self._lengths: Counter[int] = Counter()

    def __bool__(self) -> bool:
        return bool(self._watches)

    def add(self, watch: Watch[E]) -> None:
        self._watches[watch.prefix].add(watch)
        self._lengths[len(watch.prefix)] += 1

    def remove(self, watch: Watch[E]) -> None:
        self._watches[watch.prefix].discard(watch)
        if not self._watches[watch.prefix]:
            del self._watches[watch.prefix]
        self._lengths[len(watch.prefix)] -= 1
        if not self._lengths[len(watch.prefix)]:
            del self._lengths[len(watch.prefix)]

    def of(self, key: str) -> list[Watch[E]]:
        """Return the watches whose prefix matches `key`, using one lookup per distinct prefix length."""
        return [
            watch for length in self._lengths if length <= len(key) for watch in self._watches.get(key[:length], ())
        ]


class ChangeFeed[E: FeedEvent]:
    """The journal reader that a process's watches share. It must be used from a single event loop."""

    def __init__(self, journal: ChangeSource[E]) -> None:
        self.journal = journal
        self.reading = asyncio.Semaphore(MAX_CATCH_UP_READERS)
        self.closed = False
        self.head: ChangePosition | None = None
        """The position up to which all changes have been dispatched, or None if it is not known yet."""
        self.epoch = ""
        """The epoch of the regional database, or "" if it is not known yet."""
        self._watches: set[Watch[E]] = set()
        self._by_bucket: defaultdict[int, _BucketWatches[E]] = defaultdict(_BucketWatches)
        self._expecting: set[Watch[E]] = set()
        """The watches that called `expect` after the current read began."""
        self._waiting = 0
        self._running: asyncio.Task[None] | None = None

    def __len__(self) -> int:
        return len(self._watches)

    def current_position(self, epoch: str) -> ChangePosition | None:
        """Return a position that precedes all future commits, or None if the feed has none for this epoch."""
        return self.head if self.epoch == epoch else None

    def join(self, bucket_id: int, prefix: str, after: ChangePosition, epoch: str) -> Watch[E]:
        """Register and return a watch for the changes that follow position `after` in `epoch`."""
        if self.epoch not in ("", epoch):  # The database was replaced since the last poll.
            self.epoch, self.head = "", None
        watch = Watch(self, bucket_id, prefix, after, epoch)
        self._watches.add(watch)
        self._by_bucket[bucket_id].add(watch)
        if self._running is None:
            self._running = asyncio.create_task(self._run(), name="watch-journal")
        return watch

    def leave(self, watch: Watch[E]) -> None:
        self.drop_waiting(watch)
        self._watches.discard(watch)
        self._expecting.discard(watch)
        bucket_watches = self._by_bucket[watch.bucket_id]
        bucket_watches.remove(watch)
        if not bucket_watches:
            del self._by_bucket[watch.bucket_id]
        if not self._watches:
            self._stop()

    def close(self) -> None:
        """End all watches and stop polling."""
        self.closed = True
        self._wake_all()
        self._stop()

    def expect(self, watch: Watch[E]) -> None:
        """Start queueing the changes after `head` for the watch."""
        watch.behind = False
        self._expecting.add(watch)

    def drop_waiting(self, watch: Watch[E]) -> None:
        self._waiting -= len(watch.waiting)
        watch.waiting.clear()

    def _stop(self) -> None:
        if self._running is not None:
            self._running.cancel()
            self._running = None
        self.head, self.epoch = None, ""

    async def _run(self) -> None:
        tracker, failed = SettledPositionTracker(), False
        loop = asyncio.get_running_loop()
        changed_at = loop.time()
        while True:
            try:
                sample, epoch = await self.journal.look()
                if epoch != self.epoch:
                    tracker = SettledPositionTracker()
                    self.epoch, self.head = epoch, None
                    self._wake_all()
                tracker.take(sample)
                if tracker.head is not None:
                    await self._read(tracker.head)
                failed = False
            except Exception as error:
                if not isinstance(error, DomainError):
                    logger.exception("Reading the journal for watches failed; it is tried again")
                elif not failed:
                    logger.warning("Watches wait for the regional database", extra={"reason": str(error)})
                failed = True
            if failed:
                delay = RETRY_SECONDS
            elif tracker.has_unsettled:
                delay, changed_at = POLL_SECONDS, loop.time()
            else:
                delay = IDLE_SECONDS if loop.time() - changed_at < LONG_IDLE_AFTER_SECONDS else LONG_IDLE_SECONDS
            await asyncio.sleep(delay)

    async def _read(self, until: ChangePosition) -> None:
        if self.head is None:
            self.head = until
            self._wake_all()
            return
        if self.head.number < until.number:
            bucket_ids = frozenset(self._by_bucket)
            self._expecting.clear()
            try:
                async for last, events in self.journal.changes(self.head, until.number, list(bucket_ids)):
                    if self.head is None:  # `join` has reset the feed.
                        return
                    self._dispatch(events)
                    self._mark_new_watches_behind(bucket_ids)
                    self.head = self.head._replace(number=last)
            except ChangesDropped:  # After a long outage, each watch must check for itself what it has missed.
                for watch in self._watches:
                    self._fall_behind(watch)
        if self.epoch:
            self.head = until

    def _mark_new_watches_behind(self, bucket_ids: Collection[int]) -> None:
        """Make watches catch up from the journal if the current read does not include their bucket."""
        for watch in self._expecting:
            if watch.bucket_id not in bucket_ids:
                self._fall_behind(watch)
        self._expecting.clear()

    def _wake_all(self) -> None:
        for watch in self._watches:
            watch.changed.set()

    def _dispatch(self, events: Sequence[E]) -> None:
        for event in events:
            if event.bucket_id not in self._by_bucket:  # Its last watch ended while the events were read.
                continue
            for watch in self._by_bucket[event.bucket_id].of(event.key):
                if watch.behind:
                    continue
                if len(watch.waiting) >= MAX_QUEUED or self._waiting >= MAX_TOTAL_QUEUED:
                    self._fall_behind(watch)
                    continue
                watch.waiting.append(event)
                self._waiting += 1
                watch.changed.set()

    def _fall_behind(self, watch: Watch[E]) -> None:
        self.drop_waiting(watch)
        watch.behind = True
        watch.changed.set()
