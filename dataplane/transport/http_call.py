"""Sends an HTTP request to an external server whose URL an operator or a tenant's manager has configured.

Redirects are not followed, so that requests go only to the configured URL.
"""

from __future__ import annotations

import asyncio
import http.client
import socket
import ssl
from collections.abc import Mapping
from concurrent.futures import Executor
from contextlib import suppress
from functools import cache
from typing import NamedTuple
from urllib.parse import urlsplit

from dataplane.transport.outbound import make_connection


class Unreached(Exception):
    """The server could not be reached. The message names the host but not the URL, which may contain a secret."""


class Answer(NamedTuple):
    status: int
    body: bytes


class HttpCall:
    """A single-use HTTP request that reads at most `most_bytes` of the response body."""

    def __init__(
        self,
        url: str,
        body: bytes,
        headers: Mapping[str, str],
        *,
        timeout_seconds: float,
        most_bytes: int = 0,
        method: str = "POST",
    ) -> None:
        parts = urlsplit(url)
        self._host = parts.netloc
        self._path = (parts.path or "/") + (f"?{parts.query}" if parts.query else "")
        self._method, self._body = method, body
        self._headers = {"Content-Type": "application/json", "User-Agent": "Anvil", **headers}
        self._timeout_seconds, self._most_bytes = timeout_seconds, most_bytes
        self._url = parts
        self._connection: http.client.HTTPConnection | None = None

    async def send(self, threads: Executor) -> Answer:
        """Send the request in a thread and return the response. Raises `Unreached` on a network error or timeout."""
        try:
            self._connection = make_connection(self._url, _tls(), self._timeout_seconds)
            async with asyncio.timeout(self._timeout_seconds):
                return await asyncio.get_running_loop().run_in_executor(threads, self._send, self._connection)
        except TimeoutError:
            raise Unreached(f"{self._host} did not answer within {self._timeout_seconds:g} s") from None
        except (OSError, http.client.HTTPException, ValueError) as error:
            raise Unreached(f"{self._host} is unreachable: {error!r}") from error
        finally:
            self._abort()

    def _send(self, connection: http.client.HTTPConnection) -> Answer:
        try:
            connection.request(self._method, self._path, self._body, self._headers)
            answer = connection.getresponse()
            return Answer(answer.status, answer.read(self._most_bytes) if self._most_bytes else b"")
        finally:
            connection.close()

    def _abort(self) -> None:
        """Shut down the socket to interrupt the sending thread, since http.client's timeout applies only per read."""
        connected = None if self._connection is None else self._connection.sock
        if connected is not None:
            with suppress(OSError):
                connected.shutdown(socket.SHUT_RDWR)


@cache
def _tls() -> ssl.SSLContext:
    """Return the shared TLS context. It is cached because loading the system's certificates takes milliseconds."""
    return ssl.create_default_context()
