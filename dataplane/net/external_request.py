"""Performs the request of an `HttpCall` with aiohttp, on a connection of its own."""

from __future__ import annotations

import io
import re
from collections.abc import Mapping
from concurrent.futures import Executor
from typing import Final
from urllib.parse import SplitResult

import aiohttp
from aiohttp.http import HttpProcessingError
from yarl import URL

from dataplane.net.outbound import select_proxy
from dataplane.net.resolver import SystemResolver
from dataplane.net.sessions import create_session, describe_failure, read_body
from dataplane.net.trust_store import client_context

_MAX_HEADER_BYTES: Final = 64 << 10
_VALID_TARGET: Final = re.compile("[!-~]+")


class RequestFailed(Exception):
    """The request could not be sent, or the response was not valid HTTP. The message contains no secrets."""


async def send_request(
    method: str, url: SplitResult, body: bytes, headers: Mapping[str, str], *, max_bytes: int, dns_threads: Executor
) -> tuple[int, bytes]:
    """Return the status and at most `max_bytes` of the body, or raise `RequestFailed`. The caller sets the timeout."""
    target = (url.path or "/") + (f"?{url.query}" if url.query else "")
    if not _VALID_TARGET.fullmatch(target):
        raise RequestFailed("the URL has characters that must be percent-encoded")
    try:
        origin = URL.build(scheme=url.scheme, host=url.hostname or "", port=url.port)
        proxy = select_proxy(url)
        # AI_ADDRCONFIG would hide the IPv6 address of localhost on a machine with only IPv4 interfaces.
        connector = aiohttp.TCPConnector(resolver=SystemResolver(dns_threads, flags=0), ssl=client_context())
        async with (
            create_session(connector, max_field_size=_MAX_HEADER_BYTES) as session,
            session.request(
                method,
                URL(f"{origin}{target}", encoded=True),
                data=io.BytesIO(body),
                headers=headers,
                allow_redirects=False,
                proxy=URL.build(scheme="http", host=proxy.host, port=proxy.port) if proxy else None,
                proxy_headers=proxy.headers if proxy else None,
            ) as response,
        ):
            return response.status, await read_body(response, max_bytes)
    except (OSError, aiohttp.ClientError, HttpProcessingError, ValueError) as error:
        raise RequestFailed(describe_failure(error)) from None  # A logged cause would show the URL.
