"""Read-only console pages for the audit trail."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable
from datetime import date
from typing import Any

from django.contrib import admin
from django.contrib.admin.options import IncorrectLookupParameters
from django.db.models import QuerySet
from django.http import HttpRequest
from django.utils.html import format_html, format_html_join
from unfold.contrib.filters.admin import RangeDateFilter, TextFilter

from control.admin.base import ConsoleAdmin
from control.models import AuditEntry, Node, Store
from control.services.audit_search import matching, within_days

_LONG_WORD = re.compile(r"(\S{21,})")
_PIECE = re.compile(r"[^/:@,]{1,20}[/:@,]?|[/:@,]")


class DaysFilter(RangeDateFilter):
    """A range of whole days in the browser's time zone. The base class would end it at the last day's first second."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self.title = "date"

    def queryset(self, request: HttpRequest, queryset: QuerySet[AuditEntry]) -> QuerySet[AuditEntry]:
        given = (self.used_parameters.get(str(name)) for name in self.expected_parameters())
        try:
            first, last = (date.fromisoformat(str(text)) if text else None for text in given)
        except ValueError as error:
            raise IncorrectLookupParameters(error) from error
        return within_days(queryset, first, last)


class TenantFilter(TextFilter):
    """A filter by name, because the trail outlives its tenants."""

    title = parameter_name = "tenant"

    def queryset(self, request: HttpRequest, queryset: QuerySet[AuditEntry]) -> QuerySet[AuditEntry]:
        name = (self.value() or "").replace("\0", "").strip()
        return queryset.filter(tenant=name) if name else queryset


@admin.register(AuditEntry)
class AuditEntryAdmin(ConsoleAdmin):
    list_display = ("created_at", "actor_name", "client_address", "action", "target_name", "change", "why")
    list_filter = (("created_at", DaysFilter), TenantFilter, "action")
    search_fields = ("action",)  # This only makes the box appear. `get_search_results` searches.
    search_help_text = "Action, person, bucket or request ID"
    readonly_fields = (
        "created_at",
        "actor",
        "client_address",
        "action",
        "target",
        "summary",
        "reason",
        "tenant",
        "request_id",
        "was",
        "became",
    )

    def get_search_results(self, request: HttpRequest, queryset: Any, search_term: str) -> Any:
        return matching(queryset, search_term), False

    def get_changelist_instance(self, request: HttpRequest) -> Any:
        listing = super().get_changelist_instance(request)
        listing.result_list = with_names(listing.result_list)
        return listing

    @admin.display(description="Actor", ordering="actor")
    def actor_name(self, entry: Any) -> str:
        return format_html('<span title="{}">{}</span>', entry.actor, _wrappable(entry.actor_name))

    @admin.display(description="Target", ordering="target")
    def target_name(self, entry: Any) -> str:
        return format_html('<span title="{}">{}</span>', entry.target, _wrappable(entry.target_name))

    @admin.display(description="Change")
    def change(self, entry: AuditEntry) -> str:
        return _wrappable(entry.summary) or "-"

    @admin.display(description="Reason", ordering="reason")
    def why(self, entry: AuditEntry) -> str:
        return _wrappable(entry.reason) or "-"

    @admin.display(description="Before")
    def was(self, entry: AuditEntry) -> str:
        return _pretty(entry.before)

    @admin.display(description="After")
    def became(self, entry: AuditEntry) -> str:
        return _pretty(entry.after)


def with_names(entries: Iterable[AuditEntry]) -> list[AuditEntry]:
    """Attach `actor_name` and `target_name`, in which host names and paths replace the IDs of nodes and stores."""
    listed: list[Any] = list(entries)
    ids = {text for entry in listed for text in (entry.target, entry.actor.removeprefix("node:"))}
    nodes = Node.objects.filter(node_id__in=ids).exclude(hostname="")
    names = {f"node:{node.node_id}": f"{node.hostname} ({node.node_id[:6]})" for node in nodes}
    for store in Store.objects.filter(store_id__in=ids):
        names[f"store:{store.store_id}"] = f"drive {store.number} {store.path}"
    for entry in listed:
        entry.actor_name = f"node:{names[entry.actor]}" if entry.actor in names else entry.actor
        entry.target_name = names.get(f"{entry.action.partition('.')[0]}:{entry.target}", entry.target)
    return listed


def _wrappable(text: str) -> str:
    """Let only long words break, such as paths and IDs, and where possible after a separator."""
    parts = (
        format_html_join("", "{}<wbr>", zip(_PIECE.findall(part))) if _LONG_WORD.fullmatch(part) else part
        for part in _LONG_WORD.split(text)
    )
    return format_html_join("", "{}", zip(parts))


def _pretty(value: Any) -> str:
    if value is None:
        return "-"
    return format_html("<pre>{}</pre>", json.dumps(value, indent=2, sort_keys=True))
