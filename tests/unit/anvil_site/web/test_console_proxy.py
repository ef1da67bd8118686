"""Tests how the console reads the paths and host names that proxies send."""

from __future__ import annotations

from io import BytesIO
from typing import Any

import pytest
from django.core.exceptions import DisallowedHost

from anvil_site.web.console_proxy import ConsoleHandler, public_path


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
