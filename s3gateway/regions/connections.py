"""Makes aiohttp send a write at most once, and not on a connection that is known to be closed."""

from __future__ import annotations

import select
from typing import Any
from weakref import WeakSet

import aiohttp
from aiohttp.connector import Connection


class InterruptedWriteError(aiohttp.ClientError):
    """The connection broke, and the other side may have carried out the request."""


async def send_once(request: aiohttp.ClientRequest, handler: aiohttp.ClientHandlerType) -> aiohttp.ClientResponse:
    """A middleware that replaces the errors after which aiohttp repeats PUT and DELETE, which S3 makes unsafe."""
    try:
        return await handler(request)
    except aiohttp.ClientConnectorError:
        raise  # Nothing has been sent.
    except (aiohttp.ClientOSError, aiohttp.ServerDisconnectedError) as error:
        raise InterruptedWriteError from error


class CheckingConnector(aiohttp.TCPConnector):
    """Skips idle connections whose end has reached the kernel, but not yet the event loop."""

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self._used: WeakSet[object] = WeakSet()

    async def connect(self, req: aiohttp.ClientRequest, traces: Any, timeout: aiohttp.ClientTimeout) -> Connection:
        while True:
            connection = await super().connect(req, traces, timeout)
            if connection.protocol not in self._used:  # A new one may have TLS session tickets to read.
                self._used.add(connection.protocol)
                return connection
            if _is_quiet(connection):
                return connection
            connection.close()


def _is_quiet(connection: Connection) -> bool:
    """Return whether the connection is open with nothing to read. Between requests, a server sends only its end."""
    if connection.transport is None or (sock := connection.transport.get_extra_info("socket")) is None:
        return False
    poller = select.poll()
    poller.register(sock.fileno(), select.POLLIN)
    return not poller.poll(0)
