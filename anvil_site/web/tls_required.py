"""Answers plain HTTP with an explanation on a node that requires TLS.

Requests are not redirected, because a client that followed silently would keep sending its data unencrypted first.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from starlette.responses import PlainTextResponse, Response
from starlette.types import ASGIApp, Receive, Scope, Send

from anvil_http.http2.grpc_wire import is_call, status_trailers
from anvil_http.http2.protocol import StreamHandler
from anvil_http.http2.streams import Http2Stream
from dataplane.contracts.connection import TLS_VERSION

_EXPLANATION: Final = "This server requires TLS, and the request used plain HTTP. Use https:// with the same port."
_S3_ERROR: Final = (
    '<?xml version="1.0" encoding="UTF-8"?>\n'
    f"<Error><Code>InvalidRequest</Code><Message>{_EXPLANATION}</Message></Error>"
)
_FAILED_PRECONDITION: Final = 9
_GRPC_HEALTH_PREFIX: Final = b"/grpc.health.v1.Health/"


def require_tls(application: ASGIApp, refusal: Callable[[Scope], Response]) -> ASGIApp:
    """Return an application that refuses requests on unencrypted connections, whatever their headers claim."""

    async def guarded(scope: Scope, receive: Receive, send: Send) -> None:
        chosen = application if TLS_VERSION in scope["state"] else refusal(scope)
        await chosen(scope, receive, send)

    return guarded


def api_refusal(scope: Scope) -> Response:
    """Return the explanation as a gRPC status or an S3 error, so that the client displays it."""
    if is_call(scope["method"], scope["query_string"], dict(scope["headers"]).get(b"content-type", b"")):
        response = Response(media_type="application/grpc")
        response.raw_headers += status_trailers(_FAILED_PRECONDITION, _EXPLANATION)
        return response
    return Response(_S3_ERROR, 400, media_type="application/xml")


def console_refusal(_scope: Scope) -> Response:
    return PlainTextResponse(f"{_EXPLANATION}\n", 400)


class TlsOnlyCalls:
    """A gRPC handler that leaves unencrypted calls, except health checks, to the application, which refuses them."""

    def __init__(self, handler: StreamHandler) -> None:
        self._handler = handler

    def wants(self, stream: Http2Stream) -> bool:
        is_allowed = bool(stream.tls_version) or stream.head.raw_path.startswith(_GRPC_HEALTH_PREFIX)
        return is_allowed and self._handler.wants(stream)

    async def handle(self, stream: Http2Stream) -> None:
        await self._handler.handle(stream)
