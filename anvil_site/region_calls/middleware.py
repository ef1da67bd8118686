"""Hands a request for the console or the REST API to the region whose database it needs."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from http import HTTPStatus
from typing import Any, NamedTuple

from asgiref.sync import sync_to_async
from django.contrib import admin, messages
from django.core.exceptions import MiddlewareNotUsed
from django.db import DatabaseError, InterfaceError, connections
from django.http import (
    HttpRequest,
    HttpResponse,
    HttpResponseBase,
    HttpResponseRedirect,
    JsonResponse,
    StreamingHttpResponse,
)
from django.template.response import TemplateResponse
from django.utils.cache import add_never_cache_headers
from django.utils.deprecation import MiddlewareMixin

from anvil_site.region_calls.routes import Route, find_route, is_rest
from anvil_site.region_calls.views import describe_request, read_messages
from control.admin.object_browser.bucket_tabs import tab_links
from control.admin.object_browser.views import BucketJsonView
from control.api.problems import CONTENT_TYPE, RETRY_AFTER_SECONDS, problem_document
from control.deployment import get_deployment
from control.global_copy.link import LINK
from control.menu import REGION_CHOICE, has_region_choice
from control.other_regions import OtherRegions, RegionUnavailable
from control.request_ids import note_failure, request_id_of
from control.sign_in.submissions import allow_repetition
from control.store_access import browser_endpoint
from dataplane.telemetry.failed_requests import Failure


class _Call(NamedTuple):
    route: Route
    view: dict[str, Any]


class RegionForwarder(MiddlewareMixin):
    """Must follow all middleware that may refuse a request. It holds no database connection while it waits."""

    def __init__(self, get_response: Callable[..., Any]) -> None:
        if LINK.region is None:
            raise MiddlewareNotUsed
        super().__init__(get_response)

    def process_request(self, request: HttpRequest) -> None:
        if request.method not in ("GET", "HEAD") and get_deployment().other_regions:
            _ = request.body  # Django keeps it only if it is read before a form is parsed.

    async def process_view(
        self, request: HttpRequest, view: Callable[..., Any], _: object, arguments: dict[str, Any]
    ) -> HttpResponseBase | None:
        if not (others := get_deployment().other_regions):
            return None
        call = await sync_to_async(_prepare)(request, view, arguments, others)
        if not isinstance(call, _Call):
            return call
        try:
            return await _receive(request, others.call(call.route.region, {"view": call.view}, request.body))
        except RegionUnavailable as error:
            return None if call.route.is_optional else await sync_to_async(_refuse)(request, view, call.route, error)


def _prepare(
    request: HttpRequest, view: Callable[..., Any], arguments: dict[str, Any], others: OtherRegions
) -> _Call | HttpResponse | None:
    name = request.resolver_match.url_name if request.resolver_match else None
    if has_region_choice(name or "") and REGION_CHOICE in request.GET and request.user.is_authenticated:
        request.session[REGION_CHOICE] = request.GET[REGION_CHOICE][:63]
        return HttpResponseRedirect(request.path)
    try:
        if (route := find_route(request, view, arguments)) is None:
            return None
    except DatabaseError, InterfaceError:
        return None  # The view reports the outage.
    store = get_deployment().store
    assert store is not None, "every worker has it"
    endpoint = others.endpoint_for_clients(route.region) or browser_endpoint(request.get_host(), store)
    waiting = None
    if not is_rest(request):
        storage: Any = messages.get_messages(request)
        waiting, storage.used = list(storage), False  # They stay until a page has shown them.
    described = describe_request(request, endpoint=endpoint, messages=waiting)
    connections.close_all()
    return _Call(route, described)


async def _receive(request: HttpRequest, frames: AsyncGenerator[Any]) -> HttpResponseBase:
    head = await anext(frames)
    if head["failure"] is not None:
        note_failure(request, Failure(*head["failure"]))
    response: HttpResponseBase
    if head["is_streamed"]:
        response = StreamingHttpResponse(frames, status=head["status"], headers=head["headers"])
    else:
        async with aclosing(frames):
            content = b"".join([piece async for piece in frames])
        response = HttpResponse(content, status=head["status"], headers=head["headers"])
    if head["messages"] is not None:
        storage: Any = messages.get_messages(request)
        storage.used = True
        for message in read_messages(head["messages"]):
            storage.add(message.level, message.message, message.extra_tags)
    return response


def _refuse(request: HttpRequest, view: Callable[..., Any], route: Route, error: RegionUnavailable) -> HttpResponse:
    status, text = HTTPStatus.SERVICE_UNAVAILABLE, str(error)
    if not error.may_have_run:
        allow_repetition(request)
    elif request.method not in ("GET", "HEAD"):
        text += " The change may have been made, so check that first."
    note_failure(request, Failure(type(error).__name__, text))
    response: HttpResponse
    if is_rest(request):
        document = problem_document(request_id_of(request), status, type(error).__name__, text)
        response = JsonResponse(document, status=status, content_type=CONTENT_TYPE)
    elif issubclass(getattr(view, "view_class", object), BucketJsonView):
        response = JsonResponse({"error": text}, status=status)
    else:
        context: dict[str, Any] = {"title": "Region unavailable", "refusal": text, "shown_region": route.region}
        if route.bucket is not None and not getattr(request.user, "is_member", True):
            context |= {"bucket": route.bucket, "tabs": tab_links(route.bucket, "")}
        context = admin.site.each_context(request) | context
        response = TemplateResponse(request, "control/admin/region_unavailable.html", context, status=status)
    response["Retry-After"] = str(RETRY_AFTER_SECONDS)
    add_never_cache_headers(response)
    return response
