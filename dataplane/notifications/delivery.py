"""Delivers messages to webhooks and brokers, retrying for about a day.

Any 2xx response acknowledges the message, and redirects are not followed. A message can arrive twice if a response is
lost, and retries can reorder messages.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any, Protocol
from urllib.parse import urlsplit

from anvil.s3.backoff import Backoff
from dataplane.metadata.tasks.kinds import TaskKind as Kind
from dataplane.net.http_client import CallPool, HttpCall, ServerUnreachableError
from dataplane.notifications.brokers.address import (
    HTTP_KIND,
    destination_kind,
    parse_broker_url,
)
from dataplane.notifications.brokers.connections import BrokerConnections
from dataplane.notifications.brokers.publisher import BrokerError, BrokerMessage
from dataplane.notifications.messages import SIGNATURE_HEADER, message_body, signature
from dataplane.runtime.circuit_breaker import CircuitBreaker
from dataplane.runtime.clock import SYSTEM_CLOCK, Clock
from dataplane.tasks.registry import FailedWithPriority, TaskDefinition, TaskPayload
from dataplane.tasks.rules import RetryPolicy
from dataplane.telemetry import metrics

CONCURRENCY = 16
TIMEOUT_SECONDS = 10.0
RETRY = RetryPolicy(Backoff(first_seconds=1.0, factor=3.0, max_seconds=3600.0), max_attempts=36)
"""The retry policy. The delay grows to one hour, and all attempts together take a little over a day."""

COOLDOWN_FACTOR = 10.0
"""The pause after a failed delivery, as a multiple of the time the failure took.

It prevents a hanging webhook from starving the others.
"""


@dataclass(frozen=True, slots=True)
class WebhookEndpoint:
    url: str = field(repr=False)
    secret: str = field(repr=False)
    credential: str = field(default="", repr=False)
    """The bearer token of an HTTP receiver, or the password or token of a broker."""
    is_known_to_work: bool = False
    """Whether the latest attempt succeeded, so that another success need not be reported."""
    name: str = ""
    """The tenant and name, by which a failed task refers to the webhook."""

    @property
    def host(self) -> str:
        """The host for log messages. The rest of the URL may contain the receiver's secrets."""
        if destination_kind(self.url) != HTTP_KIND:
            return ",".join(map(str, parse_broker_url(self.url).servers))
        return urlsplit(self.url).netloc


class WebhookSource(Protocol):
    async def webhook(self, webhook_id: int) -> WebhookEndpoint | None:
        """Return the webhook, or None if it is deleted or disabled. Raise `TaskPostponed` if it is paused."""
        ...

    async def report(self, webhook_id: int, error: str) -> None:
        """Record the outcome of a delivery. `error` is "" for a success."""
        ...


