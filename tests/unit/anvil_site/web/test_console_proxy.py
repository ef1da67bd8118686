"""Tests how the console reads the paths and host names that proxies send."""

from __future__ import annotations

from io import BytesIO
from typing import Any

import pytest
from django.core.exceptions import DisallowedHost
from starlette.responses import HTMLResponse
from starlette.types import Message

from anvil_site.web.console_proxy import ConsoleHandler, public_path
from anvil_site.web.shared_origin import isolate_from_console


@pytest.mark.parametrize("prefix", ["", "/minio/ui", "/admin", "/a"])
@pytest.mark.parametrize("path", ["/admin/", "/admin/login/", "/api/v1/token/", "/static/a.js"])
def test_a_proxy_may_remove_the_prefix_or_keep_it(prefix: str, path: str) -> None:
    assert public_path(path, prefix) == public_path(prefix + path, prefix) == prefix + path
    assert public_path("/", prefix) == f"{prefix}/"


def test_underscores_do_not_widen_the_allowed_hosts(settings: Any) -> None:
    def host_of(text: str) -> str:
        scope = {"method": "GET", "path": "/", "headers": [(b"host", text.encode())]}
        return ConsoleHandler.request_class(scope, BytesIO()).get_host()

    settings.ALLOWED_HOSTS = ["store_console", "a-b", "[::1]"]
    for host in ("store_console:9001", "A-B.", "[::1]", "[::1]:9001"):
        assert host_of(host) == host
    for host in ("a_b", "store_console/x", "store_console:1@other", ""):
        with pytest.raises(DisallowedHost):
            host_of(host)


@pytest.mark.parametrize("host", ["ui.example.com:8443", "ui.example.com", "second.example.com", "site.example.com"])
async def test_a_bucket_with_one_of_the_consoles_host_names_is_sandboxed(settings: Any, host: str) -> None:
    async def send(message: Message) -> None:
        headers.update(message.get("headers", ()))

    settings.FORCE_SCRIPT_NAME = "/console"
    settings.CSRF_TRUSTED_ORIGINS = ["https://ui.example.com:8443", "https://second.example.com"]
    headers: dict[bytes, bytes] = {}
    gateway: Any = isolate_from_console(HTMLResponse("<script></script>"), (b".example.com",))
    await gateway({"type": "http", "raw_path": b"/", "headers": [(b"host", host.encode())]}, None, send)
    assert (b"content-security-policy" in headers) == (host != "site.example.com")
