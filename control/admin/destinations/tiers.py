"""Console pages for remote tiers."""

from __future__ import annotations

from typing import Any

from django.contrib import admin, messages

from control.admin.base import ConsoleAdmin, ServiceForm, count_label, label_column, secret_key_field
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
class TierAdmin(ConsoleAdmin):
    list_display = ("name", "state", "url", "bucket", "content")
    readonly_fields = ("name", *_SETTINGS, "paused", "content", "created_at")
    add_form_class = TierAddForm
    change_form_class = TierChangeForm
    removable = True
    deletion_warning = "Only a tier that no object and no lifecycle rule uses can be deleted."

    def get_changeform_initial_data(self, request: Any) -> dict[str, Any]:
        return {"region": DEFAULT_REGION}

    def render_change_form(self, request: Any, context: dict[str, Any], *args: Any, **kwargs: Any) -> Any:
        if (tier := context["original"]) is not None and tier.problem:
            messages.error(request, tier.problem)
        return super().render_change_form(request, context, *args, **kwargs)

    @label_column("State", {"available": "success", "paused": "info", "versioned": "warning", "unavailable": "danger"})
    def state(self, tier: TierRow) -> str:
        if tier.problem:
            return "unavailable" if tiers.is_unavailable(tier) else "versioned"
        return "paused" if tier.paused else "available"

    @admin.display(description="Stored, after compression")
    def content(self, tier: TierRow) -> str:
        usage = tiers.usage(tier)
        missing = f", {count_label(usage.missing, 'blob')} missing" if usage.missing else ""
        return f"{in_units(usage.bytes)} in {count_label(usage.versions, 'version')}{missing}"

    def remove(self, row: TierRow, origin: AuditOrigin) -> None:
        tiers.delete(row, origin=origin)
