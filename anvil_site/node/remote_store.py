"""Signed S3 requests to a remote from the event loop of a node, with streamed bodies."""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cached_property
from typing import Final
from urllib.request import getproxies_environment, proxy_bypass_environment  # type: ignore[attr-defined]
from xml.etree.ElementTree import Element

import aiohttp
from defusedxml import DefusedXmlException, ElementTree
from yarl import URL

from anvil.s3.request_signing import (
    UNSIGNED_PAYLOAD,
    Credential,
    encoded_path,
    encoded_query,
    signed_headers,
)
from dataplane.transport.name_lookup import LastingResolver

CONNECT_SECONDS: Final = 5.0
SILENCE_SECONDS: Final = 120.0
"""The read timeout, which allows a store time to complete a multipart upload."""
SLOWEST_BYTES_PER_SECOND: Final = 64 << 10
"""The minimum upload rate that a request's overall timeout allows for."""
_MAX_ANSWER_BYTES: Final = 1 << 20
_PIECE_BYTES: Final = 256 << 10
_OWN_HEADERS: Final = ("Accept", "Accept-Encoding", "User-Agent", "Content-Type")

Pieces = AsyncGenerator[bytes | memoryview, None]


class Unreachable(Exception):
    """The remote endpoint did not respond."""


class RemoteRefused(Exception):
    """The remote endpoint returned an error response."""

    def __init__(self, status: int, code: str, message: str) -> None:
        super().__init__(f"{code}: {message}" if message else code)
        self.status = status
        self.code = code


@dataclass(frozen=True, slots=True)
class Endpoint:
    url: str
    region: str
    credential: Credential


@dataclass(frozen=True)
class Answer:
    headers: Mapping[str, str]
    body: bytes

    @cached_property
    def root(self) -> Element | None:
        """The XML document, or None if the body is not one. A slow store sends white space before it."""
        try:
            root: Element = ElementTree.fromstring(self.body.lstrip())
        except (ElementTree.ParseError, DefusedXmlException):
            return None
        return root

    def text(self, name: str) -> str:
        """Return the text of a child of the root element, or "" if there is none."""
        return "" if self.root is None else text_of(self.root, name)


def local_name(element: Element) -> str:
    return element.tag.rpartition("}")[2]


def text_of(parent: Element, name: str) -> str:
    return next((child.text or "" for child in parent if local_name(child) == name), "")


def proxy_for(url: URL) -> str | None:
    """Return the proxy that `https_proxy`, `http_proxy` and `no_proxy` select.

    aiohttp's `trust_env` would also take credentials from ~/.netrc, which conflict with the signature.
    """
    proxies = getproxies_environment()
    proxy = proxies.get(url.scheme)
    if proxy is None or proxy_bypass_environment(f"{url.raw_host}:{url.port}", proxies):
        return None
    return proxy if "://" in proxy else f"http://{proxy}"


class RemoteStores:
    """The HTTP client for remote S3 stores. Create one per process, in its event loop."""

    def __init__(self) -> None:
        self._names = LastingResolver()
        self._session = aiohttp.ClientSession(
            connector=aiohttp.TCPConnector(resolver=self._names),
            timeout=aiohttp.ClientTimeout(total=None, sock_connect=CONNECT_SECONDS, sock_read=SILENCE_SECONDS),
            cookie_jar=aiohttp.DummyCookieJar(),
            auto_decompress=False,
            skip_auto_headers=_OWN_HEADERS,
        )

    async def close(self) -> None:
        await self._session.close()
        await self._names.close()

    async def ask(
        self,
        endpoint: Endpoint,
        method: str,
        path: str,
        query: Mapping[str, str] | None = None,
        *,
        headers: Mapping[str, str] | None = None,
        body: bytes | Pieces = b"",
        size: int | None = None,
    ) -> Answer:
        """Send a signed S3 request and return the response, or raise `Unreachable` or `RemoteRefused`.

        `path` is the unencoded `/bucket/key`. `size` is the length of a streamed body.
        """
        base = URL(endpoint.url)
        target, written = encoded_path(base.path.rstrip("/") + path), encoded_query((query or {}).items())
        length = len(body) if isinstance(body, bytes) else size or 0
        sent = body if isinstance(body, bytes) else _Sent(body)
        lines = signed_headers(
            endpoint.credential,
            endpoint.region,
            method=method,
            path=target,
            query=written,
            headers={
                **(headers or {}),
                "host": endpoint.url.split("://", 1)[1].split("/", 1)[0],
                "x-amz-content-sha256": hashlib.sha256(body).hexdigest()
                if isinstance(body, bytes)
                else UNSIGNED_PAYLOAD,
            },
            now=datetime.now(UTC),
        )
        if length or method in ("PUT", "POST"):
            lines["content-length"] = str(length)
        url = URL(f"{base.origin()}{target}{'?' if written else ''}{written}", encoded=True)
        try:
            async with (
                asyncio.timeout(2 * SILENCE_SECONDS + length / SLOWEST_BYTES_PER_SECOND),
                self._session.request(
                    method, url, headers=lines, data=sent, allow_redirects=False, proxy=proxy_for(base)
                ) as reply,
            ):
                answer = Answer(reply.headers, await _bounded(reply))
        except (aiohttp.ClientError, OSError, TimeoutError) as error:
            if isinstance(sent, _Sent) and sent.failure is not None:  # the body's, not the endpoint's
                raise sent.failure from error
            raise Unreachable(f"{endpoint.url} does not answer: {_cause(error)}") from error
        # S3 may send the status 200 before it knows that it fails.
        if reply.status >= 300 or (answer.root is not None and local_name(answer.root) == "Error"):
            code = answer.text("Code") or f"{reply.status} {reply.reason}"
            raise RemoteRefused(reply.status, code, answer.text("Message"))
        return answer


def _cause(error: Exception) -> str:
    """Describe a failed request. Most of aiohttp's messages have its URL, and so the key or a proxy's password."""
    if isinstance(error, aiohttp.ClientConnectorError):
        return str(error)
    if isinstance(error, aiohttp.ClientHttpProxyError):
        return f"the proxy answered with the status {error.status}"
    return type(error).__name__


class _Sent:
    """A streamed request body that records its own exception, because aiohttp does not report the cause."""

    def __init__(self, pieces: Pieces) -> None:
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


async def _bounded(reply: aiohttp.ClientResponse) -> bytes:
    body = b""
    async for piece in reply.content.iter_any():
        body += piece
        if len(body) > _MAX_ANSWER_BYTES:
            break
    return body
