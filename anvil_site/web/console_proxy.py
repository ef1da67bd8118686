"""Adapts console requests to a reverse proxy, which may remove a path prefix, replace Host, or cache responses."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from urllib.parse import urlsplit

from django.conf import settings
from django.core.exceptions import DisallowedHost
from django.core.handlers.asgi import ASGIHandler, ASGIRequest
from django.http import HttpRequest, HttpResponseBase
from django.http.request import split_domain_port, validate_host
from starlette.datastructures import Headers, MutableHeaders
from starlette.types import ASGIApp, Message, Receive, Scope, Send

_ROOTS = ("/admin/", "/api/", "/static/")


def public_path(path: str, prefix: str) -> str:
    """Return the path with the console's prefix, which the proxy may have removed or passed on."""
    rest = path.removeprefix(prefix)
    # With a prefix such as /admin, a path that starts with it may also be one of the console's own.
    has_prefix = rest.startswith(_ROOTS) or (rest[:1] in ("", "/") and not path.startswith(_ROOTS))
    return prefix + ((rest or "/") if has_prefix else path)


class _Request(ASGIRequest):
    def get_host(self) -> str:
        """Also accept underscores, which are common in the names of containers and of nginx's upstreams."""
        host: str = self._get_raw_host()  # type: ignore[attr-defined]
        if not _is_allowed(host):
            raise DisallowedHost(f"The host {host[:300]!r} is invalid, or is not in ADMIN_ALLOWED_HOSTS.")
        return host


class ConsoleHandler(ASGIHandler):
    request_class = _Request

    async def get_response_async(self, request: HttpRequest) -> HttpResponseBase:
        """Finish a POST even if its client disconnects, as in a double click, so that the result is recorded."""
        if request.method != "POST":
            return await super().get_response_async(request)
        task = asyncio.ensure_future(super().get_response_async(request))
        try:
            return await asyncio.shield(task)
        except asyncio.CancelledError:
            await asyncio.wait([task])
            raise


def _is_allowed(host: str) -> bool:
    domain = split_domain_port(host.replace("_", "-"))[0] and host.lower()
    if domain and not domain.endswith("]"):
        domain = domain.rsplit(":", 1)[0].removesuffix(".")
    return bool(domain) and validate_host(domain, settings.ALLOWED_HOSTS)


class ConsoleProxyMiddleware:
    """ASGI middleware that restores the browser's Host header and keeps responses out of shared caches."""

    def __init__(self, console: ASGIApp, origins: Sequence[str]) -> None:
        self._console = console
        self._origins = frozenset(origin.lower() for origin in origins)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        headers = MutableHeaders(scope=scope)
        if (host := self._browser_host(headers)) and _is_allowed(host) and _is_allowed(headers.get("host", "")):
            headers["host"] = host
        if settings.FORCE_SCRIPT_NAME and (cookies := "; ".join(headers.getlist("cookie"))):
            # Browsers send the cookie of the longest path first, but Django uses the last one of a name.
            headers["cookie"] = "; ".join(reversed(cookies.split("; ")))

        async def send_privately(message: Message) -> None:
            if message["type"] == "http.response.start":
                message["headers"] = [(name.lower(), value) for name, value in message["headers"]]
                sent = MutableHeaders(scope=message)
                if "private" not in (given := sent.get("cache-control", "no-cache")):
                    sent["cache-control"] = f"private, {given}"
            await send(message)

        await self._console(scope, receive, send_privately)

    def _browser_host(self, headers: Headers) -> str:
        """Return the host of the page that sent the request, if that page is one of the console's."""
        if headers.get("sec-fetch-site", "same-origin") != "same-origin":
            return ""
        try:
            page = urlsplit(headers.get("origin") or headers.get("referer", ""))
        except ValueError:
            return ""
        is_console = "sec-fetch-site" in headers or f"{page.scheme}://{page.netloc}" in self._origins
        return page.netloc if is_console else ""
