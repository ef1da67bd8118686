"""Read-only console pages for the audit trail."""

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import Any

from django.contrib import admin
from django.http import HttpRequest
from django.utils.html import format_html

from control.admin.base import ConsoleAdmin
from control.models import AuditEntry, Node, Store


@admin.register(AuditEntry)
class AuditEntryAdmin(ConsoleAdmin):
    list_display = ("created_at", "actor_name", "client_address", "action", "target_name", "summary", "reason")
    list_filter = ("action",)
    search_fields = ("actor", "target", "request_id", "client_address")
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

    def get_changelist_instance(self, request: HttpRequest) -> Any:
        listing = super().get_changelist_instance(request)
        listing.result_list = with_names(listing.result_list)
        return listing

    @admin.display(description="Actor", ordering="actor")
    def actor_name(self, entry: Any) -> str:
        return format_html('<span title="{}">{}</span>', entry.actor, entry.actor_name)

    @admin.display(description="Target", ordering="target")
    def target_name(self, entry: Any) -> str:
        return format_html('<span title="{}">{}</span>', entry.target, entry.target_name)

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
        names[f"store:{store.store_id}"] = f"store {store.number} {store.path}"
    for entry in listed:
        entry.actor_name = f"node:{names[entry.actor]}" if entry.actor in names else entry.actor
        entry.target_name = names.get(f"{entry.action.partition('.')[0]}:{entry.target}", entry.target)
    return listed


def _pretty(value: Any) -> str:
    if value is None:
        return "-"
    return format_html("<pre>{}</pre>", json.dumps(value, indent=2, sort_keys=True))
