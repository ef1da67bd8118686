"""Publishes to an AMQP 0-9-1 exchange with publisher confirms."""

from __future__ import annotations

import logging
import ssl
from collections.abc import Sequence
from urllib.parse import quote

from aio_pika import Connection, DeliveryMode, Message
from aio_pika.abc import AbstractExchange
from aio_pika.exceptions import AMQPError, AuthenticationError, PublishError
from yarl import URL

from dataplane.notifications.brokers.address import BrokerAddress
from dataplane.notifications.brokers.publisher import BrokerError, BrokerMessage, wait_for_all

for _library in ("aio_pika", "aiormq"):
    logging.getLogger(_library).setLevel(logging.WARNING)  # Their debug messages include whole frames.


class AmqpPublisher:
    _exchange: AbstractExchange

    def __init__(self, address: BrokerAddress, credential: str, tls: ssl.SSLContext | None) -> None:
        self._address = address
        login = f"{quote(address.user, safe='')}:{quote(credential, safe='')}@" if address.user else ""
        url = f"{'amqps' if tls else 'amqp'}://{login}{address.servers[0]}/{quote(address.path, safe='')}"
        self._url, self._tls = URL(url), tls
        self._connection = Connection(self._url, ssl_context=tls)

    async def connect(self) -> None:
        if "cert_file" in self._address.options and not self._address.user:
            await self._sign_in_with_certificate()
        else:
            await self._connection.connect()
        channel = await self._connection.channel(publisher_confirms=True, on_return_raises=True)
        name = self._address.options.get("exchange", "")
        if exchange_type := self._address.options.get("exchange_type"):
            self._exchange = await channel.declare_exchange(
                name,
                exchange_type,
                durable=self._address.is_on("durable", default=True),
                auto_delete=self._address.is_on("auto_delete", default=False),
            )
        else:
            self._exchange = await channel.get_exchange(name) if name else channel.default_exchange

    async def publish(self, messages: Sequence[BrokerMessage]) -> None:
        routing_key = self._address.options.get("routing_key", "")
        mandatory = self._address.is_on("mandatory", default=True)
        try:
            await wait_for_all(
                self._exchange.publish(self._message(each), routing_key, mandatory=mandatory) for each in messages
            )
        except PublishError:
            raise BrokerError(
                f"no queue is bound to the exchange {self._exchange.name!r} for the routing key {routing_key!r}"
            ) from None

    async def close(self) -> None:
        await self._connection.close()

    async def _sign_in_with_certificate(self) -> None:
        """Sign in as `guest`, like any URL without a user, and use SASL EXTERNAL if the broker refuses that."""
        reasons = []
        for mechanism, description in (("plain", "as guest"), ("external", "with the certificate")):
            await self._connection.close()
            self._connection = Connection(self._url.with_query(auth=mechanism), ssl_context=self._tls)
            try:
                return await self._connection.connect()
            except AuthenticationError:
                reasons.append(f"cannot sign in {description}: the broker does not offer {mechanism.upper()}")
            except AMQPError as error:
                reasons.append(f"cannot sign in {description}: {error}")
        raise BrokerError("; ".join(reasons))

    def _message(self, message: BrokerMessage) -> Message:
        persistent = self._address.is_on("persistent", default=True)
        return Message(
            message.body,
            content_type="application/json",
            headers={"minio-bucket": message.key.partition("/")[0], "minio-event": message.event_name},
            delivery_mode=DeliveryMode.PERSISTENT if persistent else DeliveryMode.NOT_PERSISTENT,
        )
