"""Stream the events of one bucket, or of all buckets of the caller's tenant.

minio-py and mc get a line of JSON for each event, and miss what happens while they are disconnected. A client that
accepts `text/event-stream` gets Server-Sent Events with tokens to resume from, for one bucket only.
"""

from __future__ import annotations

import json
import time
from collections.abc import AsyncGenerator, Iterable, Mapping, Sequence
from contextlib import aclosing, suppress
from dataclasses import replace
from typing import Final

from dataplane.access.actions import BUCKET_READ
from dataplane.contracts.buckets import BucketRecord
from dataplane.errors import AccessDenied, DomainError, InvalidArgument
from dataplane.watch.errors import TooManyWatches, WatchCursorExpired, WatchEnded, WatchTokenInvalid
from dataplane.watch.event_stream import CONTENT_TYPE, expired_event, server_sent_events
from dataplane.watch.filters import BUCKET_CREATED, BUCKET_REMOVED, WatchFilter, WatchQuery, require_events
from dataplane.watch.tenant_watch import TenantWatch, WatchPermission
from dataplane.watch.watches import HEARTBEAT_SECONDS, OpenWatch, WatchManager
from s3gateway.auth.authenticate import find_credential
from s3gateway.authorization.stages import ResourceAccess
from s3gateway.http.errors import S3Error, invalid_argument, not_implemented
from s3gateway.http.response import Response
from s3gateway.operations.call import Call
from s3gateway.operations.visible_objects import VisibleObjects
from s3gateway.regions.relay import RemoteResponse
from s3gateway.routing.table import OPERATIONS

MAX_BUCKETS: Final = 1_000
"""The largest number of buckets that a tenant may have for a watch on all of them."""
_KEEP_ALIVE: Final = b" "
"""The keep-alive message. Clients read lines and ignore leading spaces."""
LISTEN_OPERATION: Final = next(row for row in OPERATIONS if row.name == "ListenNotification")


async def listen_notification(call: Call) -> Response:
    """Stream the events of one bucket.

    The `events` parameters are S3 event names, which may end in `:*`. `prefix` and `suffix` filter the keys. With
    Server-Sent Events, `after` or `Last-Event-ID` is the token to resume from, and `initial=true` lists the existing
    objects first.
    """
    watch_filter, server_sent = WatchFilter(call.bucket, *_query(call), _may_see_origin(call)), _wants_server_sent(call)
    pieces = _stream_bucket(call, _watches(call), watch_filter, server_sent=server_sent)
    return await _respond(call, pieces, CONTENT_TYPE if server_sent else "application/json")


async def listen_all_buckets(call: Call) -> Response:
    """Stream the events of all buckets of the caller's tenant in this region that the caller may watch."""
    return await _respond(call, _stream_all_buckets(call, _watches(call)), "application/json")


def count_forwarded_watch(call: Call, bucket: BucketRecord, response: Response) -> None:
    """Count a watch that another region has accepted among the watches, and no longer as a request. Raises SlowDown."""
    watches, body = call.services.watches, response.body
    if watches is None or not isinstance(body, RemoteResponse):
        return
    try:
        body.exchange_slot(watches.reserve_slot(bucket))
    except TooManyWatches as error:
        body.close()
        raise S3Error("SlowDown", str(error)) from error
    call.flight.set_aside()


def _watches(call: Call) -> WatchManager:
    if call.services.watches is None:
        raise not_implemented("ListenNotification")
    return call.services.watches


def _query(call: Call) -> WatchQuery:
    query = call.request.query
    events = [value for name, value in query.pairs if name == "events"]
    return WatchQuery(events, query.get("prefix"), query.get("suffix"))


def _wants_server_sent(call: Call) -> bool:
    return CONTENT_TYPE in (call.request.header(b"accept") or "")


async def _respond(call: Call, pieces: AsyncGenerator[bytes], content_type: str) -> Response:
    headers = [(b"content-type", content_type.encode()), (b"cache-control", b"no-cache")]
    try:
        await anext(pieces)  # A refusal is raised before the first, empty piece.
    except TooManyWatches as error:
        raise S3Error("SlowDown", str(error)) from error
    except WatchEnded as error:
        raise S3Error("ServiceUnavailable", str(error)) from error
    except WatchTokenInvalid as error:
        raise invalid_argument("after", error.token, str(error)) from error
    except WatchCursorExpired as error:  # Browsers do not reconnect after a 410.
        return Response(410, headers, expired_event(error))
    call.flight.set_aside()
    return Response(200, headers, pieces)


async def _stream_bucket(
    call: Call, watches: WatchManager, watch_filter: WatchFilter, *, server_sent: bool
) -> AsyncGenerator[bytes]:
    async def still_allowed() -> bool:
        permission = await _permission(call, call.bucket)
        if permission is None or (watch_filter.shows_origin and not permission.shows_origin):
            return False
        # An unfiltered watch ends if the caller may now see only some of the keys.
        return permission.shown is None or call.authorization.visible is not None

    query = call.request.query
    token = (call.request.header(b"last-event-id") or query.get("after")) if server_sent else ""
    authorization = call.authorization
    shown = None if authorization.visible is None else authorization.listed
    opened = watches.open(watch_filter, token=token, still_allowed=still_allowed, shown=shown)
    async with opened as watch:
        yield b""
        if server_sent:
            objects = VisibleObjects(call) if query.get("initial") == "true" and not token else None
            pieces = server_sent_events(watch, watch_filter, objects)
        else:
            pieces = _lines(watch, watch_filter)
        async for piece in pieces:
            yield piece


