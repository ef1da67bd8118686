"""Determines the console URL to redirect a browser to when it opens the S3 port."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv6Address, ip_address
from typing import Any, Final
from urllib.parse import urlsplit

from django.http.request import validate_host

PROXY_HEADERS: Final = frozenset((b"forwarded", b"via", b"x-forwarded-for", b"x-forwarded-host", b"x-forwarded-proto"))
_WILDCARD_HOSTS: Final = ("0.0.0.0", "::", "")  # noqa: S104 - compared, not bound


@dataclass(frozen=True, slots=True)
class ConsoleAddress:
    """The bound addresses of the API and console listeners, as `host:port`."""

    api: str
    console: str
    allowed_hosts: Sequence[str]
    """The host names that the console accepts."""
    origins: Sequence[str] = ()
    """The URLs at which a proxy serves the console (ADMIN_TRUSTED_ORIGINS)."""
    scheme: str = "http"
    """The scheme of both listeners."""

    def url_for(self, scope: Mapping[str, Any]) -> str:
        """Return the console URL for an unsigned `GET /`, or "" unless the client is a browser that can reach it."""
        headers = dict(scope["headers"])
        if scope["method"] != "GET" or b"text/html" not in headers.get(b"accept", b""):
            return ""
        return self._same_host_url(scope, headers) or next(
            (f"{origin.rstrip('/')}/admin/" for origin in self.origins), ""
        )

    def _same_host_url(self, scope: Mapping[str, Any], headers: Mapping[bytes, bytes]) -> str:
        """Return the console URL on the host that the browser used for the S3 port.

        Return "" if the request came through a proxy or the console is bound to another address.
        """
        if scope.get("scheme") not in ("http", self.scheme) or not PROXY_HEADERS.isdisjoint(headers):
            return ""
        try:
            requested = urlsplit(f"//{headers.get(b'host', b'').decode('ascii')}")
            host, port = requested.hostname, requested.port or (443 if scope["scheme"] == "https" else 80)
        except ValueError:
            return ""
        console, api = urlsplit(f"//{self.console}"), urlsplit(f"//{self.api}")
        if not host or port != api.port or not validate_host(host, list(self.allowed_hosts)):
            return ""
        if (console.hostname or "") not in _WILDCARD_HOSTS and not _is_same_address(
            console.hostname or "", scope.get("server")
        ):
            return ""
        return f"{self.scheme}://{f'[{host}]' if ':' in host else host}:{console.port}/admin/"


def _is_same_address(console: str, server: Sequence[Any] | None) -> bool:
    """Return whether the request arrived at the IP address that the console is bound to."""
    if not server:
        return False
    try:
        found = ip_address(server[0])
        if isinstance(found, IPv6Address):
            found = found.ipv4_mapped or found
        return found.is_loopback if console == "localhost" else found == ip_address(console)
    except ValueError:
        return False
