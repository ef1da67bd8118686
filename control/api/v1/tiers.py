"""REST endpoints for the remote tiers of the node's region."""

from __future__ import annotations

from dataclasses import asdict
from typing import Any

from drf_spectacular.utils import extend_schema_field
from rest_framework import serializers, viewsets

from control.api.audit_origin import origin_of
from control.api.destination_health import HealthField, TestableViewSet
from control.api.strict_fields import StrictFieldsMixin
from control.services import tiers
from dataplane.metadata.models import TierRow


class TierUsageSerializer(serializers.Serializer[Any]):
    versions = serializers.IntegerField()
    blobs = serializers.IntegerField(help_text="Objects, parts and packs.")
    bytes = serializers.IntegerField()
    deleting = serializers.IntegerField(help_text="Blobs that await deletion.")
    missing = serializers.IntegerField(help_text="Blobs that the last scrub did not find.")


class TierSerializer(StrictFieldsMixin, serializers.ModelSerializer[TierRow]):
    name = serializers.CharField(max_length=63, help_text="The storage class that the tier holds.")
    region = serializers.CharField(max_length=63, required=False)
    secret_key = serializers.CharField(max_length=256, write_only=True, help_text="Kept encrypted, never shown.")
    usage = serializers.SerializerMethodField()
    health = HealthField()

    class Meta:
        model = TierRow
        fields = ["name", *tiers.FIELDS, "paused", "problem", "usage", "created_at", "health"]
        read_only_fields = ["paused"]

    @extend_schema_field(TierUsageSerializer)
    def get_usage(self, tier: TierRow) -> dict[str, int]:
        return asdict(tiers.usage(tier))


class TierChangeSerializer(TierSerializer):
    name = serializers.CharField(read_only=True)
    paused = serializers.BooleanField(required=False, help_text="Uploads and deletions wait.")


class TierViewSet(TestableViewSet, viewsets.ModelViewSet[TierRow]):
    """Tiers are buckets in other S3 stores that hold the data of a storage class."""

    queryset = TierRow.objects.all()
    lookup_field = "name"
    lookup_value_regex = "[^/]+"
    http_method_names = ["get", "post", "patch", "delete", "head", "options"]
    filterset_fields: Any = {"paused": ["exact"]}

    def get_serializer_class(self) -> type[serializers.BaseSerializer[TierRow]]:
        return TierChangeSerializer if self.action == "partial_update" else TierSerializer

    def perform_create(self, serializer: serializers.BaseSerializer[TierRow]) -> None:
        given = dict(serializer.validated_data)
        serializer.instance = tiers.create(given.pop("name"), given, origin=origin_of(self.request))

    def perform_update(self, serializer: serializers.BaseSerializer[TierRow]) -> None:
        assert serializer.instance is not None
        given = dict(serializer.validated_data)
        paused = given.pop("paused", None)
        serializer.instance = tiers.update(serializer.instance, given, origin=origin_of(self.request), paused=paused)

    def perform_destroy(self, instance: TierRow) -> None:
        tiers.delete(instance, origin=origin_of(self.request))
