"""Which requests to the S3 port lead to the console: those of browsers that can reach it."""

from __future__ import annotations

from typing import Any

import pytest

from anvil_site.asgi import api_application
from anvil_site.web.console_address import ConsoleAddress

BROWSER = b"text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8"


def led_to(
    *,
    console: str = "127.0.0.1:50052",
    host: bytes = b"127.0.0.1:50051",
    server: str = "127.0.0.1",
    accept: bytes = BROWSER,
    method: str = "GET",
    scheme: str = "http",
    more: tuple[tuple[bytes, bytes], ...] = (),
    allowed: tuple[str, ...] = ("*",),
    origins: tuple[str, ...] = (),
) -> str:
    scope = {
        "method": method,
        "scheme": scheme,
        "headers": [(b"host", host), (b"accept", accept), *more],
        "server": (server, 50051),
    }
    return ConsoleAddress("0.0.0.0:50051", console, allowed, origins).url_for(scope)


def test_a_browser_on_the_nodes_machine() -> None:
    assert led_to() == "http://127.0.0.1:50052/admin/"
    assert led_to(host=b"localhost:50051") == "http://localhost:50052/admin/"
    assert led_to(host=b"[::1]:50051", server="::1", console="[::1]:50052") == "http://[::1]:50052/admin/"
    assert led_to(server="::ffff:127.0.0.1") == "http://127.0.0.1:50052/admin/"


def test_a_browser_elsewhere_where_the_console_listens_for_it() -> None:
    there: dict[str, Any] = {"host": b"store.lan:50051", "server": "10.0.0.7"}
    assert led_to(**there) == "", "the console is on the loopback interface"
    assert led_to(**there, console="0.0.0.0:50052") == "http://store.lan:50052/admin/"
    assert led_to(**there, console="10.0.0.7:50052") == "http://store.lan:50052/admin/"
    assert led_to(**there, console="0.0.0.0:50052", allowed=("console.lan",)) == "", "it would be refused there"


def test_a_browser_behind_a_proxy_that_serves_the_console_too() -> None:
    public = {"origins": ("https://console.example.com",)}
    forwarded = ((b"x-forwarded-proto", b"https"),)
    assert led_to(host=b"s3.example.com", more=forwarded, **public) == "https://console.example.com/admin/"
    assert led_to(**public) == "http://127.0.0.1:50052/admin/", "on the node's own machine the console is nearer"
    assert led_to(accept=b"*/*", more=forwarded, **public) == ""


@pytest.mark.parametrize(
    "request_",
    [
        {"accept": b"*/*"},
        {"accept": b""},
        {"method": "HEAD"},
        {"scheme": "https"},
        {"host": b"s3.example.com"},
        {"host": b"127.0.0.1:99999999"},
        {"host": b""},
        {"more": ((b"x-forwarded-for", b"10.0.0.9"),)},
    ],
)
def test_programs_and_proxies_are_not_led(request_: dict[str, Any]) -> None:
    assert led_to(**request_) == ""


async def test_only_the_bare_address_leads_there() -> None:
    async def page(scope: Any, receive: Any, send: Any) -> None:
        await send({"type": "http.response.start", "status": 200, "headers": []})

    async def status_of(path: str, *headers: tuple[bytes, bytes]) -> int:
        sent: list[Any] = []

        async def send(message: Any) -> None:
            sent.append(message)

        scope = {"type": "http", "method": "GET", "path": path, "query_string": b"", "headers": list(headers)}
        application = api_application(page, page, page, bucket_domains=(), console_url=lambda scope: "http://c/")
        await application(scope, None, send)
        return int(sent[0]["status"])

    assert await status_of("/") == 307
    assert await status_of("/health") == await status_of("/photos") == 200
    assert await status_of("/", (b"authorization", b"AWS4-HMAC-SHA256 ...")) == 200
