"""Console pages for remote tiers."""

from __future__ import annotations

from typing import Any

from django.contrib import admin
from django.http import HttpRequest

from control.admin.base import ServiceForm, count_label, secret_key_field
from control.admin.destinations.health import DestinationAdmin
from control.admin.tenancy import tenant_of
from control.services import tiers
from control.services.accounts.remotes import DEFAULT_REGION
from control.services.origin import AuditOrigin
from control.sizes import in_units
from dataplane.metadata.models import TierRow

_SETTINGS = ["url", "region", "bucket", "prefix", "remote_class", "access_key"]
_HELP = {
    "name": "The storage class that lifecycle rules and uploads name, in capital letters, such as COLD.",
    "url": "http://HOST:PORT or https://HOST",
    "region": "The region used to sign requests.",
    "bucket": "An existing bucket without versioning or lifecycle rules.",
    "prefix": "An optional folder in that bucket.",
    "remote_class": "An optional storage class at the remote store, such as STANDARD_IA.",
    "paused": "Uploads and deletions wait. The tier's objects stay readable.",
}


class TierAddForm(ServiceForm):
    secret_key = secret_key_field("The secret key is stored encrypted.", required=True)

    class Meta:
        model = TierRow
        fields = ["name", *_SETTINGS]
        help_texts = _HELP

    def create(self, given: dict[str, Any], origin: AuditOrigin) -> TierRow:
        return tiers.create(given["name"], {name: given[name] for name in tiers.FIELDS}, origin=origin)


class TierChangeForm(ServiceForm):
    secret_key = secret_key_field("Leave empty to keep the current secret key.", required=False)

    class Meta:
        model = TierRow
        fields = [*_SETTINGS, "secret_key", "paused"]
        help_texts = _HELP

    def change(self, row: TierRow, given: dict[str, Any], origin: AuditOrigin) -> TierRow:
        chosen = {name: given[name] for name in tiers.FIELDS if name != "secret_key" or given[name]}
        return tiers.update(row, chosen, origin=origin, paused=given["paused"])


@admin.register(TierRow)
class TierAdmin(DestinationAdmin):
    """Tenant admins see only the name and the state of a tier, because all tenants share it."""

    list_display = ("name", "state", "url", "bucket", "content", "current_error")
    readonly_fields = ("name", *_SETTINGS, "content", "created_at")
    add_form_class = TierAddForm
    change_form_class = TierChangeForm
    removable = True
    deletion_warning = "Only a tier that no object and no lifecycle rule uses can be deleted."
    shared_by_tenants = True
    test_description = "Writes, reads and deletes a small object with the saved settings."

    def get_changeform_initial_data(self, request: Any) -> dict[str, Any]:
        return {"region": DEFAULT_REGION}

    def get_list_display(self, request: HttpRequest) -> Any:
        return super().get_list_display(request) if tenant_of(request) is None else ("name", "state")

    def get_readonly_fields(self, request: HttpRequest, obj: Any = None) -> Any:
        return super().get_readonly_fields(request, obj) if tenant_of(request) is None else ["name"]

    def lookup_allowed(self, lookup: str, value: Any, request: HttpRequest) -> bool:
        return tenant_of(request) is None and super().lookup_allowed(lookup, value, request)

    @admin.display(description="Stored, after compression")
    def content(self, tier: TierRow) -> str:
        usage = tiers.usage(tier)
        missing = f", {count_label(usage.missing, 'blob')} missing" if usage.missing else ""
        return f"{in_units(usage.bytes)} in {count_label(usage.versions, 'version')}{missing}"

    def remove(self, row: TierRow, origin: AuditOrigin) -> None:
        tiers.delete(row, origin=origin)
