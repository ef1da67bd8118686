"""Publishes to an MQTT topic with QoS 1."""

from __future__ import annotations

import asyncio
import logging
import secrets
import ssl
from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from aiomqtt import Client, MqttError, ProtocolVersion

from dataplane.notifications.brokers.address import BrokerAddress
from dataplane.notifications.brokers.publisher import (
    CLOSED_BY_BROKER,
    BrokerError,
    BrokerMessage,
    ConnectionFailure,
    wait_for_all,
)

logging.getLogger("mqtt").setLevel(logging.ERROR)  # It warns whenever more than ten messages are in flight.


class _Client(Client):
    """A client that handles what aiomqtt ignores: Receive Maximum, disconnections and negative acknowledgements."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self.failure = ConnectionFailure()
        self.rejection = ""
        self._disconnected.add_done_callback(self._report_disconnection)

    def _on_connect(self, client: Any, userdata: Any, flags: Any, reason_code: Any, properties: Any = None) -> None:
        # The limit of paho-mqtt cannot be changed once the connection is open.
        if receive_maximum := getattr(properties, "ReceiveMaximum", None):
            self._outgoing_calls_sem = asyncio.Semaphore(receive_maximum)
        super()._on_connect(client, userdata, flags, reason_code, properties)

    def _on_disconnect(self, client: Any, userdata: Any, flags: Any, reason_code: Any, properties: Any = None) -> None:
        if not self._connected.done() and self._lock.locked():
            advice = "check the port, the TLS settings and the option version"
            self._connected.set_exception(MqttError(f"{CLOSED_BY_BROKER} during the handshake; {advice}"))
        elif self._connected.done() and not self._connected.cancelled():
            has_reason = flags.is_disconnect_packet_from_server
            self.failure.report(f"{CLOSED_BY_BROKER}: {reason_code}" if has_reason else CLOSED_BY_BROKER)
            super()._on_disconnect(client, userdata, flags, reason_code, properties)

    def _report_disconnection(self, disconnected: asyncio.Future[None]) -> None:
        """Report the errors of the socket, which do not always reach `_on_disconnect`."""
        if not disconnected.cancelled() and (error := disconnected.exception()):
            self.failure.report(f"the connection failed: {error}")

    def _on_publish(self, client: Any, userdata: Any, mid: int, reason_code: Any, properties: Any) -> None:
        if reason_code.is_failure:
            self.rejection = str(reason_code)
        super()._on_publish(client, userdata, mid, reason_code, properties)


class _TlsSocket(ssl.SSLSocket):
    """A socket that closes itself after a failed handshake, which paho-mqtt leaves to the garbage collector."""

    def do_handshake(self, block: bool = False) -> None:
        try:
            super().do_handshake(block)
        except OSError:
            self.close()
            raise


class MqttPublisher:
    _connecting: asyncio.Task[_Client]

    def __init__(self, address: BrokerAddress, credential: str, tls: ssl.SSLContext | None) -> None:
        self._topic = address.path
        if tls is not None:
            tls.sslsocket_class = _TlsSocket
        [server] = address.servers
        self._client = _Client(
            server.host,
            server.port,
            identifier=f"anvil{secrets.token_hex(8)}",
            username=address.user or None,
            password=credential or None,
            protocol=ProtocolVersion.V311 if address.options.get("version") == "3.1.1" else ProtocolVersion.V5,
            tls_context=tls,
        )

    async def connect(self) -> None:
        # The client connects in a thread, which cannot be cancelled. `close` waits for it, so no connection leaks.
        self._connecting = asyncio.create_task(self._client.__aenter__())
        await asyncio.shield(self._connecting)

    async def publish(self, messages: Sequence[BrokerMessage]) -> None:
        confirmations = (self._client.publish(self._topic, each.body, qos=1) for each in messages)
        await self._client.failure.guard(wait_for_all(confirmations))
        if self._client.rejection:
            raise BrokerError(f"publishing to {self._topic!r} was rejected: {self._client.rejection}")

    async def close(self) -> None:
        with suppress(MqttError):
            await self._connecting
        await self._client.__aexit__(None, None, None)
