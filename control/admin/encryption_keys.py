"""Console pages for tenants' named encryption keys. Key material is never displayed."""

from __future__ import annotations

from typing import Any

from django.contrib import admin

from control.admin.base import ConsoleAdmin, ServiceForm, count_label
from control.deployment import get_deployment
from control.models import EncryptionKey
from control.services.accounts import encryption_keys
from control.services.origin import AuditOrigin


class KeyAddForm(ServiceForm):
    class Meta:
        model = EncryptionKey
        fields = ["tenant", "name"]
        help_texts = {"name": "aws/s3, the default for requests without a key, is created on first use."}

    def create(self, given: dict[str, Any], origin: AuditOrigin) -> EncryptionKey:
        return encryption_keys.create(given["tenant"], given["name"], key_ring=get_deployment().key_ring, origin=origin)


class KeyChangeForm(ServiceForm):
    class Meta:
        model = EncryptionKey
        fields = ["enabled"]
        help_texts = {"enabled": "Objects under a disabled key can be neither read nor written."}

    def change(self, row: EncryptionKey, given: dict[str, Any], origin: AuditOrigin) -> EncryptionKey:
        return encryption_keys.set_enabled(row, enabled=given["enabled"], origin=origin)


@admin.register(EncryptionKey)
class EncryptionKeyAdmin(ConsoleAdmin):
    list_display = ("name", "tenant", "enabled", "created_at")
    list_filter = ("enabled", "tenant")
    list_select_related = ("tenant",)
    search_fields = ("name", "tenant__name")
    readonly_fields = ("tenant", "name", "id", "enabled", "kept_versions", "created_at")
    add_form_class = KeyAddForm
    change_form_class = KeyChangeForm
    removable = True
    deletion_warning = "Objects that are encrypted with this key can never be read again."
    tenant_paths = ("tenant",)

    @admin.display(description="Versions")
    def kept_versions(self, key: EncryptionKey) -> str:
        return count_label(key.versions.count(), "version")

    def remove(self, row: EncryptionKey, origin: AuditOrigin) -> None:
        encryption_keys.delete(row, origin=origin)
