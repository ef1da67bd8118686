"""The repair page, which shows redundancy and pending repairs, and lets operators repair and replace drives."""

from __future__ import annotations

import re
from typing import Any

from django.contrib import messages
from django.contrib.admin import ModelAdmin
from django.core.exceptions import PermissionDenied
from django.db import DatabaseError, InterfaceError
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.template.response import TemplateResponse
from django.urls import URLPattern, path, reverse
from django.utils.decorators import method_decorator
from django.utils.text import capfirst
from django.utils.timesince import timesince
from django.views.decorators.csrf import csrf_protect
from django.views.generic import View

from control.admin.base import count_label, origin_of
from control.admin.confirmation import Confirmation, confirmation_page, is_confirmed
from control.admin.form_errors import error_text
from control.admin.tenancy import is_super_admin
from control.deployment import get_deployment
from control.management.repair_rows import scan_progress
from control.services import tiers
from control.services.repair import lost_objects, repair, repair_status, stuck_removals
from control.services.repair.protection import Protection, current_protection
from control.services.repair.redundancy import Redundancy
from control.services.repair.repair_status import format_blob_count
from control.services.topology import drive_replacement, stores
from control.services.topology.lost_stores import lost_stores
from control.statistics.number_format import format_duration
from dataplane.errors import DomainError, NoSuchResource

NAME = "control_repair"
_SINGLE_STORE = "There is only one drive, so its failure loses data."
_MORE_STORES = "Add drives to STORAGE_PATH, or nodes."


def repair_urls(admin: ModelAdmin[Any]) -> list[URLPattern]:
    """Return the URL pattern of the repair page, to be mounted under `admin`."""
    view = RepairView.as_view(admin=admin)
    return [path("repair/", admin.admin_site.admin_view(view), name=NAME)]


def headline(status: repair_status.RepairStatus, protection: Protection) -> dict[str, str]:
    """Return a one-sentence summary of the repair status, with a severity of `success`, `warning` or `danger`."""
    redundancy = status.redundancy
    if redundancy.short.degraded:
        more = "Each is readable and can lose another shard."
        if redundancy.short.unreadable:
            more = "Nothing is deleted: the objects become readable when their drives return."
        elif redundancy.short.no_redundancy:
            more = "Bring back or replace lost drives now. Objects without redundancy are repaired first."
        return {"kind": _severity(redundancy), "text": _describe(redundancy), "more": more}
    if lost_objects_problem := lost_objects.problem():
        return {"kind": "danger", "text": "Some objects are lost.", "more": lost_objects_problem}
    if status.repairs_waiting:
        return {"kind": "warning", "text": _describe_waiting(status.repairs_waiting), "more": ""}
    if status.known_short:
        return {
            "kind": "warning",
            "text": f"{_describe_stores(len(status.away), 'unreachable')}.",
            "more": "No object is known to be degraded, but new objects may get less redundancy.",
        }
    if status.lost:
        return {
            "kind": "warning",
            "text": f"{_describe_stores(len(status.lost), 'lost')}.",
            "more": "Shards on a read-only drive are still read, but new objects may get less redundancy.",
        }
    if stuck := next((store.stuck for store in status.stores if store.stuck), ""):
        return {"kind": "warning", "text": stuck, "more": stuck_removals.ADVICE}
    if status.full:
        return {
            "kind": "warning",
            "text": f"{_describe_stores(len(status.full), 'full')}.",
            "more": "New shards go to the other drives while they have free space. Add a drive, or delete objects.",
        }
    if len(status.stores) == 1:
        return {"kind": "warning", "text": _SINGLE_STORE, "more": f"Objects have no redundancy. {_MORE_STORES}"}
    if status.losses.ended is None:
        return {
            "kind": "warning",
            "text": "The drives have not been scanned yet.",
            "more": "The first scan starts automatically.",
        }
    if protection.shared_hardware and not protection.overall.drives:
        return {"kind": "warning", "text": "One failed drive can lose data.", "more": str(protection)}
    return {
        "kind": "success",
        "text": "All objects have full redundancy, as of the last scans.",
        "more": "",
    }


def repair_card() -> dict[str, Any]:
    """Return the overview's repair card: a summary, the lost stores and a link. It uses only cheap queries."""
    url = reverse(f"admin:{NAME}")
    try:
        summary = repair_status.summarize(get_deployment().regional.region)
        tier_problems = "\n".join(tiers.problems())
        lost_objects_problem = lost_objects.problem()
    except DatabaseError, InterfaceError:
        return {"kind": "danger", "url": url, "text": "The regional database is unreachable."}
    text, protection = "", summary.protection
    if summary.redundancy.short.degraded:
        text = _describe(summary.redundancy)
    elif summary.waiting == repair_status.SUMMARY_LIMIT:
        text = f"{summary.waiting:,} or more objects or parts need repair."
    elif summary.waiting:
        text = _describe_waiting(summary.waiting)
    elif summary.single_store:
        text = f"{_SINGLE_STORE} {_MORE_STORES}"
    elif summary.lost:
        text = "New objects may get less redundancy."
    elif not tier_problems and not lost_objects_problem:
        text = "No objects need repair."
    if summary.stuck:
        text = f"{text} {' '.join(summary.stuck)} {stuck_removals.ADVICE}"
    if summary.lost:
        text = f"{_describe_stores(len(summary.lost), 'lost')}. {text}"
    if summary.full:
        text = f"{_describe_stores(summary.full, 'full')}. {text}"
    if summary.paused:
        text = f"Repairs are paused. {text}"
    kind = _severity(summary.redundancy)
    has_warning = summary.waiting or summary.lost or summary.full or summary.paused or summary.stuck
    if kind == "success" and (has_warning or not protection.overall.drives):
        kind = "warning"
    if tier_problems:
        kind, text = "danger", f"{tier_problems}\n{text}"
        if not (summary.lost or summary.waiting):
            url = reverse("admin:metadata_tierrow_changelist")
    if lost_objects_problem:
        kind, text = "danger", f"{lost_objects_problem}\n{text}"
    details = None if summary.single_store else protection  # With one store, the text says all there is to say.
    return {"kind": kind, "url": url, "text": text.strip(), "protection": details, "lost": summary.lost}


