"""REST endpoints for tenants' named encryption keys (SSE-KMS). Key material is never returned."""

from __future__ import annotations

from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers, viewsets
from rest_framework.decorators import action
from rest_framework.request import Request
from rest_framework.response import Response

from control.api.audit_origin import origin_of
from control.api.name_lookup import NameLookupMixin, id_or_name_regex
from control.api.strict_fields import StrictFieldsMixin
from control.deployment import get_deployment
from control.models import EncryptionKey, Tenant
from control.services.accounts import encryption_keys, key_deletion


class EncryptionKeySerializer(StrictFieldsMixin, serializers.ModelSerializer[EncryptionKey]):
    tenant = serializers.SlugRelatedField(slug_field="name", queryset=Tenant.objects.all())
    name = serializers.CharField(max_length=128)
    vault_key = serializers.CharField(
        max_length=128,
        required=False,
        allow_blank=True,
        help_text="The transit key of Vault that wraps this key. If it is empty, the server key does.",
    )

    class Meta:
        model = EncryptionKey
        fields = ["id", "tenant", "name", "enabled", "vault_key", "created_at"]
        read_only_fields = ["enabled"]
        validators: list[Any] = []  # The service reports a duplicate name as 409.


class EncryptionKeyChangeSerializer(StrictFieldsMixin, serializers.ModelSerializer[EncryptionKey]):
    tenant = serializers.SlugRelatedField[Tenant](slug_field="name", read_only=True)

    class Meta:
        model = EncryptionKey
        fields = ["id", "tenant", "name", "enabled", "vault_key", "created_at"]
        read_only_fields = ["name", "vault_key"]

    def validate(self, attrs: dict[str, Any]) -> dict[str, Any]:
        """Refuse another `vault_key`. If it were ignored, the caller would believe that Vault protects the key."""
        assert self.instance is not None
        if self.initial_data.get("vault_key", self.instance.vault_key) != self.instance.vault_key:
            raise serializers.ValidationError({"vault_key": ["Use the rewrap action to change it."]})
        return attrs


class EncryptionKeyRewrapSerializer(StrictFieldsMixin, serializers.Serializer[None]):
    vault_key = serializers.CharField(max_length=128, required=False, help_text="Use this transit key from now on.")
    without_vault = serializers.BooleanField(default=False, help_text="Use the server key from now on.")


class EncryptionKeyViewSet(NameLookupMixin, viewsets.ModelViewSet[EncryptionKey]):
    """Encryption keys are a tenant's named keys for SSE-KMS.

    Disabling a key makes its objects unreadable within a second. A disabled key can be deleted once nothing needs it.
    """

    queryset = EncryptionKey.objects.select_related("tenant")
    lookup_value_regex = id_or_name_regex("rotate", "rewrap", name=".+")
    http_method_names = ["get", "post", "patch", "delete", "head", "options"]
    filterset_fields: Any = {"tenant__name": ["exact"], "name": ["exact", "startswith"], "enabled": ["exact"]}

    def get_serializer_class(self) -> type[serializers.BaseSerializer[EncryptionKey]]:
        return EncryptionKeyChangeSerializer if self.action == "partial_update" else EncryptionKeySerializer

    def perform_create(self, serializer: serializers.BaseSerializer[EncryptionKey]) -> None:
        given = serializer.validated_data
        serializer.instance = encryption_keys.create(
            given["tenant"],
            given["name"],
            key_ring=get_deployment().key_ring,
            vault=get_deployment().vault,
            vault_key=given.get("vault_key") or None,
            origin=origin_of(self.request),
        )

    def perform_update(self, serializer: serializers.BaseSerializer[EncryptionKey]) -> None:
        assert serializer.instance is not None
        if "enabled" in serializer.validated_data:
            serializer.instance = encryption_keys.set_enabled(
                serializer.instance, enabled=serializer.validated_data["enabled"], origin=origin_of(self.request)
            )

    def perform_destroy(self, instance: EncryptionKey) -> None:
        key_deletion.delete(instance, region=get_deployment().regional.region, origin=origin_of(self.request))

    @extend_schema(request=None, responses=EncryptionKeySerializer)
    @action(detail=True, methods=["post"])
    def rotate(self, request: Request, pk: str | None = None) -> Response:
        """Rotate the key. New objects use a new key version, and existing objects remain readable."""
        key = encryption_keys.rotate(
            self.get_object(),
            key_ring=get_deployment().key_ring,
            vault=get_deployment().vault,
            origin=origin_of(request),
        )
        return Response(EncryptionKeySerializer(key).data)

    @extend_schema(request=EncryptionKeyRewrapSerializer, responses=EncryptionKeySerializer)
    @action(detail=True, methods=["post"])
    def rewrap(self, request: Request, pk: str | None = None) -> Response:
        """Wrap all versions again, after a rotation in Vault or to move the key into or out of Vault."""
        key, given = self.get_object(), EncryptionKeyRewrapSerializer(data=request.data)
        given.is_valid(raise_exception=True)
        deployment = get_deployment()
        key = encryption_keys.rewrap(
            key, key_ring=deployment.key_ring, vault=deployment.vault, origin=origin_of(request), **given.validated_data
        )
        return Response(EncryptionKeySerializer(key).data)
