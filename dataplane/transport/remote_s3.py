"""Signed S3 requests to a remote from the event loop of a node, with streamed bodies."""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing
from dataclasses import dataclass
from typing import Final
from urllib.request import getproxies_environment, proxy_bypass_environment  # type: ignore[attr-defined]

import aiohttp
from aiohttp.typedefs import LooseHeaders
from yarl import URL

from anvil.s3.protocol import build_request, is_error_document, read_error
from anvil.s3.request_signing import UNSIGNED_PAYLOAD, Credential, encoded_path, encoded_query
from dataplane.errors import DomainError
from dataplane.net.resolver import CachingResolver
from dataplane.net.sessions import create_session, describe_failure, read_body
from dataplane.runtime.tracebacks import drop_tracebacks

CONNECT_SECONDS: Final = 5.0
READ_TIMEOUT_SECONDS: Final = 120.0
"""The read timeout, which allows a store time to complete a multipart upload."""
MIN_BYTES_PER_SECOND: Final = 64 << 10
"""The minimum upload rate that a request's overall timeout allows for."""
_MAX_RESPONSE_BYTES: Final = 1 << 20
_PIECE_BYTES: Final = 256 << 10

BodyStream = AsyncGenerator[bytes | memoryview, None]


class RemoteUnreachable(Exception):
    """The remote endpoint did not respond."""


class RemoteResponseError(Exception):
    """The remote endpoint returned an error response."""

    def __init__(self, status: int, code: str, message: str) -> None:
        super().__init__(f"{code}: {message}" if message else code)
        self.status = status
        self.code = code


@dataclass(frozen=True, slots=True)
class RemoteEndpoint:
    url: str
    region: str
    credential: Credential


@dataclass(frozen=True)
class RemoteResponse:
    headers: Mapping[str, str]
    body: bytes


def proxy_for(url: URL) -> str | None:
    """Return the proxy that `https_proxy`, `http_proxy` and `no_proxy` select.

    aiohttp's `trust_env` would also take credentials from ~/.netrc, which conflict with the signature.
    """
    proxies = getproxies_environment()
    proxy = proxies.get(url.scheme)
    if proxy is None or proxy_bypass_environment(f"{url.raw_host}:{url.port}", proxies):
        return None
    return proxy if "://" in proxy else f"http://{proxy}"


