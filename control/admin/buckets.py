"""Console pages for buckets, including the usage of those in this node's region."""

from __future__ import annotations

from typing import Any

from django import forms
from django.contrib import admin
from django.db import transaction
from django.http import HttpRequest
from django.urls import URLPattern, reverse
from django.utils.html import format_html
from unfold.widgets import UnfoldBooleanSwitchWidget

from control.admin.base import ConsoleAdmin, ServiceForm, label_column
from control.admin.bucket_settings import settings_urls, tab_links
from control.admin.charts import ChartedAdmin
from control.admin.object_browser.folders import object_urls
from control.admin.object_browser.views import FOLDER
from control.admin.tenancy import tenant_of
from control.admin.usage import attach_usage, format_with_quota, usage_of
from control.deployment import get_deployment
from control.models import Bucket
from control.relations import bucket_relations
from control.services.buckets import buckets
from control.services.origin import AuditOrigin
from control.sizes import in_units


class BucketAddForm(ServiceForm):
    class Meta:
        model = Bucket
        fields = ["name", "tenant", "region"]

    def create(self, given: dict[str, Any], origin: AuditOrigin) -> Bucket:
        return buckets.create(
            given["name"],
            tenant_id=given["tenant"].pk,
            region=given["region"].name,
            object_lock=False,
            origin=origin,
            regional=get_deployment().regional,
        )


class BucketChangeForm(ServiceForm):
    relations = forms.BooleanField(
        required=False,
        label="Relationships",
        help_text="Apps of the tenant have access where relationships allow it.",
        widget=UnfoldBooleanSwitchWidget,
    )

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self.initial["relations"] = bucket_relations.is_enabled(self.instance)
        if tenant_of(self.request) is not None:  # The profile affects the capacity that all tenants share.
            profile = self.fields["profile"]
            profile.disabled = True
            profile.help_text = "How its objects are protected against lost drives. A SuperAdmin can change it."

    class Meta:
        model = Bucket
        fields = ["public_read", "profile"]
        help_texts = {
            "public_read": "Anonymous clients can read its objects.",
            "profile": (
                "Erasure coding profile, such as 4+2: six shards, of which two may be lost. Empty: chosen by the "
                "number of stores."
            ),
        }

    @transaction.atomic
    def change(self, row: Bucket, given: dict[str, Any], origin: AuditOrigin) -> Bucket:
        row = bucket_relations.set_enabled(row, on=given["relations"], origin=origin)
        row = buckets.set_profile(row, given["profile"] or buckets.DEFAULT_PROFILE, origin=origin)
        return buckets.set_public_access(row, allowed=given["public_read"], origin=origin)


@admin.register(Bucket)
class BucketAdmin(ChartedAdmin, ConsoleAdmin):
    list_display = ("name", "tenant", "region", "versions", "size", "access", "created_at", "browse")
    list_filter = ("public_read", "state", "region", "tenant")
    list_select_related = ("tenant", "region")
    search_fields = ("name", "tenant__name")
    readonly_fields = (
        "browse", "name", "tenant", "region", "versions", "size", "access", "lock", "state", "created_at",
    )  # fmt: skip
    add_form_class = BucketAddForm
    change_form_class = BucketChangeForm
    removable = True
    tenant_paths = ("tenant",)
    change_form_outer_before_template = "control/admin/bucket_before.html"

    class Media:
        css = {"all": ["control/settings.css"]}

    def render_change_form(self, request: HttpRequest, context: dict[str, Any], *args: Any, **kwargs: Any) -> Any:
        row = kwargs.get("obj")
        tabs = [] if row is None else tab_links(row, "")
        return super().render_change_form(request, context | {"tabs": tabs}, *args, **kwargs)

    def get_urls(self) -> list[URLPattern]:
        return [*object_urls(self), *settings_urls(self), *super().get_urls()]

    @admin.display(description="Objects")
    def browse(self, row: Bucket) -> str:
        return format_html('<a href="{}">browse</a>', reverse(f"admin:{FOLDER}", args=[row.name]))

    def remove(self, row: Bucket, origin: AuditOrigin) -> None:
        buckets.delete(row, origin=origin, regional=get_deployment().regional)

    def get_changelist_instance(self, request: HttpRequest) -> Any:
        listing = super().get_changelist_instance(request)
        listing.result_list = list(listing.result_list)
        attach_usage(listing.result_list)
        return listing

    def get_object(self, request: HttpRequest, object_id: str, from_field: str | None = None) -> Bucket | None:
        row: Bucket | None = super().get_object(request, object_id, from_field)
        if row is not None:
            attach_usage([row])
        return row

    @label_column("Read by", {"everybody": "warning", "its apps": "info"}, ordering="public_read")
    def access(self, row: Bucket) -> str:
        return "everybody" if row.public_read else "its apps"

    @admin.display(description="Object lock")
    def lock(self, row: Bucket) -> str:
        return "possible" if row.object_lock else "off"

    @admin.display(description="Versions")
    def versions(self, row: Bucket) -> str | None:
        usage = usage_of(row)
        return None if usage is None else format_with_quota(usage.versions, row.quota_objects, "{:,}".format)

    @admin.display(description="Size")
    def size(self, row: Bucket) -> str | None:
        usage = usage_of(row)
        return None if usage is None else format_with_quota(in_units(usage.bytes), row.quota_bytes, in_units)
