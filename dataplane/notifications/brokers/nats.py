"""Publishes to a NATS subject. JetStream confirms that it stored a message, and core NATS that it processed it."""

from __future__ import annotations

import ssl
from collections.abc import Sequence

from nats.aio.client import Client
from nats.errors import NoServersError

from dataplane.notifications.brokers.address import BrokerAddress
from dataplane.notifications.brokers.publisher import BrokerError, BrokerMessage, wait_for_all


class NatsPublisher:
    def __init__(self, address: BrokerAddress, credential: str, tls: ssl.SSLContext | None) -> None:
        self._address = address
        self._credential = credential or None
        self._tls = tls
        self._client = Client()
        self._error: Exception | None = None

    async def connect(self) -> None:
        user = self._address.user or None
        try:
            await self._client.connect(
                [f"nats://{server}" for server in self._address.servers],
                name="anvil",
                user=user,
                password=self._credential if user else None,
                token=None if user else self._credential,
                tls=self._tls,
                error_cb=self._record_error,
                # Reconnecting would buffer messages, and would use the addresses that the server advertises.
                allow_reconnect=False,
                max_reconnect_attempts=1,  # This also limits the first connection, and 0 means no limit.
                reconnect_time_wait=0,
            )
        except NoServersError as error:
            raise self._error or error from None
        self._error = None

    async def publish(self, messages: Sequence[BrokerMessage]) -> None:
        subject = self._address.path
        if self._address.is_on("jetstream", default=False):
            stream = self._client.jetstream()
            await wait_for_all(stream.publish(subject, each.body) for each in messages)
            return
        for each in messages:
            await self._client.publish(subject, each.body)
        # The client writes a PING ahead of the messages in its buffer, so only the second PONG confirms them.
        await self._client.flush()
        await self._client.flush()
        if self._error is not None:
            raise self._error  # The server reports a missing permission without closing the connection.
        if not self._client.is_connected:
            raise BrokerError("the connection was closed")

    async def close(self) -> None:
        await self._client.close()

    async def _record_error(self, error: Exception) -> None:
        self._error = error
