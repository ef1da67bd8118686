"""Console pages for webhooks, the endpoints that receive bucket event notifications."""

from __future__ import annotations

from typing import Any

from django.contrib import admin

from control.admin.apps import IssuingAdmin, IssuingForm
from control.admin.base import ServiceForm
from control.deployment import installed
from control.models import Webhook
from control.services.accounts import webhooks
from control.services.origin import Origin


class WebhookAddForm(IssuingForm):
    class Meta:
        model = Webhook
        fields = ["tenant", "name", "url"]
        help_texts = {"name": "Buckets name it as arn:aws:sns:REGION:TENANT:NAME."}

    def create(self, given: dict[str, Any], origin: Origin) -> Webhook:
        self.issued = issued = webhooks.create(
            given["tenant"], given["name"], given["url"], key_ring=installed().key_ring, origin=origin
        )
        return issued.webhook


class WebhookChangeForm(ServiceForm):
    class Meta:
        model = Webhook
        fields = ["url", "enabled", "paused"]
        help_texts = {
            "enabled": "Off: events are dropped, not queued.",
            "paused": "Nothing is sent, and events are queued. A restore pauses all webhooks.",
        }

    def change(self, row: Webhook, given: dict[str, Any], origin: Origin) -> Webhook:
        return webhooks.update(row, url=given["url"], enabled=given["enabled"], paused=given["paused"], origin=origin)


@admin.register(Webhook)
class WebhookAdmin(IssuingAdmin):
    list_display = ("name", "tenant", "url", "enabled", "paused")
    list_filter = ("enabled", "paused", "tenant")
    list_select_related = ("tenant",)
    search_fields = ("name", "url", "tenant__name")
    readonly_fields = ("tenant", "name", "url", "enabled", "paused", "created_at")
    add_form_class = WebhookAddForm
    change_form_class = WebhookChangeForm
    removable = True
    tenant_paths = ("tenant",)
    changed_by_tenants = False  # Only operators may choose where nodes send requests.

    def remove(self, row: Webhook, origin: Origin) -> None:
        webhooks.delete(row, origin=origin)
