"""The interface that the module of each broker implements."""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import Awaitable, Iterable, Sequence
from typing import Any, Final, NamedTuple, Protocol

from dataplane.notifications.brokers.address import BrokerAddress

CLOSED_BY_BROKER: Final = "the broker closed the connection"


class BrokerError(Exception):
    """The broker did not confirm all messages. The text contains no credential."""


class BrokerMessage(NamedTuple):
    key: str
    """The bucket and the object key, separated by a slash."""
    event_name: str
    body: bytes


class Publisher(Protocol):
    """One connection to a broker. It has one caller at a time, and is closed after any failure."""

    def __init__(self, address: BrokerAddress, credential: str, tls: ssl.SSLContext | None) -> None: ...

    async def connect(self) -> None: ...

    async def publish(self, messages: Sequence[BrokerMessage]) -> None:
        """Send the messages in order, and return only when the broker has confirmed all of them."""
        ...

    async def close(self) -> None:
        """Release all resources, even if `connect` failed or was cancelled."""
        ...


async def wait_for_all(confirmations: Iterable[Awaitable[object]]) -> None:
    """Wait until every confirmation has succeeded or failed, then raise the first failure."""
    for result in await asyncio.gather(*confirmations, return_exceptions=True):
        if isinstance(result, asyncio.CancelledError):
            raise BrokerError("the connection was closed")
        if isinstance(result, BaseException):
            raise result


class ConnectionFailure:
    """Passes a failure that a client library reports by callback to the operation that would otherwise time out."""

    def __init__(self) -> None:
        self._reason: asyncio.Future[str] = asyncio.get_running_loop().create_future()

    def report(self, reason: str) -> None:
        """Record a failure, unless there has been one already."""
        if not self._reason.done():
            self._reason.set_result(reason)

    async def guard(self, operation: Awaitable[object]) -> None:
        """Wait for the operation, but cancel it and raise `BrokerError` as soon as there is a failure."""
        task: asyncio.Future[Any] = asyncio.ensure_future(operation)
        try:
            await asyncio.wait([task, self._reason], return_when=asyncio.FIRST_COMPLETED)
        finally:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)
        if self._reason.done():
            raise BrokerError(self._reason.result())
        task.result()
