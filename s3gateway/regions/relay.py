"""Forwards requests to the region that holds their bucket.

The client's signature stays valid, so the node of that region authorizes the request. Bodies are streamed in both
directions.
"""

from __future__ import annotations

import logging
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import AbstractContextManager, ExitStack
from typing import Final

import aiohttp

from dataplane.net.sessions import describe_failure
from s3gateway.authorization.bucket_lookup import RemoteRegionError
from s3gateway.authorization.context import RequestContext
from s3gateway.http.client_address import ClientOrigin, may_have_tls, origin_of
from s3gateway.http.request import S3Request
from s3gateway.http.response import Headers, Response
from s3gateway.http.stream import ClientDisconnected, RequestStream
from s3gateway.regions.forwarded_requests import (
    DROPPED_HEADERS,
    HOP_BY_HOP,
    RegionKeys,
    Routing,
    WrappedRequest,
    with_query,
    wrap,
)
from s3gateway.regions.links import PIECE_BYTES, SILENT, RegionLink, RegionLinks, unreachable
from s3gateway.regions.relay_header import RelayKeys
from s3gateway.settings import GatewaySettings

logger = logging.getLogger("s3gateway.regions.relay")

REQUEST_ID: Final = b"x-amz-request-id"
_DROPPED_RESPONSE_HEADERS: Final = HOP_BY_HOP | {
    b"content-length",
    b"date",
    b"server",
    b"transfer-encoding",
    b"vary",
    b"x-amz-id-2",
    REQUEST_ID,
}
"""The response headers that are not forwarded, because this node sets its own."""
_GATEWAY_ERRORS: Final = (502, 503, 504)
_BUFFERED_BYTES: Final = 16 << 20
"""How much of an upload the sockets may take in any case. Progress beyond it shows that the peer is alive."""


class RemoteResponse:
    """The response of another region, and an iterator over its body. It holds a slot until it is closed."""

    def __init__(self, link: RegionLink, head: aiohttp.ClientResponse, slot: ExitStack | None = None) -> None:
        self.head = head
        self._link = link
        self._slot = slot or ExitStack()

    def exchange_slot(self, other: AbstractContextManager[None]) -> None:
        """Hold `other` instead of the region's slot."""
        self._slot.close()
        self._slot.enter_context(other)

    def __aiter__(self) -> AsyncIterator[bytes]:
        return self

    async def __anext__(self) -> bytes:
        if piece := await self.read():
            return piece
        raise StopAsyncIteration

    async def read(self, max_bytes: int | None = None) -> bytes:
        """Return the next piece, or b"" at the end. Raises `aiohttp.ClientError`."""
        content = self.head.content
        with self._link.watched(self.head.close):
            piece = await (content.readany() if max_bytes is None else content.read(min(max_bytes, PIECE_BYTES)))
        self._link.heard()
        return piece

    def close(self) -> None:
        """Release the connection, which is reused only if the whole body has arrived."""
        self._slot.close()
        self.head.release()

    async def aclose(self) -> None:
        self.close()


