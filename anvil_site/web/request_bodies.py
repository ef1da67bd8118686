"""Limits the request bodies of the console and the REST API.

Django stores a body of any size in a temporary file before it identifies the caller.
"""

from __future__ import annotations

from http import HTTPStatus
from typing import Final

from starlette.responses import JSONResponse
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from control.api.problems import CONTENT_TYPE, problem_document

SMALL_BODY_BYTES: Final = 64 << 10
SHARED_BYTES: Final = 32 << 20
"""The memory for the parts beyond `SMALL_BODY_BYTES` of all bodies that are still arriving."""


class _Refusal(Exception):
    def __init__(self, status: HTTPStatus, name: str, detail: str) -> None:
        super().__init__(detail)
        self.status, self.name = status, name


class BoundedBodies:
    """ASGI middleware that receives a body of up to `max_bytes` before it calls the application."""

    def __init__(self, application: ASGIApp, max_bytes: int) -> None:
        self._application, self._max_bytes = application, max_bytes
        self._shared_bytes = 0

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        headers = dict(scope["headers"])
        try:
            self._check_size(int(headers.get(b"content-length", 0)))
            pending = [await self._receive_body(receive)]
        except _Refusal as refusal:
            request_id = headers.get(b"x-request-id", b"").decode("latin-1")
            document = problem_document(request_id, refusal.status, refusal.name, str(refusal))
            await JSONResponse(document, refusal.status, media_type=CONTENT_TYPE)(scope, receive, send)
            return

        async def replay() -> Message:
            return pending.pop() if pending else await receive()

        await self._application(scope, replay, send)

    async def _receive_body(self, receive: Receive) -> Message:
        """Return the whole body as one message, or the message that reports a disconnection."""
        body, charged = bytearray(), 0
        try:
            while (message := await receive())["type"] == "http.request":
                body += message.get("body", b"")
                self._check_size(len(body))
                if not message.get("more_body"):
                    return {"type": "http.request", "body": bytes(body)}
                growth = max(0, len(body) - SMALL_BODY_BYTES) - charged
                if self._shared_bytes + growth > SHARED_BYTES:
                    detail = "Too many large requests are arriving at once. Try again."
                    raise _Refusal(HTTPStatus.SERVICE_UNAVAILABLE, "Overloaded", detail)
                charged += growth
                self._shared_bytes += growth
            return message
        finally:
            self._shared_bytes -= charged

    def _check_size(self, size: int) -> None:
        if size > self._max_bytes:
            detail = f"The request body may have {self._max_bytes:,} bytes at most."
            raise _Refusal(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, "RequestTooLarge", detail)