async def _lines(watch: OpenWatch, watch_filter: WatchFilter) -> AsyncGenerator[bytes]:
    yield _KEEP_ALIVE  # The client gets the headers now, not with the first event.
    with suppress(DomainError):  # The client reconnects and gets the error then.
        async for events in watch.batches():
            yield _json_lines(map(watch_filter.minio_record, events)) or _KEEP_ALIVE


async def _stream_all_buckets(call: Call, watches: WatchManager) -> AsyncGenerator[bytes]:
    query, tenant_id = _query(call), call.tenant_id
    if tenant_id is None:
        raise S3Error("AccessDenied")
    require_events(query.events, BUCKET_CREATED, BUCKET_REMOVED)
    if _wants_server_sent(call):
        raise invalid_argument("Accept", CONTENT_TYPE, "Server-Sent Events are for one bucket: name it in the path.")
    async with watches.open_head(tenant_id, call.owner) as head:
        watch = TenantWatch(watches.journal, _CallerBuckets(call, tenant_id), query, watches.clock)
        if not await watch.start() and call.authorization.lists_usable:
            raise S3Error("AccessDenied")
        yield b""
        yield _KEEP_ALIVE
        sent_at = watches.clock.monotonic()
        with suppress(DomainError):  # The client reconnects and gets the error then.
            async with aclosing(watch.records(head)) as batches:
                async for records in batches:
                    if records or watches.clock.monotonic() - sent_at >= HEARTBEAT_SECONDS:
                        sent_at = watches.clock.monotonic()
                        yield _json_lines(records) or _KEEP_ALIVE


def _json_lines(records: Iterable[Mapping[str, object]]) -> bytes:
    return "".join(json.dumps({"Records": [record]}, separators=(",", ":")) + "\n" for record in records).encode()


class _CallerBuckets:
    """The buckets of the caller's tenant, for a `TenantWatch`."""

    def __init__(self, call: Call, tenant_id: int) -> None:
        self._call = call
        self._tenant_id = tenant_id
        self._known: set[int] = set()

    async def current(self) -> Sequence[BucketRecord]:
        """Return the tenant's buckets in this region, and those that have left it, which have not been removed.

        Raises `AccessDenied` if the request is no longer authorized, and `InvalidArgument` if there are too many
        buckets.
        """
        call = self._call
        if await _reauthorize(call, None) is None:
            raise AccessDenied("The permission to list buckets was withdrawn.")
        buckets = await call.directory.list_buckets(self._tenant_id, limit=MAX_BUCKETS + 1)
        if len(buckets) > MAX_BUCKETS:
            raise InvalidArgument("bucket", "", f"The tenant has more than {MAX_BUCKETS:,} buckets; name one to watch")
        found = [bucket for bucket in buckets if bucket.region == call.settings.region or bucket.id in self._known]
        self._known = {bucket.id for bucket in found}
        return found

    async def permission(self, bucket: BucketRecord) -> WatchPermission | None:
        return await _permission(self._call, bucket)


async def _permission(call: Call, bucket: BucketRecord) -> WatchPermission | None:
    new_call = await _reauthorize(call, bucket)
    if new_call is None:
        return None
    shown = None if new_call.authorization.visible is None else new_call.authorization.listed
    return WatchPermission(shown, _may_see_origin(new_call))


def _may_see_origin(call: Call) -> bool:
    """Return whether the caller may learn the access keys of writers. Permission to list a bucket is not enough."""
    access = ResourceAccess(BUCKET_READ, ("s3:GetBucketNotification",), call.bucket)
    return call.tenant_id == call.bucket.tenant_id and call.authorization.may(access)


async def _reauthorize(call: Call, bucket: BucketRecord | None) -> Call | None:
    """Authorize the request under the present rules, as a watch on `bucket` if given. Return None if it is refused."""
    context = replace(call.context, bucket=None)
    new_call = Call(context, call.services, call.stream, call.flight)
    try:
        if context.principal is not None:
            access_key, token = context.principal.access_key, call.request.security_token
            signer = context.principal.credential_id, context.principal.secret_version
            context.principal = (await find_credential(call.directory, access_key, token, time.time())).principal
            # The signature is not verified again, so the key must not have been reset or replaced.
            if not token and (context.principal.credential_id, context.principal.secret_version) != signer:
                return None
        if bucket is not None:
            context.operation, context.bucket_name = LISTEN_OPERATION, bucket.name
            context.bucket = await new_call.find_bucket(bucket.name)
            if context.bucket.id != bucket.id:
                return None
        await new_call.authorization.before_lookup()
    except S3Error:
        return None
    return new_call
