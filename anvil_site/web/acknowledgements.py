"""Withholds the acknowledgement of a write that has gone to a database which is no longer at its path.

The next start would not find such a write. The check follows the write, so that there is no gap between the two.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from starlette.responses import Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from anvil_http.grpc.calls import NOT_ACKNOWLEDGED

_READ_METHODS: Final = frozenset({"GET", "HEAD", "OPTIONS"})
_S3_ERROR: Final = (
    '<?xml version="1.0" encoding="UTF-8"?>\n'
    f"<Error><Code>ServiceUnavailable</Code><Message>{NOT_ACKNOWLEDGED}</Message></Error>"
)


def guard_acknowledgements(application: ASGIApp, may_acknowledge: Callable[[], bool]) -> ASGIApp:
    """Return an application that answers a write with 503 instead of a success unless `may_acknowledge()` holds."""

    async def guarded(scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http" or scope["method"] in _READ_METHODS:
            await application(scope, receive, send)
            return
        is_replaced = is_streamed = False

        async def send_checked(message: Message) -> None:
            nonlocal is_replaced, is_streamed
            if message["type"] == "http.response.start":
                if is_replaced := message["status"] < 400 and not may_acknowledge():
                    await Response(_S3_ERROR, 503, media_type="application/xml")(scope, receive, send)
            elif message.get("more_body"):
                is_streamed = True
            elif is_streamed and not is_replaced and not may_acknowledge():
                # A slow copy or completion has sent its status before its commit, so it can only be aborted.
                raise ConnectionAbortedError(NOT_ACKNOWLEDGED)
            if not is_replaced:
                await send(message)

        await application(scope, receive, send_checked)

    return guarded
