"""Creates the aiohttp sessions that a node uses for peers, other regions and external servers."""

from __future__ import annotations

import errno
import os
from typing import Any, Final

import aiohttp
from aiohttp.http import HttpProcessingError

_AUTOMATIC_HEADERS: Final = ("Accept", "Accept-Encoding", "Content-Type", "User-Agent")


def create_session(
    connector: aiohttp.BaseConnector,
    *,
    connect_seconds: float | None = None,
    read_seconds: float | None = None,
    **parser_limits: Any,
) -> aiohttp.ClientSession:
    """Return a session that passes headers and bodies through unchanged, as signed and relayed requests require.

    It stores no cookies, because tenants share it, and it ignores proxy variables and ~/.netrc. It has no total
    timeout, so the caller must set a deadline. `parser_limits` are aiohttp's options, such as `read_bufsize`.
    """
    return aiohttp.ClientSession(
        connector=connector,
        timeout=aiohttp.ClientTimeout(total=None, sock_connect=connect_seconds, sock_read=read_seconds),
        cookie_jar=aiohttp.DummyCookieJar(),
        auto_decompress=False,
        skip_auto_headers=_AUTOMATIC_HEADERS,
        **parser_limits,
    )


async def read_body(response: aiohttp.ClientResponse, max_bytes: int) -> bytes:
    """Return the response body, truncated to `max_bytes`."""
    body = bytearray()
    while len(body) < max_bytes and (chunk := await response.content.readany()):
        body += chunk[: max_bytes - len(body)]
    return bytes(body)


def describe_failure(error: BaseException) -> str:
    """Describe a failed request without aiohttp's own message, which may contain the URL or credentials."""
    if isinstance(error, aiohttp.ClientHttpProxyError):
        return f"the proxy answered with the status {error.status}"
    if isinstance(error, aiohttp.ClientConnectorError) and error.__cause__:
        prefix = "cannot connect to the proxy: " if isinstance(error, aiohttp.ClientProxyConnectionError) else ""
        return prefix + describe_failure(error.__cause__)
    if getattr(error, "reason", "") == "WRONG_VERSION_NUMBER":
        return "the server does not use TLS on this port; try http://"
    if isinstance(error, ConnectionError) and error.errno:
        return os.strerror(error.errno)
    if isinstance(error, aiohttp.ClientOSError) and error.errno == errno.ECONNRESET:
        return os.strerror(errno.ECONNRESET)
    if isinstance(error, (aiohttp.ClientError, HttpProcessingError)):
        return type(error).__name__
    return str(error) or type(error).__name__
