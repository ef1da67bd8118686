"""Runs a view of the console or the REST API for another region.

That region has identified the user, and checked the origin of a form. It also keeps the session and the cookies, so
the regions may differ in their host names, path prefixes and ways to sign in. The view checks the rights as usual.
"""

from __future__ import annotations

import io
import json
from collections.abc import Awaitable, Callable
from typing import Any, Final, cast

from asgiref.sync import ThreadSensitiveContext, sync_to_async
from django.contrib.auth.models import AnonymousUser
from django.contrib.messages.storage.base import BaseStorage, Message
from django.contrib.messages.storage.cookie import MessageDecoder, MessageEncoder
from django.core.handlers.asgi import ASGIRequest
from django.core.handlers.exception import convert_exception_to_response
from django.db import connections
from django.http import HttpRequest, HttpResponse, HttpResponseBase, StreamingHttpResponse
from django.middleware.csrf import get_token
from django.template.response import SimpleTemplateResponse
from django.urls import get_script_prefix, resolve, set_script_prefix

from anvil_site.observability import logs
from control.models import AdminUser
from control.request_ids import request_id_of
from control.sign_in.member_gate import MemberGate
from control.store_access import UserTls, forwarded_endpoint, user_tls
from control.time_zones import COOKIE as TIME_ZONE_COOKIE
from control.time_zones import TimeZoneMiddleware
from dataplane.standby.channel import Frame
from dataplane.telemetry.current_client import serving_client

_PIECE_BYTES: Final = 1 << 20


def describe_request(request: HttpRequest, *, endpoint: str, messages: list[Message] | None) -> dict[str, Any]:
    """Return what `run_view` needs. `messages` await the user, and are None for a REST request."""
    if messages is not None:
        get_token(request)  # The page's forms need the cookie.
    tls = user_tls.get()
    return {
        "method": request.method,
        "scheme": request.scheme,
        "host": request.get_host(),
        "prefix": get_script_prefix(),
        "path": request.path_info,
        "query": request.META.get("QUERY_STRING", ""),
        "headers": {name.lower(): value for name, value in request.headers.items() if name.lower() != "cookie"},
        "client": request.META.get("REMOTE_ADDR", ""),
        "tls": tls and (tls.version, tls.forwarded),
        "request_id": request_id_of(request),
        "user": request.user.pk,
        "csrf_secret": request.META.get("CSRF_COOKIE"),
        "time_zone": request.COOKIES.get(TIME_ZONE_COOKIE),
        "messages": json.dumps(messages or [], cls=MessageEncoder),
        "endpoint": endpoint,
    }


def read_messages(text: str) -> list[Message]:
    return cast("list[Message]", json.loads(text, cls=MessageDecoder))


class _CarriedMessages(BaseStorage):
    def __init__(self, request: HttpRequest, text: str) -> None:
        super().__init__(request)
        self._text = text
        self.remaining: str | None = None
        """The messages for later pages, or None if they have not changed."""

    def _get(self, *_: Any, **__: Any) -> tuple[list[Message], bool]:
        return read_messages(self._text), True

    def _store(self, messages: list[Message], *_: Any, **__: Any) -> list[Message]:
        self.remaining = json.dumps(messages, cls=MessageEncoder)
        return []


class _ForwardedRequest(ASGIRequest):
    csrf_processing_done = True

    def __init__(self, described: dict[str, Any], body: bytes) -> None:
        scope = {
            "type": "http",
            "method": described["method"],
            "scheme": described["scheme"],
            "path": described["path"],
            "query_string": described["query"].encode(),
            "headers": [(name.encode(), value.encode("latin-1")) for name, value in described["headers"].items()],
            "client": (described["client"], 0),
        }
        super().__init__(scope, io.BytesIO(body))
        self.path_info, self.path = described["path"], described["prefix"].rstrip("/") + described["path"]
        self._host: str = described["host"]
        self.anvil_request_id = described["request_id"]
        self._messages = _CarriedMessages(self, described["messages"])
        if described["csrf_secret"]:
            self.META["CSRF_COOKIE"] = described["csrf_secret"]
        if described["time_zone"]:
            self.COOKIES[TIME_ZONE_COOKIE] = described["time_zone"]

    def get_host(self) -> str:
        return self._host


async def run_view(described: dict[str, Any], body: bytes, write: Callable[[Frame], Awaitable[None]]) -> None:
    """Write the head of the view's response as a document, and then its body. This changes the task's context."""
    request = _ForwardedRequest(described, body)
    set_script_prefix(described["prefix"])
    user_tls.set(described["tls"] and UserTls(*described["tls"]))
    forwarded_endpoint.set(described["endpoint"])
    logs.request_id.set(described["request_id"])
    async with ThreadSensitiveContext():
        with serving_client(lambda: described["client"]):
            response = await sync_to_async(_respond)(request, described["user"])
        request._messages.update(response)
        head = {
            "status": response.status_code,
            "headers": dict(response.headers),
            "is_streamed": response.streaming,
            "messages": request._messages.remaining,
            "failure": getattr(request, "anvil_failure", None),
        }
        await write(head)
        if isinstance(response, StreamingHttpResponse):
            async for piece in response:
                await write(piece)
            return
        content = cast("HttpResponse", response).content
        for start in range(0, len(content), _PIECE_BYTES):
            await write(content[start : start + _PIECE_BYTES])


def _respond(request: HttpRequest, user_id: int | None) -> HttpResponseBase:
    try:
        request.user = (user_id and AdminUser.objects.filter(pk=user_id).first()) or AnonymousUser()
        if isinstance(request.user, AdminUser) and not request.user.can_sign_in:
            request.user = AnonymousUser()
        return cast("HttpResponseBase", TimeZoneMiddleware(convert_exception_to_response(_call_view))(request))
    finally:
        connections.close_all()


def _call_view(request: HttpRequest) -> Any:
    match = request.resolver_match = resolve(request.path_info)
    response = MemberGate(_call_view).process_view(request, match.func)
    response = response or match.func(request, *match.args, **match.kwargs)
    return response.render() if isinstance(response, SimpleTemplateResponse) else response
