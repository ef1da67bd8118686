"""Messages on their way to real sockets: what takes them, what does not, and what a hanging receiver costs others."""

from __future__ import annotations

import socket
from collections.abc import Iterator

import pytest

from dataplane.notifications.delivery import RETRY, DeliveryError, WebhookEndpoint, WebhookSender
from tests.support.doubles.memory_tasks import ManualClock
from tests.support.doubles.no_connections import no_connections
from tests.support.programs.webhook_receiver import is_signed, webhook_receiver

MESSAGE = {"Records": [{"eventName": "ObjectCreated:Put"}]}


class Webhooks:
    def __init__(self, *urls: str) -> None:
        self.urls = urls
        self.reports: list[str] = []

    async def webhook(self, webhook_id: int) -> WebhookEndpoint | None:
        return WebhookEndpoint(self.urls[webhook_id], "secret") if webhook_id < len(self.urls) else None

    async def report(self, webhook_id: int, error: str) -> None:
        self.reports.append(error)


@pytest.fixture
def hanging_url() -> Iterator[str]:
    """Takes connections and says nothing."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield f"http://127.0.0.1:{server.getsockname()[1]}/"


async def test_2xx_takes_a_message_and_nothing_else_does() -> None:
    with webhook_receiver([201, 500, 302]) as receiver:
        notify = WebhookSender(Webhooks(receiver.url + "?for=me"))
        await notify.run({"webhook": 0, "message": MESSAGE})
        await notify.close()
        for status in (500, 302):
            fresh = WebhookSender(Webhooks(receiver.url))
            with pytest.raises(DeliveryError, match=f"answered {status}"):
                await fresh.run({"webhook": 0, "message": MESSAGE})
            await fresh.close()
        assert receiver.messages == [MESSAGE]
        assert [path for path, _, _ in receiver.requests] == ["/events?for=me", "/events", "/events"]
        assert all(is_signed("secret", header, body) for _, header, body in receiver.requests)


async def test_a_webhook_that_is_gone_ends_the_task() -> None:
    notify = WebhookSender(Webhooks())
    await notify.run({"webhook": 0, "message": MESSAGE})
    await notify.close()


@pytest.mark.parametrize(
    ("url", "port"),
    [("http://[2001:db8::1]/a", 80), ("https://[2001:db8::1]/a", 443), ("https://[2001:db8::1]:8443/a", 8443)],
)
async def test_an_ipv6_address_keeps_its_last_group(url: str, port: int, monkeypatch: pytest.MonkeyPatch) -> None:
    connected = no_connections(monkeypatch)
    notify = WebhookSender(Webhooks(url))
    with pytest.raises(DeliveryError, match="is unreachable"):
        await notify.run({"webhook": 0, "message": MESSAGE})
    assert ("2001:db8::1", port) in connected  # threads that outlive another test may connect too
    await notify.close()


async def test_one_that_hangs_is_left_alone_for_a_while(hanging_url: str) -> None:
    class TickingClock(ManualClock):
        def monotonic(self) -> float:
            self.seconds += 1
            return self.seconds

    clock = TickingClock()
    with webhook_receiver() as receiver:
        notify = WebhookSender(Webhooks(hanging_url, receiver.url), timeout_seconds=0.1, clock=clock)
        for reason in ("did not answer within", "not attempted"):
            with pytest.raises(DeliveryError, match=reason):
                await notify.run({"webhook": 0, "message": MESSAGE})
        await notify.run({"webhook": 1, "message": MESSAGE})
        assert receiver.messages == [MESSAGE]
        clock.seconds += 10
        with pytest.raises(DeliveryError, match="did not answer within"):
            await notify.run({"webhook": 0, "message": MESSAGE})
        await notify.close()


def test_a_message_is_tried_for_a_day_and_a_bit() -> None:
    waits = [RETRY.after_failure(tries, 0.5) for tries in range(1, 37)]
    assert waits[-1] is None
    assert 24 < sum(wait for wait in waits if wait) / 3600 < 25