class RemoteS3Client:
    """The HTTP client for remote S3 stores. Create one per process, in its event loop."""

    def __init__(self, max_connections: int = 100) -> None:
        """Create the client. With `max_connections` of 0, no request ever waits for a connection."""
        self._resolver = CachingResolver()
        self._session = create_session(
            aiohttp.TCPConnector(resolver=self._resolver, limit=max_connections),
            connect_seconds=CONNECT_SECONDS,
            read_seconds=READ_TIMEOUT_SECONDS,
        )

    async def close(self) -> None:
        await self._session.close()
        await self._resolver.close()

    async def request(
        self,
        endpoint: RemoteEndpoint,
        method: str,
        path: str,
        query: Mapping[str, str] | None = None,
        *,
        headers: Mapping[str, str] | None = None,
        body: bytes | BodyStream = b"",
        size: int | None = None,
    ) -> RemoteResponse:
        """Send a signed S3 request and return the response, or raise `RemoteUnreachable` or `RemoteResponseError`.

        `path` is the unencoded `/bucket/key`. `size` is the length of a streamed body.
        """
        length = len(body) if isinstance(body, bytes) else size or 0
        sent = body if isinstance(body, bytes) else _RequestBody(body)
        payload = hashlib.sha256(body).hexdigest() if isinstance(body, bytes) else UNSIGNED_PAYLOAD
        signed = {**(headers or {}), "x-amz-content-sha256": payload}
        url, lines = _sign(endpoint, method, path, query=query or {}, headers=signed, length=length)
        try:
            async with (
                asyncio.timeout(2 * READ_TIMEOUT_SECONDS + length / MIN_BYTES_PER_SECOND),
                self._session.request(
                    method, url, headers=lines, data=sent, allow_redirects=False, proxy=proxy_for(url)
                ) as reply,
            ):
                response = RemoteResponse(reply.headers, await read_body(reply, _MAX_RESPONSE_BYTES))
        except (aiohttp.ClientError, OSError, TimeoutError) as error:
            if isinstance(sent, _RequestBody) and sent.failure is not None:  # The source failed, not the endpoint.
                if isinstance(sent.failure, DomainError):  # Other errors are bugs, whose tracebacks are needed.
                    drop_tracebacks(sent.failure)
                raise sent.failure from error
            raise RemoteUnreachable(f"{endpoint.url} does not answer: {describe_failure(error)}") from error
        if reply.status >= 300 or is_error_document(response.body):
            raise _response_error(reply, response.body)
        return response

    async def read_range(
        self, endpoint: RemoteEndpoint, path: str, span: range, *, timeout_seconds: float
    ) -> AsyncGenerator[bytes, None]:
        """Yield a range of an object's bytes as they arrive. It ends early if the object does.

        The timeout applies to each wait for the remote. Raises the same errors as `request`.
        """
        headers = {"range": f"bytes={span.start}-{span.stop - 1}", "x-amz-content-sha256": hashlib.sha256().hexdigest()}
        url, lines = _sign(endpoint, "GET", path, query={}, headers=headers, length=0)
        try:
            async with asyncio.timeout(timeout_seconds):
                reply = await self._session.get(url, headers=lines, allow_redirects=False, proxy=proxy_for(url))
            async with reply:
                if reply.status >= 300:
                    async with asyncio.timeout(timeout_seconds):
                        raise _response_error(reply, await read_body(reply, _MAX_RESPONSE_BYTES))
                if reply.status != 206 and span.start:
                    raise RemoteResponseError(reply.status, "NotImplemented", "the Range header was ignored")
                missing = len(span)
                while missing:
                    async with asyncio.timeout(timeout_seconds):
                        piece = await reply.content.read(min(missing, _PIECE_BYTES))
                    if not piece:
                        return
                    missing -= len(piece)
                    yield piece
        except (aiohttp.ClientError, OSError, TimeoutError) as error:
            raise RemoteUnreachable(f"{endpoint.url} does not answer: {describe_failure(error)}") from error


def _sign(
    endpoint: RemoteEndpoint,
    method: str,
    path: str,
    *,
    query: Mapping[str, str],
    headers: Mapping[str, str],
    length: int,
) -> tuple[URL, LooseHeaders]:
    base, host = URL(endpoint.url), endpoint.url.split("://", 1)[1].split("/", 1)[0]
    target, lines = build_request(
        endpoint.credential,
        endpoint.region,
        method=method,
        path=encoded_path(base.path.rstrip("/") + path),
        query=encoded_query(query.items()),
        headers={**headers, "host": host},
        length=length,
    )
    return URL(f"{base.origin()}{target}", encoded=True), lines


def _response_error(reply: aiohttp.ClientResponse, body: bytes) -> RemoteResponseError:
    failure = read_error(reply.status, body)
    return RemoteResponseError(reply.status, failure.code or f"{reply.status} {reply.reason}", failure.message)


class _RequestBody:
    """A streamed request body that records its own exception, because aiohttp does not report the cause."""

    def __init__(self, pieces: BodyStream) -> None:
        self._pieces = pieces
        self.failure: Exception | None = None

    async def __aiter__(self) -> AsyncGenerator[bytes, None]:
        async with aclosing(self._pieces):
            try:
                async for piece in self._pieces:
                    for start in range(0, len(piece), _PIECE_BYTES):
                        yield bytes(piece[start : start + _PIECE_BYTES])
            except Exception as error:
                self.failure = error
                raise
