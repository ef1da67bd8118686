"""Keeps a shared cache in front of the node from serving a response to a client that may not have it.

nginx and some CDNs store responses to signed requests, against RFC 9111, section 3.5. `Cache-Control` cannot prevent
that, because S3 clients take it for the object's metadata, so `Vary` names the credentials instead.
"""

from __future__ import annotations

from typing import Final

from starlette.types import Message, Send

from dataplane.contracts.connection import ResponseAbandoned
from s3gateway.http.request import S3Request
from s3gateway.http.response import Headers

_CUSTOMER_KEY: Final = b"x-amz-server-side-encryption-customer-key"
_PREFLIGHT_METHOD: Final = b"access-control-request-method"
_PREFLIGHT_HEADERS: Final = b"access-control-request-headers"
_VARY: Final = (b"vary", b"Origin, Authorization")
"""It is a single line, because nginx before 1.23 reads only the last one."""
_PRIVATE: Final = (b"cache-control", b"private")
_PROXY_HEADERS: Final = frozenset((b"via", b"forwarded", b"x-forwarded-for", b"x-forwarded-proto", b"x-real-ip"))


def add_cache_headers(request: S3Request, headers: Headers) -> None:
    """Add `Vary` to the response headers, and forbid shared caching if access depends on more than it can name."""
    sent = request.headers
    if _CUSTOMER_KEY in sent or _PREFLIGHT_METHOD in sent or _PREFLIGHT_HEADERS in sent:
        names = (name.title() for name in (_PREFLIGHT_HEADERS, _PREFLIGHT_METHOD, _CUSTOMER_KEY) if name in sent)
        headers.append((b"vary", b", ".join((_VARY[1], *names))))
    else:
        headers.append(_VARY)
    if b"authorization" in sent or (request.signature is None and not request.depends_on_client):
        return
    # A presigned URL expires, and a policy's conditions hold only for some clients. An object's own header decides.
    if all(name != b"cache-control" for name, _ in headers):
        headers.append(_PRIVATE)


def is_proxied(request: S3Request) -> bool:
    """Return whether a request shows signs of a proxy. By default, nginx adds no header but speaks HTTP/1.0."""
    return request.http_version == "1.0" or not _PROXY_HEADERS.isdisjoint(request.headers)


def without_body(send: Send) -> Send:
    """Wrap `send` to answer a GET with the response to HEAD, which stays incomplete so that no cache can store it."""

    async def send_head(message: Message) -> None:
        if message["type"] == "http.response.start":
            # Otherwise nginx waits for the body, and then closes the connection on which its client sends more.
            await send({**message, "headers": [*message["headers"], (b"x-accel-expires", b"0")]})
            return
        await send({**message, "more_body": True})
        raise ResponseAbandoned

    return send_head
