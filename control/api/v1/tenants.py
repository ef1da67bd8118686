"""REST endpoints for tenants."""

from __future__ import annotations

from typing import Any

from django.db import transaction
from rest_framework import serializers, viewsets

from control.api.audit_origin import origin_of
from control.api.strict_fields import StrictFieldsMixin
from control.models import Tenant
from control.models.tenant import DEFAULT_BUCKET_LIMIT
from control.services.accounts import tenants
from control.services.accounts.limits import QUOTA_FIELDS, RATE_FIELDS
from control.services.tenancy import confinement

_FIELDS = ["id", "name", "enabled", "bucket_limit", "email", "regions", *QUOTA_FIELDS, *RATE_FIELDS, "created_at"]


def _regions_field() -> serializers.ListField:
    return serializers.ListField(
        child=serializers.CharField(max_length=63),
        required=False,
        allow_null=True,
        help_text="The only regions in which the tenant may keep data, or null for all.",
    )


class TenantSerializer(StrictFieldsMixin, serializers.ModelSerializer[Tenant]):
    name = serializers.CharField(max_length=63)
    enabled = serializers.BooleanField(read_only=True)
    bucket_limit = serializers.IntegerField(default=DEFAULT_BUCKET_LIMIT)
    email = serializers.EmailField(default="", allow_blank=True)
    regions = _regions_field()

    class Meta:
        model = Tenant
        fields = _FIELDS
        read_only_fields = [*QUOTA_FIELDS, *RATE_FIELDS]


class TenantChangeSerializer(StrictFieldsMixin, serializers.ModelSerializer[Tenant]):
    """The editable fields of a tenant; its name cannot change."""

    enabled = serializers.BooleanField(required=False)
    bucket_limit = serializers.IntegerField(required=False)
    email = serializers.EmailField(required=False, allow_blank=True)
    regions = _regions_field()

    class Meta:
        model = Tenant
        fields = _FIELDS
        read_only_fields = ["name"]


class TenantViewSet(viewsets.ModelViewSet[Tenant]):
    """Tenants are isolated accounts. Disabling one disables its credentials within a second and retains its data.

    `quota_bytes` and `quota_objects` limit all of its buckets together. The rate limits apply per node. Null means
    unlimited.
    """

    queryset = Tenant.objects.all()
    lookup_field = "name"
    lookup_value_regex = "[^/]+"
    http_method_names = ["get", "post", "patch", "delete", "head", "options"]
    filterset_fields: Any = {"enabled": ["exact"], "name": ["exact", "startswith"]}

    def get_serializer_class(self) -> type[serializers.BaseSerializer[Tenant]]:
        return TenantChangeSerializer if self.action == "partial_update" else TenantSerializer

    @transaction.atomic
    def perform_create(self, serializer: serializers.BaseSerializer[Tenant]) -> None:
        given, origin = serializer.validated_data, origin_of(self.request)
        row = tenants.create(given["name"], bucket_limit=given["bucket_limit"], email=given["email"], origin=origin)
        serializer.instance = confinement.set_regions(row, given.get("regions"), origin=origin)

    @transaction.atomic
    def perform_update(self, serializer: serializers.BaseSerializer[Tenant]) -> None:
        assert serializer.instance is not None
        given, origin = serializer.validated_data, origin_of(self.request)
        for fields, setter in ((QUOTA_FIELDS, tenants.set_quota), (RATE_FIELDS, tenants.set_rates)):
            if changes := {field: given[field] for field in fields if field in given}:
                serializer.instance = setter(serializer.instance, changes, origin=origin)
        if "regions" in given:
            confinement.set_regions(serializer.instance, given["regions"], origin=origin)
        serializer.instance = tenants.update(
            serializer.instance,
            enabled=given.get("enabled"),
            bucket_limit=given.get("bucket_limit"),
            email=given.get("email"),
            origin=origin,
        )

    def perform_destroy(self, instance: Tenant) -> None:
        tenants.delete(instance, origin=origin_of(self.request))
