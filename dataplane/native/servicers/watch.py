"""Implements `anvil.v1.WatchService`, which streams the changes in a bucket as they happen."""

from __future__ import annotations

from typing import Any, Final

import grpc

from dataplane.contracts.pages import ListedObject
from dataplane.errors import NoSuchBucket
from dataplane.metadata.tasks.kinds import JournalEvent
from dataplane.native.authentication import CallAuthenticator
from dataplane.native.authorizer import AccessRequest as WantedCall
from dataplane.native.authorizer import Authorizer, WatchScope
from dataplane.native.error_map import ERROR_NAME_KEY
from dataplane.native.interceptors.request_id import REQUEST_ID_KEY, request_id
from dataplane.native.v1 import watch_pb2 as messages
from dataplane.native.v1 import watch_pb2_grpc as service
from dataplane.notifications.messages import EVENT_NAMES, REMOVAL_PREFIXES, sequencer
from dataplane.watch.errors import WatchCursorExpired, WatchEnded
from dataplane.watch.filters import EVERY_EVENT, WatchFilter
from dataplane.watch.watches import WatchManager

OLDEST_TOKEN_KEY: Final = "anvil-oldest-token"  # noqa: S105
"""The trailing metadata key that carries the oldest valid token if the requested one has expired."""
CHANGES_PER_MESSAGE: Final = 1_000
"""The maximum number of changes per message. Clients reject messages over 4 MB, and a change is up to 1.2 kB."""


class WatchServicer(service.WatchServiceServicer):
    """Serves bucket watches. It writes to the context, because a generator would notice cancellation late."""

    def __init__(self, callers: CallAuthenticator, authorizer: Authorizer, watches: WatchManager) -> None:
        self._watches = watches
        self._callers = callers
        self._authorizer = authorizer

    async def Watch(self, request: messages.WatchRequest, context: Any) -> None:
        try:
            await self._watch(request, context)
        except WatchCursorExpired as error:
            trailers = (
                (REQUEST_ID_KEY, request_id.get()),
                (ERROR_NAME_KEY, type(error).__name__),
                (OLDEST_TOKEN_KEY, error.oldest),
            )
            await context.abort(grpc.StatusCode.OUT_OF_RANGE, str(error), trailers)

    async def _watch(self, request: messages.WatchRequest, context: Any) -> None:
        bucket, objects, shown = await self._authorize(request, context, logged_as="REST.GET.BUCKET")

        async def still_allowed() -> bool:
            now = await self._authorize(request, context)
            if now.bucket.id != bucket.id:
                raise NoSuchBucket(bucket.name)
            return shown is not None or now.shown is None

        watch_filter = WatchFilter(bucket, tuple(request.events) or EVERY_EVENT, request.prefix, request.suffix)
        async with self._watches.open(
            watch_filter, token=request.after, still_allowed=still_allowed, shown=shown
        ) as watch:
            beginning = watch.token
            if request.initial and not request.after:
                async for listed in watch.existing(objects):
                    await context.write(messages.WatchResponse(existing=map(_existing, listed)))
            await context.write(messages.WatchResponse(token=beginning))
            async for events in watch.batches():
                for start in range(0, len(events), CHANGES_PER_MESSAGE):
                    batch = events[start : start + CHANGES_PER_MESSAGE]
                    token = watch.token_after(batch[-1])
                    await context.write(messages.WatchResponse(token=token, changes=map(_change, batch)))
                if not events:
                    await context.write(messages.WatchResponse(token=watch.token))
        raise WatchEnded

    async def _authorize(self, request: messages.WatchRequest, context: Any, *, logged_as: str = "") -> WatchScope:
        """Authenticate and authorize the caller. This is repeated, because tokens expire and grants can be revoked."""
        caller = await self._callers.caller(context)
        query = {"prefix": request.prefix}
        return await self._authorizer.watch(
            WantedCall(caller, "ListenNotification", request.bucket, query=query, logged_as=logged_as)
        )


def _change(event: JournalEvent) -> messages.Change:
    name = EVENT_NAMES[event.kind]
    change = messages.Change(
        event=name, key=event.key, version_id=event.version_id, time=event.created, sequencer=sequencer(event)
    )
    if not name.startswith(REMOVAL_PREFIXES):
        change.size, change.etag = event.size, event.etag
    return change


def _existing(listed: ListedObject) -> messages.ExistingObject:
    return messages.ExistingObject(
        key=listed.key, size=listed.size, etag=listed.etag, last_modified=listed.last_modified
    )
