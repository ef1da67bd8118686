"""Proxies requests to the region that holds their bucket (CROSS_REGION=proxy).

Headers and body are forwarded unchanged, so that the client's signature stays valid and the remote node authorizes the
request. Bodies are streamed in both directions.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncGenerator, AsyncIterator
from typing import Final

import aiohttp
from yarl import URL

from dataplane.net.resolver import CachingResolver
from dataplane.net.sessions import create_session
from dataplane.runtime.circuit_breaker import CircuitBreaker
from s3gateway.authorization.bucket_lookup import RemoteRegionError
from s3gateway.authorization.context import RequestContext
from s3gateway.http.client_address import origin_of
from s3gateway.http.errors import S3Error
from s3gateway.http.request import S3Request
from s3gateway.http.response import Headers, Piece, Response
from s3gateway.http.stream import RequestStream
from s3gateway.regions.relay_header import RELAY_HEADER, RELAY_TLS_HEADER, RelayKeys
from s3gateway.settings import GatewaySettings

logger = logging.getLogger("s3gateway.regions.relay")

CONNECT_SECONDS: Final = 3.0
MAX_CONNECTIONS: Final = 256
"""A worker's limit on connections to all other regions. Further requests wait, subject to their usual timeout."""
PIECE_BYTES: Final = 256 << 10
MAX_HEADERS: Final = 4096
"""The maximum number of response headers. Each metadata entry is a header, and a name can be a single letter."""

REQUEST_ID: Final = b"x-amz-request-id"
_HOP_BY_HOP: Final = frozenset({b"connection", b"keep-alive", b"proxy-connection", b"te", b"trailer", b"upgrade"})
"""The hop-by-hop headers, which a proxy must not forward (RFC 9110, section 7.6.1)."""
_DROPPED_REQUEST_HEADERS: Final = _HOP_BY_HOP | {
    b"expect",
    b"transfer-encoding",
    b"http2-settings",
    RELAY_HEADER,
    RELAY_TLS_HEADER,
}
_DROPPED_RESPONSE_HEADERS: Final = _HOP_BY_HOP | {
    b"content-length",
    b"date",
    b"server",
    b"transfer-encoding",
    b"vary",
    b"x-amz-id-2",
    REQUEST_ID,
}
"""The response headers that are not forwarded, because this node sets its own."""


class RegionRelay:
    """A worker's cross-region proxy. Create it within the event loop and close it after the last request."""

    def __init__(self, settings: GatewaySettings, keys: RelayKeys) -> None:
        self._settings = settings
        self._keys = keys
        self._resolver = CachingResolver()
        self._breaker = CircuitBreaker()
        self._session = create_session(
            aiohttp.TCPConnector(limit=MAX_CONNECTIONS, resolver=self._resolver),
            connect_seconds=CONNECT_SECONDS,  # The request has its own timeouts.
            read_bufsize=PIECE_BYTES,
            max_headers=MAX_HEADERS,
        )

    async def close(self) -> None:
        await self._session.close()
        await self._resolver.close()

    async def forward(
        self, context: RequestContext, stream: RequestStream, remote: RemoteRegionError, now_seconds: float
    ) -> Response:
        """Forward the request and return the remote response, adopting its request ID. Raises ServiceUnavailable."""
        request = context.request
        if remote.document is not None:
            body: AsyncGenerator[bytes, None] | bytes | None = remote.document
        else:
            body = None if stream.finished else _pieces(stream)
        response = await self._send(request, body, remote.region, now_seconds)
        context.request_id = response.headers.get(REQUEST_ID.decode(), context.request_id)
        return _reply(request, response)

    async def _send(
        self, request: S3Request, body: AsyncGenerator[bytes, None] | bytes | None, region: str, now_seconds: float
    ) -> aiohttp.ClientResponse:
        origin = origin_of(request, self._settings.trusted_proxies)
        mark = self._keys.mark(request, origin, now_seconds)
        headers = [
            (name, value) for name, value in request.sent_headers.items() if name not in _DROPPED_REQUEST_HEADERS
        ]
        lines = [(name.decode("latin-1"), value.decode("utf-8", "surrogateescape")) for name, value in headers]
        lines.append((RELAY_HEADER.decode(), mark.decode()))
        if origin.tls_version:
            lines.append((RELAY_TLS_HEADER.decode(), self._keys.mark_tls(request, mark, origin.tls_version).decode()))
        target = request.raw_path.decode("latin-1") + ("?" + request.raw_query.decode("latin-1")) * bool(
            request.raw_query
        )
        for endpoint in self._ranked_endpoints(region):
            try:
                response = await self._session.request(
                    request.method,
                    URL(endpoint + target, encoded=True),
                    headers=lines,
                    data=body,
                    allow_redirects=False,
                )
            except (aiohttp.ClientConnectorError, aiohttp.ConnectionTimeoutError) as error:
                self._breaker.record_failure(endpoint, asyncio.get_running_loop().time())
                logger.warning("Node of another region unreachable", extra={"region": region, "why": str(error)})
                continue  # None of the body has been consumed.
            except (aiohttp.ClientError, UnicodeEncodeError, ValueError) as error:
                logger.warning("Forwarding to another region failed", extra={"region": region, "why": str(error)})
                break
            self._breaker.record_success(endpoint)
            return response
        raise S3Error(
            "ServiceUnavailable", f"The region {region!r}, where the bucket is, is unreachable. Please try again."
        )

    def _ranked_endpoints(self, region: str) -> list[str]:
        """Return a region's endpoints with recently unreachable ones last, since each connect timeout costs seconds."""
        now = asyncio.get_running_loop().time()
        endpoints = self._settings.region_endpoints.get(region, ())
        return sorted(endpoints, key=lambda endpoint: self._breaker.is_open(endpoint, now))


async def _pieces(body: RequestStream) -> AsyncGenerator[bytes, None]:
    while piece := await body.read():
        yield piece


def _reply(request: S3Request, response: aiohttp.ClientResponse) -> Response:
    headers: Headers = [
        (name, value)
        for name, value in ((name.lower(), value) for name, value in response.raw_headers)
        if name not in _DROPPED_RESPONSE_HEADERS and not name.startswith(b"access-control-")  # This node adds its own.
    ]
    length = response.headers.get("Content-Length")
    if response.status in (204, 304):
        response.release()
        return Response(response.status, headers)
    size = int(length) if length is not None else None
    return Response(response.status, headers, _body(response, empty=request.method == "HEAD"), size)


async def _body(response: aiohttp.ClientResponse, *, empty: bool) -> AsyncIterator[Piece]:
    """Yield the remote response body. If it is not read to the end, the connection is closed instead of reused."""
    async with response:
        if not empty:
            async for piece in response.content.iter_any():
                yield piece
