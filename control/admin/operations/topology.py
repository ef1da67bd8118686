"""Console pages for regions and for the cells, nodes and stores that register themselves in them."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from django import forms
from django.contrib import admin
from django.db.models import QuerySet
from django.http import HttpRequest
from django.urls import URLPattern
from django.utils.formats import date_format
from django.utils.html import format_html, format_html_join
from django.utils.timezone import localtime
from unfold.widgets import UnfoldAdminSelectWidget

from control.admin.base import ConsoleAdmin, ServiceForm, label_column
from control.admin.charts import ChartedAdmin
from control.admin.confirmation import (
    Confirmation,
    require_confirmation,
)
from control.admin.monitoring.log_lines import log_urls
from control.admin.monitoring.trace import trace_urls
from control.admin.monitoring.usage_page import usage_urls
from control.admin.operations.cluster import cluster_urls
from control.admin.operations.repair import repair_urls
from control.admin.tenancy import tenant_of
from control.management.store_rows import StoreHealth, performance_cells
from control.models import Cell, Node, Region, Store
from control.services import region_removal, region_status
from control.services.origin import AuditOrigin
from control.services.region_status import RegionStatus
from control.services.topology import regions, stores
from control.services.topology.drive_performance import slow_message
from control.sizes import in_units
from control.template_filters import code_spans


class RegionAddForm(ServiceForm):
    class Meta:
        model = Region
        fields = ["name"]

    def create(self, given: dict[str, Any], origin: AuditOrigin) -> Region:
        return regions.create(given["name"], origin=origin)


@admin.register(Region)
class RegionAdmin(ConsoleAdmin):
    search_fields = ("name",)
    add_form_class = RegionAddForm
    removable = True
    shared_by_tenants = True

    def get_list_display(self, request: HttpRequest) -> Any:
        """Tenants see whether a region works, but not what it has."""
        details = ("last_seen", "node_count", "bucket_count", "free", "versions", "advice")
        return ("name", "state", *(details if tenant_of(request) is None else ()))

    def get_readonly_fields(self, request: HttpRequest, obj: Any = None) -> Any:
        if obj is None:
            return ()
        return (*self.get_list_display(request), *(("endpoints",) if tenant_of(request) is None else ()), "created_at")

    @label_column("State", {"Up": "success", "Degraded": "warning", "Silent": "danger", "No nodes": "info"})
    def state(self, region: Region) -> str:
        return _status_of(region).state.replace("_", " ").capitalize()

    @admin.display(description="Last seen")
    def last_seen(self, region: Region) -> str:
        seen_at = _status_of(region).last_seen_at
        return "Never" if seen_at is None else date_format(localtime(seen_at), "DATETIME_FORMAT")

    @admin.display(description="Nodes")
    def node_count(self, region: Region) -> int:
        return len(_status_of(region).nodes)

    @admin.display(description="Buckets")
    def bucket_count(self, region: Region) -> str:
        return f"{_status_of(region).buckets:,}"

    @admin.display(description="Free space")
    def free(self, region: Region) -> str:
        room = _status_of(region).room
        return f"{in_units(room.free_bytes)} of {in_units(room.capacity_bytes)}" if room.capacity_bytes else "-"

    @admin.display(description="Versions")
    def versions(self, region: Region) -> str:
        return ", ".join(_status_of(region).versions) or "-"

    @admin.display(description="Endpoints")
    def endpoints(self, region: Region) -> str:
        return ", ".join(_status_of(region).endpoints) or "-"

    @admin.display(description="What to do")
    def advice(self, region: Region) -> str:
        status = _status_of(region)
        return code_spans(status.problem or status.notice or regions.missing_node_advice(region.name) or "-")

    def deleted_with(self, row: Region) -> Iterable[QuerySet[Any]]:
        return [row.nodes.all(), *([row.buckets.all()] if region_removal.may_be_lost(_status_of(row)) else [])]

    def deletion_warning_for(self, row: Region) -> str:
        if region_removal.may_be_lost(status := _status_of(row)):
            return f"This gives the region up as lost. {region_removal.LOSS_WARNING}"
        return "Its nodes stop within seconds, and this console with them." if status.is_local and status.nodes else ""

    def check_removal(self, row: Region, origin: AuditOrigin) -> list[str]:
        if not region_removal.may_be_lost(status := _status_of(row)):
            region_removal.check_retirement(status)
        return []

    def remove(self, row: Region, origin: AuditOrigin) -> None:
        is_lost = region_removal.may_be_lost(_status_of(row))
        (region_removal.give_up if is_lost else region_removal.retire)(row, origin=origin)


def _status_of(region: Region) -> RegionStatus:
    """Describe the region once for each request, so that a page and the action behind it agree."""
    if "status" not in vars(region):
        vars(region)["status"] = region_status.describe(region)
    status: RegionStatus = vars(region)["status"]
    return status


@admin.register(Cell)
class CellAdmin(ConsoleAdmin):
    list_display = ("name", "region", "created_at")
    list_filter = ("region",)
    list_select_related = ("region",)
    readonly_fields = ("name", "region", "created_at")


@admin.register(Node)
class NodeAdmin(ChartedAdmin, ConsoleAdmin):
    list_display = ("node_id", "hostname", "state", "region", "cell", "api_address", "version", "started_at")
    list_filter = ("region", "state")
    list_select_related = ("region", "cell")
    search_fields = ("node_id", "hostname")
    readonly_fields = (
        "node_id", "hostname", "state", "region", "cell", "api_address", "version", "started_at", "created_at",
    )  # fmt: skip

    def get_urls(self) -> list[URLPattern]:
        return [*cluster_urls(self), *trace_urls(self), *log_urls(self), *usage_urls(self), *super().get_urls()]


class StoreChangeForm(ServiceForm):
    removal = forms.ChoiceField(
        required=False,
        widget=UnfoldAdminSelectWidget,
        choices=[
            ("", "No change"),
            ("remove", "Remove the drive and move its shards"),
            ("force", "Remove the drive even if too few drives remain"),
            ("keep", "Cancel the removal"),
        ],
        help_text="Do not take out the drive until its state has changed from leaving to removed.",
    )

    class Meta:
        model = Store
        fields = ["read_only", "fixed_weight", "fixed_type"]
        labels = {"fixed_weight": "Weight", "fixed_type": "Drive type"}
        help_texts = {
            "read_only": "The drive accepts no new shards. Reads and deletes continue.",
            "fixed_weight": "Drives receive shards in proportion to their weight. The default is the capacity in TiB.",
            "fixed_type": "Leave empty to use the detected type. STORAGE_CLASS_DRIVES ties storage classes to types.",
        }

    def change(self, row: Store, given: dict[str, Any], origin: AuditOrigin) -> Store:
        if given["removal"] in ("remove", "force"):
            consequence = f"The shards in {row.path or 'this drive'} move to the other drives."
            if given["removal"] == "force":
                consequence += (
                    " If too few drives remain, new objects may have less redundancy, and the removal cannot finish "
                    "until you add another drive."
                )
            require_confirmation(self.request, Confirmation(f"Remove drive {row.number}?", consequence, "Remove drive"))
        row = stores.reweight(row, given["fixed_weight"], origin=origin)
        row = stores.set_drive_type(row, given["fixed_type"], origin=origin)
        row = stores.set_read_only(row, read_only=given["read_only"], origin=origin)
        match given["removal"]:
            case "remove" | "force":
                return stores.begin_removal(row, force=given["removal"] == "force", origin=origin)
            case "keep":
                return stores.cancel_removal(row, origin=origin)
        return row


@admin.register(Store)
class StoreAdmin(ConsoleAdmin):
    list_display = (
        "number", "condition", "storage_path", "drive_type", "free", "capacity", "latency", "busy", "errors", "host",
        "region",
    )  # fmt: skip
    ordering = ("number",)
    list_filter = ("region", "state", "read_only")
    list_select_related = ("region", "node")
    readonly_fields = (
        "number", "store_id", "region", "node", "storage_path", "condition", "problem", "rounded_weight", "free",
        "capacity", "latency", "busy", "errors", "detected_type", "drive_type", "last_seen_at", "created_at",
    )  # fmt: skip
    change_form_class = StoreChangeForm

    def get_urls(self) -> list[URLPattern]:
        return [*repair_urls(self), *super().get_urls()]

    def get_changelist_instance(self, request: HttpRequest) -> Any:
        listing, health = super().get_changelist_instance(request), StoreHealth()
        for store in listing.result_list:
            store.label = health.label(store)
        return listing

    @label_column(
        "State",
        {
            "healthy": "success",
            "rebuilding": "warning",
            "slow": "warning",
            "full": "warning",
            "read-only": "info",
            "lost": "danger",
            "leaving": "warning",
            "removed": "info",
        },
    )
    def condition(self, store: Store) -> str:
        return getattr(store, "label", "") or StoreHealth().label(store)

    @admin.display(description="Drive type")
    def drive_type(self, store: Store) -> str:
        return store.drive_type or "-"

    @admin.display(description="Weight")
    def rounded_weight(self, store: Store) -> str:
        return f"{store.weight:.4g}"

    @admin.display(description="Read latency", ordering="read_latency_seconds")
    def latency(self, store: Store) -> str:
        return performance_cells(store)["latency"] or "-"

    @admin.display(description="Busy", ordering="utilization")
    def busy(self, store: Store) -> str:
        return performance_cells(store)["busy"] or "-"

    @admin.display(description="Errors", ordering="io_errors")
    def errors(self, store: Store) -> str:
        return performance_cells(store)["errors"] or "-"

    @admin.display(description="Path", ordering="path")
    def storage_path(self, store: Store) -> str:
        """Return the path, which may wrap only after a slash."""
        *folders, name = (store.path or "unknown").split("/")
        return format_html("{}{}", format_html_join("", "{}/<wbr>", ((each,) for each in folders)), name)

    @admin.display(description="Problem")
    def problem(self, store: Store) -> str:
        return code_spans(StoreHealth().problem(store) or (slow_message(store) if store.is_slow else "none"))

    @admin.display(description="Node", ordering="node__hostname")
    def host(self, store: Store) -> str:
        return store.node.hostname or store.node.node_id

    @admin.display(description="Free", ordering="free_bytes")
    def free(self, store: Store) -> str:
        return in_units(store.free_bytes) if store.last_seen_at else "unknown"

    @admin.display(description="Capacity", ordering="capacity_bytes")
    def capacity(self, store: Store) -> str:
        return in_units(store.capacity_bytes) if store.capacity_bytes else "unknown"
