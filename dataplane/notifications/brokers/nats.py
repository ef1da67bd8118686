"""Publishes to a NATS subject. JetStream confirms that it stored a message, and core NATS that it processed it."""

from __future__ import annotations

import random
import ssl
from collections.abc import Sequence
from contextlib import suppress

from nats.aio.client import Client
from nats.errors import Error, NoServersError, UnexpectedEOF

from dataplane.notifications.brokers.address import BrokerAddress, Server
from dataplane.notifications.brokers.publisher import (
    CLOSED_BY_BROKER,
    BrokerError,
    BrokerMessage,
    ConnectionFailure,
    wait_for_all,
)


class NatsPublisher:
    def __init__(self, address: BrokerAddress, credential: str, tls: ssl.SSLContext | None) -> None:
        self._address = address
        self._credential = credential or None
        self._tls = tls
        self._client = Client()
        self._failure = ConnectionFailure()
        self._connect_error: Exception | None = None

    async def connect(self) -> None:
        """Try the servers in random order. The client itself would give up after the first failed handshake."""
        reasons = []
        for server in random.sample(self._address.servers, len(self._address.servers)):
            try:
                return await self._connect_to(server)
            except (OSError, Error) as error:
                cause = self._connect_error if isinstance(error, NoServersError) else error
                reasons.append(f"{server}: {'no response' if isinstance(cause, TimeoutError) else cause}")
        raise BrokerError("; ".join(reasons))

    async def publish(self, messages: Sequence[BrokerMessage]) -> None:
        await self._failure.guard(self._publish(messages))

    async def close(self) -> None:
        await self._client.close()

    async def _connect_to(self, server: Server) -> None:
        try:
            await self._open(server, tls_first=False)
        except (TimeoutError, Error) as error:
            # A server with `handshake_first` sends no greeting before TLS has started, so either side times out.
            if self._tls is None or not (isinstance(error, TimeoutError) or "expecting INFO" in str(error)):
                raise
            await self._open(server, tls_first=True)

    async def _open(self, server: Server, *, tls_first: bool) -> None:
        with suppress(OSError, Error):
            await self._client.close()
        self._client, self._failure = Client(), ConnectionFailure()
        user = self._address.user or None
        await self._client.connect(
            [f"nats://{server}"],
            name="anvil",
            user=user,
            password=self._credential if user else None,
            token=None if user else self._credential,
            tls=self._tls,
            tls_handshake_first=tls_first,
            error_cb=self._on_error,
            closed_cb=self._on_close,
            # Reconnecting would buffer messages, and would use the addresses that the server advertises.
            allow_reconnect=False,
            max_reconnect_attempts=1,  # This also limits the first connection, and 0 means no limit.
            reconnect_time_wait=0,
        )

    async def _publish(self, messages: Sequence[BrokerMessage]) -> None:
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
        if not self._client.is_connected:
            raise BrokerError(CLOSED_BY_BROKER)

    async def _on_error(self, error: Exception) -> None:
        if not self._client.is_connected:
            self._connect_error = error
        elif isinstance(error, OSError | UnexpectedEOF):
            self._failure.report(f"{CLOSED_BY_BROKER}: {self._client.last_error or error}")
        else:
            self._failure.report(str(error))  # The server reports a missing permission without disconnecting.

    async def _on_close(self) -> None:
        self._failure.report(f"{CLOSED_BY_BROKER}: {self._client.last_error}")
