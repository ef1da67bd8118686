"""Opens watches for the S3, REST and gRPC APIs, and handles their tokens, limits and permission rechecks."""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Collection, Iterator
from contextlib import AbstractContextManager, aclosing, asynccontextmanager, contextmanager
from datetime import datetime
from typing import Final, Protocol

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.pages import ListedObject
from dataplane.errors import AccessDenied
from dataplane.metadata.journal.change_order import ChangePosition, ChangesDropped
from dataplane.metadata.tasks.kinds import JournalEvent
from dataplane.ports import ObjectLister
from dataplane.runtime.clock import SYSTEM_CLOCK, Clock
from dataplane.telemetry import metrics
from dataplane.watch.errors import TooManyWatches, WatchCursorExpired, WatchEnded
from dataplane.watch.feed import ChangeFeed, ChangeSource, EpochChanged, Watch
from dataplane.watch.filters import WatchFilter, require_events
from dataplane.watch.token import WatchTokenSigner

HEARTBEAT_SECONDS: Final = 20.0
"""The time without changes after which a watch reports its position."""
REAUTHORIZE_SECONDS: Final = 5.0
"""The interval between permission checks.

An idle watch may take `HEARTBEAT_SECONDS` longer to notice a revocation, which is still within a minute.
"""
TENANT_SHARE: Final = 2
"""One tenant may use 1/`TENANT_SHARE` of a process's watch limit."""
MAX_TENANT_WATCHES: Final = 16
"""The maximum number of all-bucket watches per tenant and process. Each lists the buckets once a second."""
_NO_BUCKET: Final = 0

PermissionCheck = Callable[[], Awaitable[bool]]
VisibilityFilter = Callable[[Collection[str]], Awaitable[Collection[str]]]
"""A function that returns those of the given keys that the caller may see."""


class RetainedJournal(ChangeSource[JournalEvent], Protocol):
    async def kept_since(self) -> datetime:
        """Return the time after which all changes are retained and are not about to be dropped."""
        ...


class OpenWatch:
    """An open watch. `news()` yields its changes, and `token` is the position after the last one delivered."""

    def __init__(
        self,
        watches: WatchManager,
        watch: Watch[JournalEvent],
        wanted: WatchFilter,
        still_allowed: PermissionCheck,
        shown: VisibilityFilter | None,
    ) -> None:
        self._watches = watches
        self._watch = watch
        self._filter = wanted
        self._still_allowed = still_allowed
        self._visible_keys = shown
        self._checked_at = watches.clock.monotonic()

    @property
    def token(self) -> str:
        return self._watches.write_token(self._filter.bucket, self._watch.epoch, self._watch.position)

    def token_after(self, event: JournalEvent) -> str:
        """Return the token that resumes after `event`, which must be in the most recent batch."""
        position = self._watch.position._replace(number=event.id)
        return self._watches.write_token(self._filter.bucket, self._watch.epoch, position)

    async def existing(self, objects: ObjectLister) -> AsyncGenerator[list[ListedObject]]:
        """Yield the existing objects in pages. Raises `AccessDenied` as `batches` does: a slow reader can take long."""
        async for listed in self._filter.existing(objects):
            await self._check_permission()
            yield listed

    async def _check_permission(self) -> None:
        now = self._watches.clock.monotonic()
        if now - self._checked_at >= REAUTHORIZE_SECONDS:
            if not await self._still_allowed():
                raise AccessDenied("The permission to list this prefix was withdrawn.")
            self._checked_at = now

    async def batches(self, quiet_seconds: float = HEARTBEAT_SECONDS) -> AsyncGenerator[list[JournalEvent]]:
        """Yield batches of matching changes in order.

        After `quiet_seconds` without a match, an empty list signals that `token` has advanced. The generator ends when
        the node stops. Raises `WatchCursorExpired`, `MetadataUnavailable`, or `AccessDenied` once the caller may no
        longer list the prefix.
        """
        clock, watch_filter = self._watches.clock, self._filter
        sent_at = clock.monotonic()
        try:
            async with aclosing(self._watch.follow(quiet_seconds)) as changes:
                async for events in changes:
                    now = clock.monotonic()
                    await self._check_permission()
                    matching = [event for event in events if watch_filter.name_of(event)]
                    if matching and self._visible_keys is not None:
                        shown = await self._visible_keys({event.key for event in matching})
                        matching = [event for event in matching if event.key in shown]
                    if matching or not events or now - sent_at >= quiet_seconds:
                        sent_at = now
                        yield matching
        except (ChangesDropped, EpochChanged) as error:
            raise await self._watches.expired(self._filter.bucket, error) from None


