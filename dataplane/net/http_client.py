"""Sends an HTTP request to an external server whose URL an operator or a tenant's manager has configured.

Redirects are not followed, so that requests go only to the configured URL.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple
from urllib.parse import urlsplit


class ServerUnreachableError(Exception):
    """The server could not be reached. The message names the host but not the URL, which may contain a secret."""


class HttpResponse(NamedTuple):
    status: int
    body: bytes


class CallPool:
    """Limits the concurrent calls of one feature. It has its own DNS threads, so slow lookups delay no other work."""

    def __init__(self, size: int, name: str) -> None:
        self.slots = asyncio.Semaphore(size)
        self.dns_threads = ThreadPoolExecutor(size, thread_name_prefix=name)

    def close(self) -> None:
        self.dns_threads.shutdown(wait=False, cancel_futures=True)


class HttpCall:
    """A single-use HTTP request that reads at most `max_bytes` of the response body."""

    def __init__(
        self,
        url: str,
        body: bytes,
        headers: Mapping[str, str],
        *,
        timeout_seconds: float,
        max_bytes: int = 0,
        method: str = "POST",
    ) -> None:
        parts = urlsplit(url)
        self._host = parts.netloc
        self._method, self._body = method, body
        self._headers = {
            "Content-Type": "application/json",
            "User-Agent": "Anvil",
            "Accept-Encoding": "identity",
            **headers,
        }
        self._timeout_seconds, self._max_bytes = timeout_seconds, max_bytes
        self._url = parts

    async def send(self, pool: CallPool) -> HttpResponse:
        """Send the request and return the response. Raises `ServerUnreachableError` on a network error or timeout."""
        # Commands import this module through the control plane, and must not pay for loading aiohttp.
        from dataplane.net.external_request import RequestFailed, send_request  # noqa: PLC0415

        try:
            async with asyncio.timeout(self._timeout_seconds), pool.slots:
                return HttpResponse(
                    *await send_request(
                        self._method,
                        self._url,
                        self._body,
                        self._headers,
                        max_bytes=self._max_bytes,
                        dns_threads=pool.dns_threads,
                    )
                )
        except TimeoutError:
            raise ServerUnreachableError(f"{self._host} did not answer within {self._timeout_seconds:g} s") from None
        except RequestFailed as error:
            raise ServerUnreachableError(f"{self._host} is unreachable: {error}") from None
