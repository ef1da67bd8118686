"""Console pages for tenants and their quotas and rate limits."""

from __future__ import annotations

from typing import Any, cast

from django.contrib import admin
from django.db import transaction
from django.forms import ChoiceField
from django.http import HttpRequest

from control.admin.base import ConsoleAdmin, ServiceForm, related_rows_link
from control.admin.charts import ChartedAdmin
from control.admin.identity.fields import multi_select_field
from control.admin.usage import SizeField, format_tenant_usage
from control.models import Region, Tenant
from control.services.accounts import tenants
from control.services.accounts.limits import QUOTA_FIELDS, RATE_FIELDS
from control.services.origin import AuditOrigin
from control.services.tenancy import confinement
from control.sizes import format_limit

_DISPLAYS = {
    "regions": "allowed_regions",
    "quota_bytes": "size_quota",
    "upload_bytes_per_second": "upload_rate",
    "download_bytes_per_second": "download_rate",
}
"""The methods that show values to users who cannot edit them, by field."""


class _TenantForm(ServiceForm):
    quota_bytes = SizeField(
        label="Size quota",
        help_text="The total for all buckets in all regions, such as 10GiB. Leave empty for no limit.",
    )
    regions = multi_select_field(
        "Allowed regions", help_text="The only regions in which it may keep data. Leave empty to allow all."
    )

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        # A deleted region stays selected, because saving the form would otherwise allow all.
        choices = {name: f"{name} (deleted)" for name in self.instance.regions or ()}
        choices |= {name: name for name in Region.objects.values_list("name", flat=True)}
        cast(ChoiceField, self.fields["regions"]).choices = sorted(choices.items())


class TenantAddForm(_TenantForm):
    class Meta:
        model = Tenant
        fields = ["name", "bucket_limit", "email", "regions", *QUOTA_FIELDS]
        labels = {"quota_objects": "Object quota"}
        help_texts = {"quota_objects": "Includes old versions and delete markers."}

    @transaction.atomic
    def create(self, given: dict[str, Any], origin: AuditOrigin) -> Tenant:
        row = tenants.create(given["name"], bucket_limit=given["bucket_limit"], email=given["email"], origin=origin)
        confinement.set_regions(row, given["regions"] or None, origin=origin)
        return tenants.set_quota(row, {field: given[field] for field in QUOTA_FIELDS}, origin=origin)


class TenantChangeForm(_TenantForm):
    upload_bytes_per_second = SizeField(help_text="Per node, for example 100MiB. Faster uploads are throttled.")
    download_bytes_per_second = SizeField(help_text="Per node. Faster downloads are throttled.")

    class Meta:
        model = Tenant
        fields = ["enabled", "bucket_limit", "email", "regions", *QUOTA_FIELDS, *RATE_FIELDS]
        labels = TenantAddForm.Meta.labels
        help_texts = TenantAddForm.Meta.help_texts | {
            "requests_per_second": "The average rate allowed per node.",
            "request_burst": "The number of requests allowed in a burst. The default is one second's worth.",
            "parallel_requests": "The number of concurrent requests allowed per node.",
        }

    @transaction.atomic
    def change(self, row: Tenant, given: dict[str, Any], origin: AuditOrigin) -> Tenant:
        tenants.set_quota(row, {field: given[field] for field in QUOTA_FIELDS}, origin=origin)
        tenants.set_rates(row, {field: given[field] for field in RATE_FIELDS}, origin=origin)
        if "regions" in self.changed_data:
            confinement.set_regions(row, given["regions"] or None, origin=origin)
        return tenants.update(
            row, enabled=given["enabled"], bucket_limit=given["bucket_limit"], email=given["email"], origin=origin
        )


def _limit_label(size: int | None) -> str:
    return "No limit" if size is None else format_limit(size)


@admin.register(Tenant)
class TenantAdmin(ChartedAdmin, ConsoleAdmin):
    list_display = ("name", "enabled", "bucket_limit", "created_at")
    list_filter = ("enabled",)
    search_fields = ("name", "email")
    readonly_fields = (
        "name",
        "enabled",
        "bucket_limit",
        "email",
        "regions",
        *QUOTA_FIELDS,
        *RATE_FIELDS,
        "its_apps",
        "its_buckets",
        "held",
        "created_at",
    )
    add_form_class = TenantAddForm
    change_form_class = TenantChangeForm
    removable = True
    tenant_paths = ("pk",)
    editable_by_tenants = False

    def get_readonly_fields(self, request: HttpRequest, obj: Any = None) -> Any:
        return [_DISPLAYS.get(name, name) for name in super().get_readonly_fields(request, obj)]

    @admin.display(description="Allowed regions")
    def allowed_regions(self, tenant: Tenant) -> str:
        return "All" if tenant.regions is None else ", ".join(tenant.regions) or "None"

    @admin.display(description="Size quota")
    def size_quota(self, tenant: Tenant) -> str:
        return _limit_label(tenant.quota_bytes)

    @admin.display(description="Upload per second")
    def upload_rate(self, tenant: Tenant) -> str:
        return _limit_label(tenant.upload_bytes_per_second)

    @admin.display(description="Download per second")
    def download_rate(self, tenant: Tenant) -> str:
        return _limit_label(tenant.download_bytes_per_second)

    @admin.display(description="Apps")
    def its_apps(self, tenant: Tenant) -> str:
        return related_rows_link(tenant, "app", tenant.apps.all(), "app")

    @admin.display(description="Buckets")
    def its_buckets(self, tenant: Tenant) -> str:
        return related_rows_link(tenant, "bucket", tenant.buckets.all(), "bucket")

    @admin.display(description="Usage")
    def held(self, tenant: Tenant) -> str | None:
        remembered = vars(tenant)  # Unfold evaluates a read-only field four times.
        if "usage_text" not in remembered:
            remembered["usage_text"] = format_tenant_usage(tenant)
        return remembered.get("usage_text")

    def remove(self, row: Tenant, origin: AuditOrigin) -> None:
        tenants.delete(row, origin=origin)
