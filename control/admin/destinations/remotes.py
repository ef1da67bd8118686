"""Console pages for remotes, the external S3 endpoints to which buckets can be replicated."""

from __future__ import annotations

from typing import Any

from django.contrib import admin

from control.admin.base import ConsoleAdmin, ServiceForm, secret_key_field
from control.deployment import get_deployment
from control.models import Remote
from control.services.accounts import remotes
from control.services.origin import AuditOrigin


class RemoteAddForm(ServiceForm):
    secret_key = secret_key_field("The secret key is stored encrypted.", required=True)

    class Meta:
        model = Remote
        fields = ["tenant", "name", "url", "region", "access_key"]
        help_texts = {
            "name": "Replication rules refer to it as arn:minio:replication::NAME:BUCKET.",
            "url": "http://HOST:PORT or https://HOST",
            "region": f"The region used to sign requests, usually {remotes.DEFAULT_REGION}.",
        }

    def create(self, given: dict[str, Any], origin: AuditOrigin) -> Remote:
        chosen = {name: given[name] for name in remotes.FIELDS}
        return remotes.create(given["tenant"], given["name"], chosen, key_ring=get_deployment().key_ring, origin=origin)


class RemoteChangeForm(ServiceForm):
    secret_key = secret_key_field(
        "Leave empty to keep the current secret key. A URL of another server needs it again.", required=False
    )

    class Meta:
        model = Remote
        fields = ["url", "region", "access_key", "paused"]
        help_texts = {"paused": "Nothing is sent, and replication waits. A restore pauses all remotes."}

    def change(self, row: Remote, given: dict[str, Any], origin: AuditOrigin) -> Remote:
        chosen = {name: given[name] for name in remotes.FIELDS if name != "secret_key" or given[name]}
        return remotes.update(row, chosen, key_ring=get_deployment().key_ring, origin=origin, paused=given["paused"])


@admin.register(Remote)
class RemoteAdmin(ConsoleAdmin):
    list_display = ("name", "tenant", "url", "access_key", "paused")
    list_filter = ("paused", "tenant")
    list_select_related = ("tenant",)
    search_fields = ("name", "url", "tenant__name")
    readonly_fields = ("tenant", "name", "url", "region", "access_key", "paused", "created_at")
    add_form_class = RemoteAddForm
    change_form_class = RemoteChangeForm
    removable = True
    deletion_warning = "Nothing more will be replicated to this endpoint."
    tenant_paths = ("tenant",)
    editable_by_tenants = False  # Only operators may choose where nodes send requests.

    def remove(self, row: Remote, origin: AuditOrigin) -> None:
        remotes.delete(row, origin=origin)