class RegionRelay:
    """A worker's proxy to the other regions. Create it within the event loop and close it after the last request."""

    def __init__(self, settings: GatewaySettings, keys: RegionKeys, outdated_keys: RelayKeys | None = None) -> None:
        """Create the relay. It forwards to regions with nodes of 0.4.0 only if it has `outdated_keys` for them."""
        self._settings = settings
        self._keys = keys
        self._outdated_keys = outdated_keys
        self.links = RegionLinks(settings, keys)

    async def aclose(self) -> None:
        await self.links.close()

    def reaches(self, region: str) -> bool:
        return self._outdated_keys is not None or region not in self._settings.outdated_regions

    def origin(self, request: S3Request) -> ClientOrigin:
        """Return what policies would see in this region. The other one may have other proxies."""
        origin = origin_of(request, self._settings.trusted_proxies)
        if origin.secure and not origin.tls_version:
            return origin._replace(tls_version=self._settings.proxy_tls_version)
        return origin

    async def forward(
        self, context: RequestContext, stream: RequestStream, remote: RemoteRegionError, now_seconds: float
    ) -> Response:
        """Forward the request and return the remote response, adopting its request ID. Raises ServiceUnavailable."""

        def body(link: RegionLink) -> bytes | _Upload | None:
            return remote.document if remote.document is not None or stream.finished else _Upload(stream, link)

        response = await self.send(context, remote.region, now_seconds, body)
        head = response.head
        context.request_id = head.headers.get(REQUEST_ID.decode(), context.request_id)
        context.is_counted_elsewhere = True
        headers: Headers = [
            (name, value)
            for name, value in ((name.lower(), value) for name, value in head.raw_headers)
            if name not in _DROPPED_RESPONSE_HEADERS and not name.startswith(b"access-control-")  # It has its own.
        ]
        if head.status in (204, 304):
            response.close()
            return Response(head.status, headers)
        return Response(head.status, headers, response, head.content_length)

    async def send(
        self,
        context: RequestContext,
        region: str,
        now_seconds: float,
        body: Callable[[RegionLink], object] | None = None,
    ) -> RemoteResponse:
        """Send the client's request. Without `body`, ask only for the source of its copy.

        Raises ServiceUnavailable or SlowDown.
        """
        request = context.request
        host_bucket = context.bucket_name if context.virtual_host else ""
        routing = Routing(host_bucket, context.for_browser, body is None, context.native_credentials)
        wrapped = self._wrap(request, routing, region, now_seconds)
        if context.principal is None and b"expect" in request.headers:
            # An anonymous upload is likely to be refused, which is worth a round trip before its body is sent. After a
            # refusal, the other side might take the connection's next request for that body.
            wrapped.headers.update({b"expect": b"100-continue", b"connection": b"close"})

        async def attempt(link: RegionLink) -> RemoteResponse:
            head = await link.request(wrapped, None if body is None else body(link))
            return RemoteResponse(link, head, slot.pop_all())

        try:
            with ExitStack() as slot:
                slot.enter_context(self.links.slots.reserve(region))
                response = await self.links.send(region, attempt, needs_tls=context.needs_tls or may_have_tls(request))
        except (aiohttp.ClientError, TimeoutError, ValueError) as error:
            if isinstance(error.__cause__, ClientDisconnected):
                raise ClientDisconnected from None
            why = SILENT if isinstance(error, TimeoutError) else f"the connection failed ({describe_failure(error)})"
            logger.warning("Forwarding to another region failed", extra={"region": region, "why": why})
            raise unreachable(region, why) from None
        if response.head.status in _GATEWAY_ERRORS and REQUEST_ID.decode() not in response.head.headers:
            response.close()
            raise unreachable(region, f"its load balancer answered with the status {response.head.status}")
        return response

    def _wrap(self, request: S3Request, routing: Routing, region: str, now_seconds: float) -> WrappedRequest:
        origin = self.origin(request)
        if self._outdated_keys is None or region not in self._settings.outdated_regions:
            return wrap(self._keys, request, origin, routing, now_seconds)
        dropped = DROPPED_HEADERS | HOP_BY_HOP
        headers = {name: value for name, value in request.sent_headers.items() if name not in dropped}
        headers |= self._outdated_keys.headers(request, origin, now_seconds)
        return WrappedRequest(request.method, with_query(request.raw_path, request), headers)


class _Upload(aiohttp.AsyncIterablePayload):
    """The client's body. Once a part of it is gone, aiohttp must not repeat the request with the rest."""

    def __init__(self, stream: RequestStream, link: RegionLink) -> None:
        super().__init__(_pieces(stream, link))
        self._stream = stream

    @property
    def consumed(self) -> bool:
        return self._stream.started


async def _pieces(body: RequestStream, link: RegionLink) -> AsyncGenerator[bytes]:
    while piece := await body.read():
        yield piece
        if body.received_bytes > _BUFFERED_BYTES:
            link.heard()
