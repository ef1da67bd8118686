"""The page that shows recent log lines of all nodes. It is limited to super admins, as logs mention all tenants."""

from __future__ import annotations

from typing import Any
from urllib.parse import unquote, urlencode

from django.contrib.admin import ModelAdmin
from django.core.exceptions import PermissionDenied
from django.db import DatabaseError, InterfaceError
from django.http import HttpRequest, HttpResponse
from django.template.response import TemplateResponse
from django.urls import URLPattern, path
from django.views.generic import View

from control.admin.tenancy import is_super_admin
from control.models import Node
from control.statistics.log_lines import LEVELS, level_name, log_lines
from dataplane.contracts.log_lines import FAILURE_LOGGER
from dataplane.errors import DomainError
from dataplane.metadata.models.trace import LogLineRow

NAME = "control_logs"
PAGE_SIZE = 100
FIELDS = ("node", "process", "level", "text")
_FAILURE_FIELDS = (
    "status", "error", "detail", "cause", "reason", "actions", "operation", "resource", "caller", "access_key",
    "client", "request_id",
)  # fmt: skip


def log_urls(admin: ModelAdmin[Any]) -> list[URLPattern]:
    """Return the URL pattern of the log page, to be mounted under `admin`."""
    return [path("logs/", admin.admin_site.admin_view(LogView.as_view(admin=admin)), name=NAME)]


class LogView(View):
    admin: ModelAdmin[Any] | None = None

    def get(self, request: HttpRequest) -> HttpResponse:
        assert self.admin is not None
        if not is_super_admin(request):
            raise PermissionDenied
        filters = {name: request.GET.get(name, "").replace("\0", "").strip()[:200] for name in FIELDS}
        before = request.GET.get("before", "")
        lines: list[LogLineRow] = []
        problem = ""
        try:
            number = int(before) if before.isascii() and before.isdecimal() and len(before) < 19 else 0
            lines = list(log_lines(**filters, before=number)[: PAGE_SIZE + 1])
        except DomainError as error:
            problem = str(error)
        except DatabaseError, InterfaceError:
            problem = "The regional database is unreachable. Each node also logs to standard error."
        nodes = list(Node.objects.order_by("hostname", "node_id"))
        hosts = {node.node_id: node.hostname for node in nodes}
        shown = lines[:PAGE_SIZE]
        next_params = {name: value for name, value in filters.items() if value}
        context = {
            **self.admin.admin_site.each_context(request),
            "title": "Logs",
            "asked": filters,
            "levels": LEVELS,
            "nodes": nodes,
            "problem": problem,
            "lines": [_row(line, hosts) for line in shown],
            "older": urlencode({**next_params, "before": shown[-1].pk}) if len(lines) > PAGE_SIZE else "",
        }
        return TemplateResponse(request, "control/admin/logs.html", context)


def _row(line: LogLineRow, hosts: dict[str, str]) -> tuple[LogLineRow, str, str, dict[str, Any]]:
    """Return a line with its level, its host and the fields to display."""
    node, fields = line.node, {name: value for name, value in line.fields.items() if name != "exception"}
    if fields.get("logger") == FAILURE_LOGGER:
        node, fields["resource"] = fields.get("node", node), unquote(fields["resource"])
        fields["actions"] = ", ".join(fields.get("actions", ()))
        fields = {name: fields[name] for name in _FAILURE_FIELDS if fields.get(name)}
    return line, level_name(line.level), hosts.get(node) or node[:8], fields
