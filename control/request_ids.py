"""Assigns each control plane request an ID that appears in its response, errors, audit entries and log lines.

A well-formed `X-Request-Id` from the client is reused, so that a request can be traced through a proxy. The middleware
also makes the client's address known to the audit trail, and logs the requests that fail.
"""

from __future__ import annotations

import re
import secrets
from collections.abc import Awaitable, Callable
from typing import Any

from asgiref.sync import iscoroutinefunction, markcoroutinefunction
from django.http import HttpRequest, HttpResponse
from django.http.response import HttpResponseBase
from django.utils.functional import SimpleLazyObject

from dataplane.telemetry.current_client import AddressLookup, serving_client
from dataplane.telemetry.failed_requests import Failure, FailureLog, kind_of

_VALID_ID = re.compile(r"[A-Za-z0-9._:-]{1,64}\Z")
_failures = FailureLog()


def request_id_of(request: HttpRequest) -> str:
    return getattr(request, "anvil_request_id", "")


def note_failure(request: HttpRequest, failure: Failure) -> None:
    """Say why a request fails, for the log of failed requests."""
    request.anvil_failure = failure  # type: ignore[attr-defined]


class RequestIdMiddleware:
    """Middleware that assigns request IDs. It supports both sync and async chains, so it never adds a thread switch."""

    sync_capable = True
    async_capable = True

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponse | Awaitable[HttpResponse]]) -> None:
        self._get_response = get_response
        self._is_async = iscoroutinefunction(get_response)
        if self._is_async:
            markcoroutinefunction(self)

    def __call__(self, request: HttpRequest) -> HttpResponseBase | Awaitable[HttpResponseBase]:
        given = request.headers.get("X-Request-Id", "")
        request.anvil_request_id = given if _VALID_ID.match(given) else secrets.token_hex(8).upper()  # type: ignore[attr-defined]
        if self._is_async:
            return self._call_async(request)
        with serving_client(_address_of(request)):
            return _with_request_id(request, self._get_response(request))  # type: ignore[arg-type]

    async def _call_async(self, request: HttpRequest) -> HttpResponse:
        with serving_client(_address_of(request)):
            return _with_request_id(request, await self._get_response(request))  # type: ignore[misc]


def _address_of(request: HttpRequest) -> AddressLookup:
    address: str = request.META.get("REMOTE_ADDR", "")
    return lambda: address


def _with_request_id(request: HttpRequest, response: HttpResponse) -> HttpResponse:
    response["X-Request-Id"] = request_id_of(request)
    if response.status_code >= 400:
        _log_failure(request, response)
    return response


def _log_failure(request: HttpRequest, response: HttpResponse) -> None:
    user = getattr(request, "user", None)
    if isinstance(user, SimpleLazyObject):  # Loading the user would block the event loop.
        user = getattr(request, "_cached_user", None)
    fields: dict[str, Any] = {}
    if user is not None and user.is_authenticated:
        fields = {"caller": f"user:{user.get_username()}", "tenant_id": getattr(user, "tenant_id", None)}
    kind = kind_of(response.status_code, is_anonymous=not fields)
    if _failures.admits(kind, fields.get("tenant_id")):
        failure = getattr(request, "anvil_failure", Failure(response.reason_phrase))
        fields |= {"operation": str(request.method)[:16], "status": str(response.status_code)}
        _failures.add(
            kind, request_id_of(request), failure, resource=request.path, client=_address_of(request)(), **fields
        )
