"""The live request trace page. It is limited to super admins, because it shows the object keys of all tenants."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any

from django.contrib.admin import ModelAdmin
from django.core.exceptions import PermissionDenied
from django.db import DatabaseError, InterfaceError
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.template.response import TemplateResponse
from django.urls import URLPattern, path
from django.utils.decorators import method_decorator
from django.views.decorators.csrf import csrf_protect
from django.views.generic import View

from control.admin.form_errors import error_text
from control.admin.tenancy import is_super_admin
from control.json_input import parse_json
from control.statistics.busiest import busiest_buckets, busiest_clients
from control.statistics.tracing import parse_filter, poll_trace, start_trace, stop_trace
from dataplane.errors import DomainError

NAME = "control_trace"
_SPANS = {"5 minutes": timedelta(minutes=5), "hour": timedelta(hours=1), "day": timedelta(days=1)}


def trace_urls(admin: ModelAdmin[Any]) -> list[URLPattern]:
    """Return the URL pattern of the trace page, to be mounted under `admin`."""
    return [path("trace/", admin.admin_site.admin_view(TraceView.as_view(admin=admin)), name=NAME)]


class TraceView(View):
    admin: ModelAdmin[Any] | None = None

    def dispatch(self, request: HttpRequest, *args: Any, **kwargs: Any) -> Any:
        if not is_super_admin(request):
            raise PermissionDenied
        return super().dispatch(request, *args, **kwargs)

    def get(self, request: HttpRequest) -> HttpResponse:
        assert self.admin is not None
        context = {**self.admin.admin_site.each_context(request), "title": "Live requests", **_rankings(request)}
        return TemplateResponse(request, "control/admin/trace.html", context)

    @method_decorator(csrf_protect)
    def post(self, request: HttpRequest) -> HttpResponse:
        """Start a trace, or return the requests recorded since the previous poll."""
        try:
            body = parse_json(request.body)
            if "watcher" not in body:
                if body.get("replaces"):  # Editing a filter must not use up the watchers.
                    stop_trace(int(body["replaces"]))
                return JsonResponse({"watcher": start_trace(parse_filter(body)), "after": 0})
            after, lines, dropped = poll_trace(int(body["watcher"]), int(body["after"]))
        except DomainError as error:
            return JsonResponse({"error": error_text(error)}, status=400)
        except ValueError, TypeError, AttributeError, KeyError:
            return JsonResponse({"error": "The request is invalid. Reload the page."}, status=400)
        except DatabaseError, InterfaceError:
            return JsonResponse({"error": "The regional database is unreachable."}, status=503)
        return JsonResponse({"after": after, "lines": lines, "left_out": dropped})


def _rankings(request: HttpRequest) -> dict[str, Any]:
    span = request.GET["span"] if request.GET.get("span") in _SPANS else "hour"
    since, by_bytes = datetime.now(UTC) - _SPANS[span], request.GET.get("by") == "bytes"
    try:
        rankings = {
            "clients": busiest_clients(since, by_bytes=by_bytes),
            "buckets": busiest_buckets(since, by_bytes=by_bytes),
        }
    except DatabaseError, InterfaceError:
        rankings = {}
    return {"rankings": rankings, "spans": list(_SPANS), "span": span, "by_bytes": by_bytes}
