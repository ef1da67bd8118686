"""Closes the console and REST API of a region that is cut off, and tells which regions a change has not reached."""

from __future__ import annotations

from collections.abc import Callable
from http import HTTPStatus
from typing import Any, Final

from django.contrib import messages
from django.core.exceptions import MiddlewareNotUsed
from django.db import DatabaseError, InterfaceError
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.http.response import HttpResponseBase
from django.template.loader import render_to_string
from django.utils.deprecation import MiddlewareMixin

from control.api.problems import CONTENT_TYPE, RETRY_AFTER_SECONDS, problem_document
from control.deployment import get_deployment
from control.global_copy.link import LINK
from control.global_copy.source import CutOff, Source, current_source
from control.request_ids import request_id_of
from control.services.topology import region_copies
from control.sign_in.member_gate import MEMBER_PAGES

UNREACHED_HEADER: Final = "X-Anvil-Unreached-Regions"
_DELIVERY_SECONDS: Final = 3.0


class RegionGate(MiddlewareMixin):
    """Must follow the middleware for messages, and precede all that reads the session, which the copy lacks."""

    def __init__(self, get_response: Callable[..., Any]) -> None:
        if LINK.region is None:
            raise MiddlewareNotUsed
        super().__init__(get_response)

    def process_request(self, request: HttpRequest) -> HttpResponse | None:
        current_source.set(Source.ORIGINAL)  # Each request has a context of its own.
        return _refuse(request) if LINK.is_cut_off else None

    def process_exception(self, request: HttpRequest, error: Exception) -> HttpResponse | None:
        return _refuse(request) if LINK.is_cut_off and isinstance(error, DatabaseError | InterfaceError) else None

    def process_response(self, request: HttpRequest, response: HttpResponseBase) -> HttpResponseBase:
        if request.method in ("GET", "HEAD", "OPTIONS") or response.status_code >= 400 or not _administers(request):
            return response
        region = get_deployment().regional.region
        try:
            unreached = region_copies.await_delivery(region, _DELIVERY_SECONDS)
            names, warnings = [each.name for each in unreached], list(map(str, unreached))
        except DatabaseError, InterfaceError:  # The change is saved, and the response may hold a new secret.
            names, warnings = ["*"], ["The change is saved, but it is not known whether it has reached all regions."]
        if names:
            response[UNREACHED_HEADER] = ", ".join(names)
        if not _is_rest(request):
            for warning in warnings:
                messages.warning(request, warning)
        return response


def _refuse(request: HttpRequest) -> HttpResponse:
    status, headers = HTTPStatus.SERVICE_UNAVAILABLE, {"Retry-After": str(RETRY_AFTER_SECONDS)}
    if not _is_rest(request):
        return HttpResponse(render_to_string("control/cut_off.html"), status=status, headers=headers)
    body = problem_document(request_id_of(request), status, "RegionCutOff", str(CutOff()))
    return JsonResponse(body, status=status, content_type=CONTENT_TYPE, headers=headers)


def _is_rest(request: HttpRequest) -> bool:
    return request.path_info.startswith("/api/")


def _administers(request: HttpRequest) -> bool:
    match = request.resolver_match
    return match is not None and match.view_name not in MEMBER_PAGES and match.url_name != "login"