class DeliveryError(FailedWithPriority):
    """A delivery failed. Its retries have lower priority than messages that have not been attempted."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason, priority=1)


class WebhookSender:
    def __init__(
        self,
        webhooks: WebhookSource,
        *,
        timeout_seconds: float = TIMEOUT_SECONDS,
        clock: Clock = SYSTEM_CLOCK,
    ) -> None:
        self._webhooks = webhooks
        self._clock = clock
        self._breaker = CircuitBreaker()
        self._client = WebhookClient(timeout_seconds=timeout_seconds, clock=clock)

    async def close(self) -> None:
        await self._client.close()

    def task_kinds(self) -> list[TaskDefinition]:
        return [
            TaskDefinition(Kind.NOTIFY_WEBHOOK, self.run, retry=RETRY, concurrency=CONCURRENCY),
            TaskDefinition(Kind.PUBLISH_EVENTS, self.publish, retry=RETRY, concurrency=CONCURRENCY),
        ]

    async def run(self, payload: TaskPayload) -> None:
        """Deliver the payload {"webhook": <id>, "message": {...}}. Raises `DeliveryError` on failure."""
        webhook_id, message = int(payload["webhook"]), payload["message"]
        events = len(message.get("Records", ("a test event",)))
        webhook = await self._webhooks.webhook(webhook_id)
        if webhook is None:
            return
        async with self._attempt(webhook_id, webhook, events):
            await self._client.post(webhook, [message])

    async def publish(self, payload: TaskPayload) -> None:
        """Deliver the payload {"webhook": <id>, "messages": [...]} in order. Raises `DeliveryError` on failure."""
        webhook_id, messages = int(payload["webhook"]), payload["messages"]
        webhook = await self._webhooks.webhook(webhook_id)
        if webhook is None:
            return
        async with self._attempt(webhook_id, webhook, len(messages)):
            await self._client.send(webhook, messages)

    @asynccontextmanager
    async def _attempt(self, webhook_id: int, webhook: WebhookEndpoint, events: int) -> AsyncIterator[None]:
        """Enforce the webhook's cooldown, and record the outcome of a delivery."""
        began = self._clock.monotonic()
        if self._breaker.is_open(webhook_id, began):
            raise DeliveryError(f"not attempted: the webhook {webhook.name} failed a moment ago")
        try:
            yield
        except DeliveryError as error:
            ended = self._clock.monotonic()
            self._breaker.open_for(webhook_id, ended, COOLDOWN_FACTOR * min(ended - began, TIMEOUT_SECONDS))
            metrics.NOTIFICATIONS.labels("failed").inc(events)
            await self._webhooks.report(webhook_id, str(error))
            raise DeliveryError(f"the webhook {webhook.name}: {error}") from error
        self._breaker.record_success(webhook_id)
        metrics.NOTIFICATIONS.labels("delivered").inc(events)
        if not webhook.is_known_to_work:
            await self._webhooks.report(webhook_id, "")


class WebhookClient:
    """Makes single attempts to send messages to HTTP endpoints and brokers. A failure raises `DeliveryError`."""

    def __init__(self, *, timeout_seconds: float = TIMEOUT_SECONDS, clock: Clock = SYSTEM_CLOCK) -> None:
        self._timeout_seconds = timeout_seconds
        self._clock = clock
        # Keep spare threads, because a DNS lookup can outlast the timeout and must not block other deliveries.
        self._calls = CallPool(4 * CONCURRENCY, "webhook")
        self._brokers = BrokerConnections()

    async def close(self) -> None:
        await self._brokers.close()
        self._calls.close()

    async def send(self, webhook: WebhookEndpoint, messages: Sequence[Mapping[str, Any]]) -> None:
        """Send messages in order. Those for a broker need the fields `Key` and `EventName`."""
        send = self.post if destination_kind(webhook.url) == HTTP_KIND else self._send_to_broker
        await send(webhook, messages)

    async def _send_to_broker(self, webhook: WebhookEndpoint, messages: Sequence[Mapping[str, Any]]) -> None:
        encoded = [BrokerMessage(each["Key"], each["EventName"], message_body(each)) for each in messages]
        try:
            await self._brokers.publish(webhook.url, webhook.credential, encoded, timeout_seconds=self._timeout_seconds)
        except BrokerError as error:
            raise DeliveryError(f"the broker {webhook.host} did not confirm the events: {error}") from None

    async def post(self, webhook: WebhookEndpoint, messages: Sequence[Mapping[str, Any]]) -> None:
        """Post every message, so that one which the receiver always rejects does not hold back the later ones."""
        statuses = [await self._post_body(webhook, message_body(message)) for message in messages]
        if rejected := [status for status in statuses if not 200 <= status < 300]:
            raise DeliveryError(f"{webhook.host} answered {rejected[0]}; only 2xx acknowledges a message")

    async def _post_body(self, webhook: WebhookEndpoint, body: bytes) -> int:
        headers = {SIGNATURE_HEADER: signature(webhook.secret, body, int(self._clock.now().timestamp()))}
        if token := webhook.credential:
            headers["Authorization"] = token if " " in token else f"Bearer {token}"
        request = HttpCall(webhook.url, body, headers, timeout_seconds=self._timeout_seconds)
        try:
            return (await request.send(self._calls)).status
        except ServerUnreachableError as error:
            raise DeliveryError(str(error)) from error
