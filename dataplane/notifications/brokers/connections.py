"""Keeps one connection to each broker that is in use, and replaces it after a failure."""

from __future__ import annotations

import asyncio
import pkgutil
import ssl
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final
from urllib.parse import quote

from dataplane.notifications.brokers.address import BrokerAddress, parse_broker_url, require_library
from dataplane.notifications.brokers.publisher import BrokerError, BrokerMessage, Publisher

IDLE_SECONDS: Final = 60.0
"""The time after which an unused connection is closed. This also covers destinations that were changed or deleted."""
_CLOSE_SECONDS: Final = 90.0
_SHUTDOWN_SECONDS: Final = 2.0

_PUBLISHERS: Final = {
    "kafka": "dataplane.notifications.brokers.kafka:KafkaPublisher",
    "amqp": "dataplane.notifications.brokers.amqp:AmqpPublisher",
    "nats": "dataplane.notifications.brokers.nats:NatsPublisher",
    "mqtt": "dataplane.notifications.brokers.mqtt:MqttPublisher",
}


@dataclass(slots=True)
class _Connection:
    url: str
    credential: str = field(repr=False)
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    publisher: Publisher | None = None
    idle_timer: asyncio.TimerHandle | None = None
    close_reason: str = ""


class BrokerConnections:
    def __init__(self) -> None:
        self._connections: dict[tuple[str, str], _Connection] = {}
        self._closing: set[asyncio.Task[None]] = set()

    async def publish(
        self, url: str, credential: str, messages: Sequence[BrokerMessage], *, timeout_seconds: float
    ) -> None:
        """Return when the broker has confirmed all messages, or raise `BrokerError`."""
        connection = self._connections.setdefault((url, credential), _Connection(url, credential))
        async with connection.lock:
            if connection.close_reason:  # Waiting callers share a failure instead of timing out in turn.
                raise BrokerError(connection.close_reason)
            if connection.idle_timer is not None:
                connection.idle_timer.cancel()
            try:
                await _publish(connection, messages, timeout_seconds)
            except asyncio.CancelledError:
                self._discard(connection)
                raise
            except Exception as error:  # The libraries have no common base class for their errors.
                self._discard(connection, _describe(error, credential))
                raise BrokerError(connection.close_reason) from None
            connection.idle_timer = asyncio.get_running_loop().call_later(IDLE_SECONDS, self._discard, connection)

    async def close(self) -> None:
        for connection in list(self._connections.values()):
            self._discard(connection)
        with suppress(TimeoutError):
            await asyncio.wait_for(asyncio.gather(*self._closing, return_exceptions=True), _SHUTDOWN_SECONDS)

    def _discard(self, connection: _Connection, reason: str = "the connection was closed") -> None:
        """Close the connection in the background, because that can take long if the broker does not respond."""
        if connection.close_reason:
            return
        connection.close_reason = reason
        del self._connections[connection.url, connection.credential]
        if connection.idle_timer is not None:
            connection.idle_timer.cancel()
        if connection.publisher is not None:
            task = asyncio.create_task(_close(connection.publisher))
            self._closing.add(task)
            task.add_done_callback(self._closing.discard)


async def _publish(connection: _Connection, messages: Sequence[BrokerMessage], timeout_seconds: float) -> None:
    if connection.publisher is None:
        address = parse_broker_url(connection.url)
        publisher_class = await asyncio.to_thread(_load_publisher, address.kind)
        tls = await asyncio.to_thread(_tls_context, address) if address.tls else None
        connection.publisher = publisher_class(address, connection.credential, tls)
        async with asyncio.timeout(timeout_seconds):
            await connection.publisher.connect()
    async with asyncio.timeout(timeout_seconds):
        await connection.publisher.publish(messages)


async def _close(publisher: Publisher) -> None:
    with suppress(Exception):  # A broken connection often cannot be closed cleanly.
        await asyncio.wait_for(publisher.close(), _CLOSE_SECONDS)


def _load_publisher(kind: str) -> type[Publisher]:
    require_library(kind)
    publisher_class: type[Publisher] = pkgutil.resolve_name(_PUBLISHERS[kind])
    return publisher_class


def _tls_context(address: BrokerAddress) -> ssl.SSLContext:
    files = {name: path for name, path in address.options.items() if name.endswith("_file")}
    try:
        context = ssl.create_default_context(cafile=files.get("ca_file"))
        if "cert_file" in files:
            # Without a password argument, OpenSSL would prompt for that of an encrypted key.
            context.load_cert_chain(files["cert_file"], files.get("key_file"), password="")
    except OSError as error:
        raise BrokerError(f"cannot load {' or '.join(files.values())}: {error}") from None
    if not address.is_on("tls_verify", default=True):
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    return context


def _describe(error: Exception, credential: str) -> str:
    if isinstance(error, TimeoutError):
        return "the request timed out"
    text = str(error) if isinstance(error, BrokerError) else f"{type(error).__name__}: {error}"
    return text.replace(credential, "***").replace(quote(credential, safe=""), "***") if credential else text
