"""Adapts the console to TLS in the node or at a proxy, so that links use HTTPS and cookies are marked Secure."""

from __future__ import annotations

from collections.abc import Iterable

from starlette.types import ASGIApp, Message, Receive, Scope, Send

from control.store_access import UserTls, user_tls
from dataplane.contracts.connection import TLS_VERSION


class ConsoleTlsMiddleware:
    """ASGI middleware that sets the scheme of console requests and marks cookies as Secure over HTTPS.

    A request for the host of an HTTPS origin in `origins` (ADMIN_TRUSTED_ORIGINS) is treated as HTTPS regardless of
    proxy headers. Other requests retain the scheme set by the listener, which honors trusted proxies.
    """

    def __init__(self, console: ASGIApp, origins: Iterable[str]) -> None:
        self._console = console
        self._hosts = frozenset(
            origin.removeprefix("https://").lower().encode() for origin in origins if origin.startswith("https://")
        )

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "http":
            user_tls.set(_user_tls(scope))  # The Host header, which the client chooses, must not affect policies.
            if any(name == b"host" and value.lower() in self._hosts for name, value in scope["headers"]):
                scope["scheme"] = "https"
            if scope["scheme"] == "https":
                await self._console(scope, receive, _with_secure_cookies(send))
                return
        await self._console(scope, receive, send)


def _user_tls(scope: Scope) -> UserTls | None:
    if scope["scheme"] != "https":
        return None
    forwarded = any(name in (b"x-forwarded-proto", b"x-forwarded-for") for name, _ in scope["headers"])
    return UserTls(scope.get("state", {}).get(TLS_VERSION, ""), forwarded)


def _with_secure_cookies(send: Send) -> Send:
    async def secured(message: Message) -> None:
        if message["type"] == "http.response.start":
            message["headers"] = [
                (
                    name,
                    value + b"; Secure"
                    if name.lower() == b"set-cookie" and b"; secure" not in value.lower()
                    else value,
                )
                for name, value in message["headers"]
            ]
        await send(message)

    return secured
