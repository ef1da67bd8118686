"""The interface that the module of each broker implements."""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import Awaitable, Iterable, Sequence
from typing import NamedTuple, Protocol

from dataplane.notifications.brokers.address import BrokerAddress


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
