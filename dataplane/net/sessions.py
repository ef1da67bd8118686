"""Creates the aiohttp sessions that a node uses for peers, other regions and external servers."""

from __future__ import annotations

from typing import Any, Final

import aiohttp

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