class WatchManager:
    """Manages the watches of one process.

    `secret` must be the same on all nodes of the region. `limit` is the maximum number of open watches.
    """

    def __init__(self, journal: RetainedJournal, secret: str, *, limit: int, clock: Clock = SYSTEM_CLOCK) -> None:
        self.journal = journal
        self._signer = WatchTokenSigner(secret)
        self._feed = ChangeFeed(journal)
        self._limit = limit
        self._by_tenant: Counter[int] = Counter()
        self._heads: Counter[int] = Counter()
        self.clock = clock

    @property
    def count(self) -> int:
        """The number of open watches."""
        return self._by_tenant.total()

    @asynccontextmanager
    async def open(
        self,
        wanted: WatchFilter,
        *,
        token: str = "",
        still_allowed: PermissionCheck,
        shown: VisibilityFilter | None = None,
    ) -> AsyncIterator[OpenWatch]:
        """Open a watch on the changes after `token`, or from now on if there is no token.

        The caller must already be authorized to list the prefix. `still_allowed` rechecks this every
        `REAUTHORIZE_SECONDS`. If the caller may list only some keys, `shown` filters the keys of all changes.

        Raises `InvalidArgument`, `TooManyWatches`, `WatchTokenInvalid`, `WatchCursorExpired`, `WatchEnded` or
        `MetadataUnavailable`.
        """
        require_events(wanted.events)
        if self._feed.closed:
            raise WatchEnded
        bucket = wanted.bucket
        with self.reserve_slot(bucket):
            position, epoch = await self._now()
            if token:
                decoded = self._signer.read(token, epoch, tenant_id=bucket.tenant_id, bucket_id=bucket.id)
                if decoded is None:
                    raise await self.expired(bucket, EpochChanged())
                position = decoded
            watch = self._feed.join(bucket.id, wanted.prefix, position, epoch)
            try:
                yield OpenWatch(self, watch, wanted, still_allowed, shown)
            finally:
                self._feed.leave(watch)

    @asynccontextmanager
    async def open_head(self, tenant_id: int, tenant_name: str) -> AsyncIterator[Watch[JournalEvent]]:
        """Open a watch without a bucket, for a `TenantWatch`. Its position follows the journal.

        Raises `TooManyWatches`, `WatchEnded` and `MetadataUnavailable`.
        """
        if self._feed.closed:
            raise WatchEnded
        if self._heads[tenant_id] >= MAX_TENANT_WATCHES:
            raise TooManyWatches(MAX_TENANT_WATCHES, f"On all buckets, the tenant {tenant_name!r}")
        self._heads[tenant_id] += 1
        try:
            with self._slot(tenant_id, tenant_name):
                watch = self._feed.join(_NO_BUCKET, "", *await self._now())
                try:
                    yield watch
                finally:
                    self._feed.leave(watch)
        finally:
            self._heads[tenant_id] -= 1

    async def _now(self) -> tuple[ChangePosition, str]:
        sample, epoch = await self.journal.look()
        return self._feed.current_position(epoch) or ChangePosition(0, sample.horizon_xid, sample.now), epoch

    def close(self) -> None:
        """End all watches. Clients resume on another node with their last token."""
        self._feed.close()

    def write_token(self, bucket: BucketRecord, epoch: str, position: ChangePosition) -> str:
        return self._signer.write(epoch, position, tenant_id=bucket.tenant_id, bucket_id=bucket.id)

    async def expired(self, bucket: BucketRecord, cause: ChangesDropped | EpochChanged) -> WatchCursorExpired:
        """Build the error for an expired token, including a token for the oldest retained position."""
        _, epoch = await self.journal.look()
        oldest = self.write_token(bucket, epoch, ChangePosition(0, 0, await self.journal.kept_since()))
        if isinstance(cause, EpochChanged):
            return WatchCursorExpired(oldest, "the database was restored or failed over since")
        return WatchCursorExpired(oldest, "they are older than JOURNAL_RETENTION_SECONDS or JOURNAL_MAX_BYTES keeps")

    def reserve_slot(self, bucket: BucketRecord) -> AbstractContextManager[None]:
        """Count one more watch for the bucket's tenant. Raises `TooManyWatches`."""
        return self._slot(bucket.tenant_id, bucket.tenant_name)

    @contextmanager
    def _slot(self, tenant_id: int, tenant_name: str) -> Iterator[None]:
        if self.count >= self._limit:
            raise TooManyWatches(self._limit, "This worker")
        if self._by_tenant[tenant_id] >= max(1, self._limit // TENANT_SHARE):
            raise TooManyWatches(self._limit // TENANT_SHARE, f"The tenant {tenant_name!r}")
        self._by_tenant[tenant_id] += 1
        metrics.WATCHES.set(self.count)
        try:
            yield
        finally:
            self._by_tenant[tenant_id] -= 1
            metrics.WATCHES.set(self.count)
