"""Formats a watch as Server-Sent Events.

The event types are `change`, `bookmark`, `object` (the initial state) and `error`. Event IDs are watch tokens, which
browsers send back automatically as `Last-Event-ID`. The format is specified at
https://html.spec.whatwg.org/multipage/server-sent-events.html.
"""

from __future__ import annotations

import json
from collections.abc import AsyncGenerator
from datetime import UTC, datetime
from typing import Any, Final

from dataplane.contracts.pages import ListedObject
from dataplane.errors import AccessDenied, DomainError
from dataplane.ports import ObjectLister
from dataplane.watch.errors import WatchCursorExpired
from dataplane.watch.filters import WatchFilter
from dataplane.watch.watches import OpenWatch

CONTENT_TYPE: Final = "text/event-stream"


async def server_sent_events(
    watch: OpenWatch, wanted: WatchFilter, objects: ObjectLister | None = None
) -> AsyncGenerator[bytes]:
    """Yield the event stream of a watch.

    If `objects` is given, the stream starts with the existing objects. Changes during that listing follow it and may be
    reported twice. A token is then sent immediately, because a client that disconnects before the first change could
    not otherwise resume without a gap. The stream ends after an `error` or when the node stops, and the client resumes
    with its last token.
    """
    yield b": watching\n\n"
    try:
        beginning = watch.token
        if objects is not None:
            async for listed in watch.existing(objects):
                yield b"".join(map(_object, listed))
        yield _event("bookmark", {}, beginning)
        async for events in watch.batches():
            if events:
                yield b"".join(
                    _event("change", {"key": event.key, **wanted.record(event)}, watch.token_after(event))
                    for event in events
                )
            else:
                yield _event("bookmark", {}, watch.token)
    except WatchCursorExpired as error:
        yield expired_event(error)
    except AccessDenied as error:
        yield _event("error", {"code": "AccessDenied", "message": str(error)})
    except DomainError as error:
        yield _event("error", {"code": "ServiceUnavailable", "message": str(error)})


def expired_event(error: WatchCursorExpired) -> bytes:
    return _event("error", {"code": "WatchCursorExpired", "message": str(error), "oldest": error.oldest})


def _object(listed: ListedObject) -> bytes:
    fields = {"key": listed.key, "size": listed.size, "eTag": listed.etag}
    return _event("object", fields | {"lastModified": _time(listed.last_modified)})


def _event(kind: str, data: dict[str, Any], token: str = "") -> bytes:
    id_line = f"id: {token}\n" if token else ""
    return f"{id_line}event: {kind}\ndata: {json.dumps(data, separators=(',', ':'))}\n\n".encode()


def _time(moment: datetime) -> str:
    return moment.astimezone(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
