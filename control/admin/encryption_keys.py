"""Console pages for tenants' named encryption keys. Key material is never displayed."""

from __future__ import annotations

from typing import Any

from django import forms
from django.contrib import admin
from django.db import models
from django.http import HttpRequest
from unfold.widgets import UnfoldAdminTextInputWidget

from control.admin.base import ConsoleAdmin, ServiceForm, count_label
from control.admin.confirmation import Confirmation, require_confirmation
from control.deployment import get_deployment
from control.models import EncryptionKey, Role
from control.services.accounts import encryption_keys, key_deletion
from control.services.origin import AuditOrigin


class KeyAddForm(ServiceForm):
    class Meta:
        model = EncryptionKey
        fields = ["tenant", "name"]
        help_texts = {"name": "aws/s3, the default for requests without a key, is created on first use."}

    def create(self, given: dict[str, Any], origin: AuditOrigin) -> EncryptionKey:
        return encryption_keys.create(
            given["tenant"],
            given["name"],
            key_ring=get_deployment().key_ring,
            vault=get_deployment().vault,
            vault_key=given.get("vault_key") or None,
            origin=origin,
        )


class KeyChangeForm(ServiceForm):
    class Meta:
        model = EncryptionKey
        fields = ["enabled"]
        help_texts = {"enabled": "Objects under a disabled key can be neither read nor written."}

    def change(self, row: EncryptionKey, given: dict[str, Any], origin: AuditOrigin) -> EncryptionKey:
        if row.enabled and not given["enabled"] and (warning := key_deletion.disabling_warning(row)):
            require_confirmation(self.request, Confirmation(f"Disable the key {row}?", warning, "Disable the key"))
        return encryption_keys.set_enabled(row, enabled=given["enabled"], origin=origin)


class VaultKeyAddForm(KeyAddForm):
    class Meta(KeyAddForm.Meta):
        fields = [*KeyAddForm.Meta.fields, "vault_key"]
        help_texts = KeyAddForm.Meta.help_texts | {
            "vault_key": "Optional: an existing transit key. Objects are then readable only while Vault is available."
        }


class VaultKeyChangeForm(KeyChangeForm):
    rewrap_with = forms.CharField(
        label="Rewrap with Vault key",
        required=False,
        max_length=128,
        widget=UnfoldAdminTextInputWidget,
        help_text="Optional: a transit key whose newest version wraps this key from now on. Objects are not rewritten.",
    )

    def change(self, row: EncryptionKey, given: dict[str, Any], origin: AuditOrigin) -> EncryptionKey:
        if given["rewrap_with"]:
            deployment = get_deployment()
            encryption_keys.rewrap(
                row, vault_key=given["rewrap_with"], key_ring=deployment.key_ring, vault=deployment.vault, origin=origin
            )
        return super().change(row, given, origin)


@admin.register(EncryptionKey)
class EncryptionKeyAdmin(ConsoleAdmin):
    list_display = ("name", "tenant", "enabled", "wrapped_by", "created_at")
    list_filter = ("enabled", "tenant")
    list_select_related = ("tenant",)
    search_fields = ("name", "tenant__name")
    readonly_fields = ("tenant", "name", "id", "enabled", "wrapped_by", "kept_versions", "created_at")
    add_form_class = KeyAddForm
    change_form_class = KeyChangeForm
    removable = True
    deletion_warning = "No object, upload or bucket setting in this region needs the key."
    tenant_paths = ("tenant",)

    def form_class_for(self, request: HttpRequest, obj: models.Model | None) -> type[ServiceForm] | None:
        """Offer Vault only to operators, because a tenant could otherwise name the transit key of another."""
        if getattr(request.user, "role", None) != Role.SUPER_ADMIN or get_deployment().vault is None:
            return super().form_class_for(request, obj)
        return VaultKeyAddForm if obj is None else VaultKeyChangeForm

    @admin.display(description="Wrapped by", ordering="vault_key")
    def wrapped_by(self, key: EncryptionKey) -> str:
        return f"Vault key {key.vault_key}" if key.vault_key else "Server key"

    @admin.display(description="Versions")
    def kept_versions(self, key: EncryptionKey) -> str:
        return count_label(key.versions.count(), "version")

    def check_removal(self, row: EncryptionKey, origin: AuditOrigin) -> list[str]:
        """Check without a rehearsal, which would hold the key's lock while all of the tenant's versions are read."""
        key_deletion.check_deletable(row, region=get_deployment().regional.region)
        return []

    def remove(self, row: EncryptionKey, origin: AuditOrigin) -> None:
        key_deletion.delete(row, region=get_deployment().regional.region, origin=origin)
