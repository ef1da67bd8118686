"""Implements SpiceDB's `authzed.api.v1.WatchService`, which streams a tenant's relationship and schema changes."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import AsyncIterator, Collection, Iterator, Sequence
from contextlib import aclosing, asynccontextmanager
from dataclasses import dataclass
from typing import Any, Final

import grpc
from authzed.api.v1 import watch_service_pb2 as messages
from authzed.api.v1 import watch_service_pb2_grpc as service

from dataplane.access.actions import RELATION_READ, WILDCARD
from dataplane.contracts.principals import Principal
from dataplane.errors import InvalidArgument, OverLimit
from dataplane.metadata.journal.change_order import ChangePosition, ChangesDropped
from dataplane.native import authz_messages as values
from dataplane.native.authentication import CallAuthenticator
from dataplane.native.error_map import ERROR_NAME_KEY
from dataplane.native.interceptors.request_id import REQUEST_ID_KEY, request_id
from dataplane.native.relation_tokens import decode_zed_token, encode_zed_token, matches_epoch
from dataplane.relations.api_types import RelationshipFilter, RelationshipUpdate
from dataplane.relations.changes import ChangeLogPosition, ChangesExpired, RelationChange
from dataplane.relations.port import RelationshipStore
from dataplane.watch import feed
from dataplane.watch.errors import WatchEnded
from dataplane.watch.watches import REAUTHORIZE_SECONDS

CHECKPOINT_SECONDS: Final = 1.0
"""The interval between checkpoints on an idle watch, the same as in SpiceDB."""
MAX_FILTERS: Final = 100
MAX_WATCHES_PER_TENANT: Final = 500
"""The maximum number of watches per tenant in one worker. `MAX_WATCHES` limits the total of all tenants."""


@dataclass(frozen=True, slots=True)
class _Subscription:
    """The kinds of changes to which a client subscribed."""

    filters: Sequence[RelationshipFilter]
    """The filters, of which an update must match at least one. Without filters, everything matches."""
    relationships: bool
    schema: bool
    checkpoints: bool

    @property
    def types(self) -> Collection[str]:
        """The object types that the caller must be allowed to read."""
        return {each.object_type or WILDCARD for each in self.filters} or {WILDCARD}

    def updates_of(self, change: RelationChange) -> list[RelationshipUpdate]:
        if not self.relationships or not self.filters:
            return list(change.updates) if self.relationships else []
        return [each for each in change.updates if any(which.covers(each.relationship) for which in self.filters)]


class RelationWatchServicer(service.WatchServiceServicer):
    """Serves relationship watches. It writes to the context, since a generator would notice cancellation late."""

    def __init__(self, relations: RelationshipStore, callers: CallAuthenticator) -> None:
        self._relations = relations
        self._callers = callers
        self._feed: feed.ChangeFeed[RelationChange] = feed.ChangeFeed(relations)
        self._open: Counter[int] = Counter()

    async def Watch(self, request: messages.WatchRequest, context: Any) -> None:  # type: ignore[override]
        try:
            await self._watch(request, context)
        except ChangesExpired as error:
            trailers = ((REQUEST_ID_KEY, request_id.get()), (ERROR_NAME_KEY, type(error).__name__))
            await context.abort(grpc.StatusCode.OUT_OF_RANGE, str(error), trailers)

    async def _watch(self, request: messages.WatchRequest, context: Any) -> None:
        subscription = _parse_subscription(request)
        caller = await self._authorize_read(context, subscription)
        try:
            async with self._joined(request, caller) as watch:
                await self._stream_changes(watch, subscription, context)
        except ChangesDropped:
            raise ChangesExpired("they are kept for a day") from None
        except feed.EpochChanged:
            raise ChangesExpired("the database was restored or failed over since") from None
        raise WatchEnded

    async def _authorize_read(self, context: Any, subscription: _Subscription) -> Principal:
        """Authenticate and authorize the caller. This is repeated, because tokens expire and grants can be revoked."""
        return await self._callers.require_relations(context, [(RELATION_READ, each) for each in subscription.types])

    @asynccontextmanager
    async def _joined(
        self, request: messages.WatchRequest, caller: Principal
    ) -> AsyncIterator[feed.Watch[RelationChange]]:
        tenant_id = caller.tenant_id
        if self._open[tenant_id] >= MAX_WATCHES_PER_TENANT:
            raise OverLimit(
                f"{MAX_WATCHES_PER_TENANT} watches of the tenant {caller.tenant_name!r} are open, "
                "which is the limit: close one"
            )
        self._open[tenant_id] += 1
        try:
            beginning = await self._beginning(request, tenant_id)
            position = ChangePosition(beginning.number, 0, beginning.since)
            watch = self._feed.join(tenant_id, "", position, beginning.epoch)
            try:
                yield watch
            finally:
                self._feed.leave(watch)
        finally:
            self._open[tenant_id] -= 1

    async def _beginning(self, request: messages.WatchRequest, tenant_id: int) -> ChangeLogPosition:
        now = await self._relations.latest(tenant_id)
        if not request.HasField("optional_start_cursor"):
            return now
        named = decode_zed_token(request.optional_start_cursor)
        if not matches_epoch(named, now.epoch):
            raise feed.EpochChanged
        return ChangeLogPosition(now.epoch, named.number, named.since)

    async def _stream_changes(
        self, watch: feed.Watch[RelationChange], subscription: _Subscription, context: Any
    ) -> None:
        authorized_at = sent_at = time.monotonic()
        async with aclosing(watch.follow(CHECKPOINT_SECONDS)) as changes:
            async for batch in changes:
                now = time.monotonic()
                if now - authorized_at >= REAUTHORIZE_SECONDS:
                    await self._authorize_read(context, subscription)
                    authorized_at = now
                through = ChangeLogPosition(watch.epoch, watch.position.number, watch.position.since)
                for change in batch:
                    through = ChangeLogPosition(watch.epoch, change.id, change.created)
                    for message in _messages(change, subscription):
                        sent_at = now
                        message.changes_through.CopyFrom(encode_zed_token(through))
                        await context.write(message)
                if subscription.checkpoints and (not batch or now - sent_at >= CHECKPOINT_SECONDS):
                    sent_at = now
                    await context.write(
                        messages.WatchResponse(is_checkpoint=True, changes_through=encode_zed_token(through))
                    )


def _messages(change: RelationChange, wanted: _Subscription) -> Iterator[messages.WatchResponse]:
    if updates := wanted.updates_of(change):
        yield messages.WatchResponse(updates=map(values.update_message, updates))
    if change.of_schema and wanted.schema:
        yield messages.WatchResponse(schema_updated=True)


def _parse_subscription(request: messages.WatchRequest) -> _Subscription:
    types, filters = request.optional_object_types, request.optional_relationship_filters
    if types and filters:
        raise InvalidArgument("optional_object_types", ", ".join(types)[:200], "give types or filters, not both")
    if max(len(types), len(filters)) > MAX_FILTERS:
        raise InvalidArgument("filters", max(len(types), len(filters)), f"at most {MAX_FILTERS} are taken")
    kinds = set(request.optional_update_kinds) or {messages.WATCH_KIND_UNSPECIFIED}
    return _Subscription(
        [*(RelationshipFilter(object_type=each) for each in types), *map(values.filter_of, filters)],
        bool(kinds & {messages.WATCH_KIND_UNSPECIFIED, messages.WATCH_KIND_INCLUDE_RELATIONSHIP_UPDATES}),
        messages.WATCH_KIND_INCLUDE_SCHEMA_UPDATES in kinds,
        messages.WATCH_KIND_INCLUDE_CHECKPOINTS in kinds,
    )
