"""The cluster page, which shows node health, capacity and repairs, and lets operators drain nodes or pause repairs."""

from __future__ import annotations

from typing import Any

from django.contrib import messages
from django.contrib.admin import ModelAdmin
from django.core.exceptions import PermissionDenied
from django.db import DatabaseError, InterfaceError
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.template.response import TemplateResponse
from django.urls import URLPattern, path, reverse
from django.utils.decorators import method_decorator
from django.views.decorators.csrf import csrf_protect
from django.views.generic import View

from control.admin.base import count_label, origin_of
from control.admin.confirmation import (
    Confirmation,
    confirmation_page,
    is_confirmed,
)
from control.admin.form_errors import error_text
from control.admin.rehearsal import rehearse
from control.admin.tenancy import is_super_admin
from control.deployment import get_deployment
from control.management.cluster_rows import healing_row, redundancy_row, striping_row, striping_table
from control.services import cluster_status, region_status
from control.services.cluster_status import ClusterStatus, NodeStatus
from control.services.origin import AuditOrigin
from control.services.repair import repair_pause
from control.services.topology import node_lifecycle
from control.statistics.number_format import format_duration
from dataplane.contracts.storage import StoreState
from dataplane.errors import DomainError

NAME = "control_cluster"
_CONFIRMATIONS = {
    "pause": (
        "Pause all repairs and rebalancing on all nodes?",
        "Objects that lose shards stay degraded until repairs are resumed, and drains stop.",
        "Pause",
    ),
    "drain": (
        "Drain {node}?",
        "It takes no new shards, and its shards move to the other nodes. This can be cancelled.",
        "Drain",
    ),
    "remove": (
        "Remove {node}?",
        "Stop it afterwards. It refuses to start until it is reactivated.",
        "Remove",
    ),
}
"""The confirmation prompt for each action: the question, its consequences and the button label."""


def cluster_urls(admin: ModelAdmin[Any]) -> list[URLPattern]:
    """Return the URL pattern of the cluster page, to be mounted under `admin`."""
    view = ClusterView.as_view(admin=admin)
    return [path("cluster/", admin.admin_site.admin_view(view), name=NAME)]


class ClusterView(View):
    admin: ModelAdmin[Any] | None = None

    def get(self, request: HttpRequest) -> HttpResponse:
        assert self.admin is not None
        if not self.admin.has_view_permission(request):
            raise PermissionDenied
        status = None
        try:
            status = cluster_status.status()
        except (DatabaseError, InterfaceError) as error:
            messages.error(request, f"The database is unreachable: {error}")
        context = {
            **self.admin.admin_site.each_context(request),
            "title": "Cluster",
            "status": status,
            "may_change": is_super_admin(request),
            **(_status_context(status) if status else {}),
        }
        return TemplateResponse(request, "control/admin/cluster.html", context)

    @method_decorator(csrf_protect)
    def post(self, request: HttpRequest) -> HttpResponse:
        if not is_super_admin(request):
            raise PermissionDenied
        action = request.POST.get("action", "")
        try:
            if action in _CONFIRMATIONS and not is_confirmed(request, question := _question(action, request.POST)):
                return self._confirm(request, action, question)
            messages.success(request, _perform_action(action, request.POST, _origin(request)))
        except DomainError as error:
            messages.error(request, error_text(error))
        return HttpResponseRedirect(reverse(f"admin:{NAME}"))

    def _confirm(self, request: HttpRequest, action: str, question: Confirmation) -> HttpResponse:
        """Render the confirmation page for an action. Raises `DomainError` if the action would be refused."""
        rehearse(lambda: _perform_action(action, request.POST, _origin(request)))
        try:
            now = str(cluster_status.status().redundancy)
        except DatabaseError, InterfaceError:
            now = ""  # The action itself will report the database error.
        return confirmation_page(
            request,
            question,
            "control/admin/cluster_question.html",
            redundancy=now,
            action=action,
            reason=request.POST.get("reason", ""),
        )


def _question(action: str, given: Any) -> Confirmation:
    question, consequence, button = _CONFIRMATIONS[action]
    if action == "pause":
        return Confirmation(question, consequence, button)
    node = node_lifecycle.get_node(given.get("node", ""), region=get_deployment().regional.region)
    return Confirmation(question.format(node=node.hostname or node.node_id), consequence, button, state=node.state)


def _origin(request: HttpRequest) -> AuditOrigin:
    by = origin_of(request)
    return AuditOrigin(by.actor, request.POST.get("reason", "")[:1000], by.request_id)


def _perform_action(action: str, given: Any, origin: AuditOrigin) -> str:
    """Perform a cluster action and return a confirmation message. Raises `DomainError` if it is rejected."""
    region = get_deployment().regional.region
    match action:
        case "pause":
            repair_pause.pause(region, origin=origin)
            return "All nodes pause within seconds, after finishing the repairs in progress."
        case "resume":
            repair_pause.resume(region, origin=origin)
            return "Repairs resume within seconds."
    node = node_lifecycle.get_node(given.get("node", ""), region=region)
    name = node.hostname or node.node_id
    match action:
        case "drain":
            node_lifecycle.drain(node, origin=origin)
            return f"{name} is draining: its shards move to the other nodes while it keeps serving."
        case "keep":
            node_lifecycle.cancel_drain(node, origin=origin)
            return f"{name} is active again."
        case "remove":
            node_lifecycle.remove(node, origin=origin)
            return f"{name} was removed. Stop it if it still runs."
    raise PermissionDenied


def _status_context(status: ClusterStatus) -> dict[str, Any]:
    """Return the template context derived from the cluster status."""
    healing = healing_row(status.healing)
    left = status.healing.left
    # The pause is displayed separately.
    troubles = [trouble for trouble in status.troubles if trouble != f"{status.healing.pause}."]
    unrelated_to_repair = {
        status.bucket_problem,
        *status.start_problems,
        *status.webhook_problems,
        *status.tier_problems,
        *region_status.problems_elsewhere(status.regions),
        *(status.cluster_database.problems if status.cluster_database is not None else ()),
    }
    return {
        "troubles": troubles,
        "links_to_repair": not unrelated_to_repair.issuperset(troubles),
        "healing": healing,
        "striping": striping_table(striping_row(status.striping)),
        "database": status.database,
        "cluster_database": status.cluster_database,
        "redundancy": redundancy_row(status.redundancy),
        "to_repair": healing["missing"] + healing["corrupt"] + healing["unreachable"],
        "left": format_duration(status.healing.left_seconds) if left.shards or status.healing.left_seconds else "",
        "rebuilding": [store.number for store in status.repair.stores if store.label == "rebuilding"],
        "nodes": [_node_row(node, status) for node in status.nodes],
        "room_note": count_label(status.room.drives, "drive"),
    }


def _node_row(node: NodeStatus, status: ClusterStatus) -> dict[str, Any]:
    states = {store.number: store.label for store in status.repair.stores}
    return {
        "node": node,
        "kind": _label_style(node),
        "stores": [
            {"row": store, "state": "removed" if store.state == StoreState.REMOVED else states.get(store.number, "")}
            for store in node.stores
        ],
    }


def _label_style(node: NodeStatus) -> str:
    if node.member not in ("", "alive"):
        return "warning" if node.member == "suspect" else "danger"
    return "success" if node.state == "active" else "warning"