class RepairView(View):
    admin: ModelAdmin[Any] | None = None

    def get(self, request: HttpRequest) -> HttpResponse:
        assert self.admin is not None
        if not self.admin.has_view_permission(request):
            raise PermissionDenied
        status, summary, region = None, None, get_deployment().regional.region
        try:
            protection, status = current_protection(region), repair_status.status(region)
            summary = headline(status, protection)
        except (DatabaseError, InterfaceError) as error:
            messages.error(request, f"The regional database is unreachable: {error}")
        context = {
            **self.admin.admin_site.each_context(request),
            "title": "Repair",
            "status": status,
            "headline": summary,
            "left": format_duration(status.left_seconds) if status and status.repairs_waiting else "-",
            "dead": sum(line.dead for line in status.queue) if status else 0,
            "may_change": is_super_admin(request),
            "scrubs": [(store, _scrub_text(store.scrub)) for store in status.stores] if status else [],
        }
        return TemplateResponse(request, "control/admin/repair.html", context)

    @method_decorator(csrf_protect)
    def post(self, request: HttpRequest) -> HttpResponse:
        if not is_super_admin(request):
            raise PermissionDenied
        try:
            if request.POST.get("action") == "requeue":
                count = repair.requeue(origin=origin_of(request))
                messages.success(request, f"{count_label(count, 'task')} will be retried.")
            elif request.POST.get("action") == "replace":
                if (question := self._replace(request)) is not None:
                    return question
            else:
                self._run(request)
        except DomainError as error:
            messages.error(request, error_text(error))
        return HttpResponseRedirect(reverse(f"admin:{NAME}"))

    def _replace(self, request: HttpRequest) -> HttpResponse | None:
        """Replace a drive, or return the question that must be answered first."""
        number = request.POST.get("store", "")
        if not re.fullmatch(r"[0-9]{1,5}", number):
            raise NoSuchResource("drive", number[:20])
        store = stores.get_store(int(number), region=get_deployment().regional.region)
        lost = drive_replacement.require_replaceable(store)
        question = Confirmation(
            f"Replace drive {store.number}?",
            f"The empty directory {store.path} on the node {lost.node_name} becomes drive {store.number}, and its "
            "shards are rebuilt there. If the old drive is only not mounted, mount it instead: the shards would fill "
            "the disk below its mount point.",
            "Replace drive",
        )
        if not is_confirmed(request, question):
            return confirmation_page(request, question)
        drive_replacement.replace(store, origin=origin_of(request))
        messages.success(request, f"Drive {store.number} was replaced. Its shards are being rebuilt.")
        return None

    def _run(self, request: HttpRequest) -> None:
        numbers = [int(number) for number in request.POST.getlist("store") if number.isdigit()]
        region = get_deployment().regional.region
        busy = repair.run(region, origin=origin_of(request), numbers=numbers)
        if not numbers and (lost := lost_stores(region)):
            messages.warning(request, f"Lost drives cannot be scrubbed: {', '.join(map(str, sorted(lost)))}.")
        if busy:
            messages.warning(request, f"Already running: {', '.join(busy)}. The others start within seconds.")
        else:
            messages.success(request, "The scrub starts within seconds.")


def _severity(redundancy: Redundancy) -> str:
    return "danger" if redundancy.short.no_redundancy else "warning" if redundancy.short.degraded else "success"


def _describe(redundancy: Redundancy) -> str:
    text = f"{capfirst(str(redundancy))}."
    return f"Some objects cannot be read. {text}" if redundancy.short.unreadable else text


def _describe_waiting(repairs: int) -> str:
    return f"{format_blob_count(repairs)} {_pluralize(repairs, 'needs', 'need')} repair."


def _describe_stores(count: int, state: str) -> str:
    return f"{count} {_pluralize(count, 'drive is', 'drives are')} {state}"


def _pluralize(count: int, one: str, more: str) -> str:
    return one if count == 1 else more


def _scrub_text(scrub: repair_status.ScanStatus) -> str:
    if scrub.ended is None:
        return scan_progress(scrub)
    completed = f"completed {timesince(scrub.ended, depth=1)} ago"
    return f"{scan_progress(scrub)}; last {completed}" if scrub.state in ("running", "waiting") else completed
