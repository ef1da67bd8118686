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
from dataplane.notifications.brokers.publisher import BrokerError, BrokerMessage, wait_for_all

logging.getLogger("mqtt").setLevel(logging.ERROR)  # It warns whenever more than ten messages are in flight.


class _Client(Client):
    """A client that records negative acknowledgements, which aiomqtt treats as success."""

    rejection = ""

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
        await wait_for_all(self._client.publish(self._topic, each.body, qos=1) for each in messages)
        if self._client.rejection:
            raise BrokerError(f"publishing to {self._topic!r} was rejected: {self._client.rejection}")

    async def close(self) -> None:
        with suppress(MqttError):
            await self._connecting
        await self._client.__aexit__(None, None, None)
