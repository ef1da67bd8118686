"""A watch as Server-Sent Events: `change`, `bookmark`, `object` (the state at the beginning) and `error`.

The id of each is a token, which browsers send back by themselves as `Last-Event-ID`. Source of the form:
https://html.spec.whatwg.org/multipage/server-sent-events.html. Must not know: requests, who asks.
"""

from __future__ import annotations

import json
from collections.abc import AsyncGenerator
from datetime import UTC, datetime
from typing import Any, Final

from dataplane.errors import AccessDenied, DomainError
from dataplane.pages import ListedObject
from dataplane.ports import ObjectLister
from dataplane.watch.errors import WatchCursorExpired
from dataplane.watch.wanted import Wanted
from dataplane.watch.watches import OpenWatch

CONTENT_TYPE: Final = "text/event-stream"


async def server_sent_events(
    watch: OpenWatch, wanted: Wanted, objects: ObjectLister | None = None
) -> AsyncGenerator[bytes, None]:
    """With `objects` first what there is now; what changes meanwhile follows, and may be told twice.

    Then a token at once: without one, a client that is disconnected before anything happens would miss what comes next.
    Ends after an `error`, and when the node stops: the client goes on with its last token.
    """
    yield b": watching\n\n"
    try:
        beginning = watch.token
        if objects is not None:
            async for listed in watch.existing(objects):
                yield b"".join(map(_object, listed))
        yield _event("bookmark", {}, beginning)
        async for events in watch.news():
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
    described = {"key": listed.key, "size": listed.size, "eTag": listed.etag}
    return _event("object", described | {"lastModified": _time(listed.last_modified)})


def _event(kind: str, data: dict[str, Any], token: str = "") -> bytes:
    named = f"id: {token}\n" if token else ""
    return f"{named}event: {kind}\ndata: {json.dumps(data, separators=(',', ':'))}\n\n".encode()


def _time(moment: datetime) -> str:
    return moment.astimezone(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
