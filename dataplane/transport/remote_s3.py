"""Signed S3 requests to a remote from the event loop of a node, with streamed bodies."""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import AsyncGenerator, Mapping
from dataclasses import dataclass
from typing import Final

import aiohttp
from aiohttp.typedefs import LooseHeaders
from yarl import URL

from anvil.s3.errors import is_transient
from anvil.s3.protocol import build_request, is_error_document, is_truncated_document, read_content_range, read_error
from anvil.s3.proxies import proxy_url_for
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

BodyStream = AsyncGenerator[bytes | memoryview]


class RemoteUnreachable(Exception):
    """The remote endpoint did not respond, or its response ended early."""

    is_transient = True


class RemoteResponseError(Exception):
    """The remote endpoint returned an error response."""

    def __init__(self, status: int, code: str, message: str) -> None:
        super().__init__(f"{code}: {message}" if message else code)
        self.status = status
        self.code = code
        self.is_transient = is_transient(status, code)


class BodyLengthError(Exception):
    """A streamed request body does not have the announced length. The remote has not received a complete request."""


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
    return proxy_url_for(str(url.origin()))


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
        timeout_seconds: float | None = None,
    ) -> RemoteResponse:
        """Send a signed S3 request and return the response, or raise `RemoteUnreachable` or `RemoteResponseError`.

        `path` is the unencoded `/bucket/key`. `size` is the length of a streamed body, which raises `BodyLengthError`
        if it has another. The default timeout grows with the length.
        """
        length = len(body) if isinstance(body, bytes) else size or 0
        sent = body if isinstance(body, bytes) else _RequestBody(body, length)
        payload = hashlib.sha256(body).hexdigest() if isinstance(body, bytes) else UNSIGNED_PAYLOAD
        signed = {**(headers or {}), "x-amz-content-sha256": payload}
        url, lines = _sign(endpoint, method, path, query=query or {}, headers=signed, length=length)
        if timeout_seconds is None:
            timeout_seconds = 2 * READ_TIMEOUT_SECONDS + length / MIN_BYTES_PER_SECOND
        try:
            async with (
                asyncio.timeout(timeout_seconds),
                self._session.request(
                    method, url, headers=lines, data=sent, allow_redirects=False, proxy=proxy_for(url)
                ) as reply,
            ):
                response = RemoteResponse(reply.headers, await _read_document(reply))
        except (aiohttp.ClientError, OSError, TimeoutError) as error:
            if isinstance(sent, _RequestBody) and sent.failure is not None:  # The source failed, not the endpoint.
                if isinstance(sent.failure, DomainError):  # Other errors are bugs, whose tracebacks are needed.
                    drop_tracebacks(sent.failure)
                raise sent.failure from error
            raise RemoteUnreachable(f"{endpoint.url} does not answer: {describe_failure(error)}") from error
        finally:
            if isinstance(sent, _RequestBody):
                await sent.close()
        if reply.status >= 300 or is_error_document(response.body):
            raise _response_error(reply, response.body)
        return response

    async def read_range(
        self, endpoint: RemoteEndpoint, path: str, span: range, *, timeout_seconds: float
    ) -> AsyncGenerator[bytes]:
        """Yield a range of an object's bytes as they arrive. It ends early only if the object does.

        The timeout applies to each wait for the remote. Raises the same errors as `request`.
        """
        headers = {"range": f"bytes={span.start}-{span.stop - 1}", "x-amz-content-sha256": hashlib.sha256().hexdigest()}
        url, lines = _sign(endpoint, "GET", path, query={}, headers=headers, length=0)
        try:
            async with asyncio.timeout(timeout_seconds):
                reply = await self._session.get(url, headers=lines, allow_redirects=False, proxy=proxy_for(url))
            async with reply:
                async with asyncio.timeout(timeout_seconds):
                    piece, missing = await _begin_range(reply, span)
                while piece:
                    yield piece[:missing]
                    if (missing := missing - len(piece)) <= 0:
                        return
                    async with asyncio.timeout(timeout_seconds):
                        piece = await reply.content.read(_PIECE_BYTES)
                raise aiohttp.ClientPayloadError
        except (aiohttp.ClientError, OSError, TimeoutError) as error:
            raise RemoteUnreachable(f"{endpoint.url} does not answer: {describe_failure(error)}") from error


async def _read_document(reply: aiohttp.ClientResponse, beginning: bytes = b"") -> bytes:
    body = beginning + await read_body(reply, _MAX_RESPONSE_BYTES)
    if 0 < len(body) < _MAX_RESPONSE_BYTES and is_truncated_document(body):
        raise aiohttp.ClientPayloadError
    return body


async def _begin_range(reply: aiohttp.ClientResponse, span: range) -> tuple[bytes, int]:
    """Check the response to a range request. Return its first bytes, and the number of the object's bytes in `span`.

    Only Content-Range proves that the object ends early, because a cut response can look complete.
    """
    if reply.status >= 300:
        raise _response_error(reply, await _read_document(reply))
    piece = await reply.content.read(_PIECE_BYTES)
    if reply.status == 206:
        if (found := read_content_range(reply.headers.get("content-range", ""))) is None:
            return piece, len(span)
        if found.start != span.start:
            raise RemoteResponseError(501, "NotImplemented", "the response has another range than the request")
        return piece, min(len(span), (found.stop if found.size is None else found.size) - span.start)
    if is_error_document(piece):
        raise _response_error(reply, await _read_document(reply, piece))
    if "etag" not in reply.headers and (reply.content_length or 0) < span.stop - 1:
        raise RemoteResponseError(reply.status, "InvalidResponse", "the response is not the object")
    if span.start:
        raise RemoteResponseError(501, "NotImplemented", "the Range header was ignored")
    return piece, len(span)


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

    def __init__(self, pieces: BodyStream, length: int) -> None:
        self._pieces = pieces
        self._length = length
        self._has_begun = False
        self._is_reading = False
        self.failure: Exception | None = None

    async def close(self) -> None:
        """Release the source's buffers and files. aiohttp leaves an unfinished body to the garbage collector.

        A read that is under way ends by itself, because aiohttp has cancelled it.
        """
        if not self._is_reading:
            await self._pieces.aclose()

    async def __aiter__(self) -> AsyncGenerator[bytes]:
        if self._has_begun:  # aiohttp repeats a PUT whose connection was lost, but the stream has moved on.
            raise ConnectionResetError("the connection was lost")
        self._has_begun, count = True, 0
        try:
            while (piece := await self._read()) is not None:
                count += len(piece)
                # The last bytes complete the request, so the source must have ended without an error first.
                while count >= self._length and (rest := await self._read()) is not None:
                    count += len(rest)
                if count > self._length:
                    break
                for start in range(0, len(piece), _PIECE_BYTES):
                    yield bytes(piece[start : start + _PIECE_BYTES])
            if count != self._length:
                raise BodyLengthError(f"The source delivered {count:,} bytes instead of {self._length:,}.")
        except Exception as error:
            self.failure = error
            raise

    async def _read(self) -> bytes | memoryview | None:
        self._is_reading = True
        try:
            return await anext(self._pieces, None)
        finally:
            self._is_reading = False
