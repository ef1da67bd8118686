"""Publishes to a Kafka topic, and waits for the acknowledgement of all in-sync replicas."""

from __future__ import annotations

import logging
import ssl
from collections.abc import Sequence
from fnmatch import fnmatchcase
from typing import Any, Final

from aiokafka import AIOKafkaProducer

from dataplane.notifications.brokers.address import BrokerAddress, Server
from dataplane.notifications.brokers.publisher import BrokerError, BrokerMessage, wait_for_all

_REQUEST_TIMEOUT_MILLISECONDS: Final = 8000
_RETRY_MILLISECONDS: Final = 500

logging.getLogger("aiokafka").setLevel(logging.WARNING)  # Its debug messages include SASL requests.


class KafkaPublisher:
    def __init__(self, address: BrokerAddress, credential: str, tls: ssl.SSLContext | None) -> None:
        self._address = address
        self._producer = AIOKafkaProducer(
            bootstrap_servers=[str(server) for server in address.servers],
            client_id="anvil",
            acks="all",
            compression_type=address.options.get("compression"),
            request_timeout_ms=_REQUEST_TIMEOUT_MILLISECONDS,
            retry_backoff_ms=_RETRY_MILLISECONDS,
            security_protocol=("SASL_" if address.user else "") + ("SSL" if tls else "PLAINTEXT"),
            ssl_context=tls,
            sasl_mechanism=address.options.get("sasl", "plain").upper(),
            sasl_plain_username=address.user,
            sasl_plain_password=credential,
        )
        # The client resolves a broker's ID through this method before every connection except the first.
        self._cluster = self._producer.client.cluster
        self._find_broker = self._cluster.broker_metadata
        self._cluster.broker_metadata = self._find_allowed_broker

    async def connect(self) -> None:
        await self._producer.start()

    async def publish(self, messages: Sequence[BrokerMessage]) -> None:
        advertised = (Server(broker.host, broker.port) for broker in self._cluster.brokers())
        if refused := sorted(str(server) for server in advertised if not self._is_allowed(server)):
            raise BrokerError(
                f"the cluster advertises {', '.join(refused)}, which the URL does not allow; "
                "extend its list of servers or its option 'advertised'"
            )
        topic = self._address.path
        await wait_for_all([await self._producer.send(topic, each.body, each.key.encode()) for each in messages])

    async def close(self) -> None:
        # `stop` first flushes, which never ends while a partition's leader is unreachable. The task is retried anyway.
        try:
            await self._producer._sender.close()
        finally:
            await self._producer.stop()

    def _find_allowed_broker(self, broker_id: object) -> Any:
        broker = self._find_broker(broker_id)
        return broker if broker is not None and self._is_allowed(Server(broker.host, broker.port)) else None

    def _is_allowed(self, server: Server) -> bool:
        """Return whether the operator chose this address. Like an HTTP redirect, an advertised one could be any."""
        server = server._replace(host=server.host.lower())
        patterns = self._address.options.get("advertised", "").lower().replace("[", "[[]").split(",")
        return server in self._address.servers or any(fnmatchcase(str(server), pattern) for pattern in patterns)
