"""REST endpoints for remotes, the external S3 endpoints to which buckets can be replicated."""

from __future__ import annotations

from typing import Any

from rest_framework import serializers, viewsets

from control.api.audit_origin import origin_of
from control.api.destination_health import HealthField, TestableViewSet
from control.api.name_lookup import NameLookupMixin, id_or_name_regex
from control.api.strict_fields import StrictFieldsMixin
from control.deployment import get_deployment
from control.models import Remote, Tenant
from control.models.webhook import URL_LIMIT_CHARACTERS
from control.services.accounts import remotes


class RemoteSerializer(StrictFieldsMixin, serializers.ModelSerializer[Remote]):
    tenant = serializers.SlugRelatedField(slug_field="name", queryset=Tenant.objects.all())
    name = serializers.CharField(max_length=63)
    url = serializers.CharField(max_length=URL_LIMIT_CHARACTERS)
    region = serializers.CharField(max_length=63, default=remotes.DEFAULT_REGION)
    access_key = serializers.CharField(max_length=256)
    secret_key = serializers.CharField(max_length=256, write_only=True, help_text="Kept encrypted, never shown.")
    health = HealthField()

    class Meta:
        model = Remote
        fields = ["id", "tenant", "name", "url", "region", "access_key", "secret_key", "paused", "created_at", "health"]
        read_only_fields = ["paused"]
        validators: list[Any] = []  # The service reports a duplicate name as 409.


class RemoteChangeSerializer(RemoteSerializer):
    tenant = serializers.SlugRelatedField[Tenant](slug_field="name", read_only=True)
    region = serializers.CharField(max_length=63)
    paused = serializers.BooleanField(required=False, help_text="Nothing is sent, and replication waits.")

    class Meta(RemoteSerializer.Meta):
        read_only_fields = ["name"]


class RemoteViewSet(NameLookupMixin, TestableViewSet, viewsets.ModelViewSet[Remote]):
    """Remotes are external S3 endpoints for replication.

    Rules refer to them as `arn:minio:replication::NAME:BUCKET`.
    """

    queryset = Remote.objects.select_related("tenant")
    lookup_value_regex = id_or_name_regex("run-test")
    http_method_names = ["get", "post", "patch", "delete", "head", "options"]
    filterset_fields: Any = {"tenant__name": ["exact"], "name": ["exact"], "paused": ["exact"]}

    def get_serializer_class(self) -> type[serializers.BaseSerializer[Remote]]:
        return RemoteChangeSerializer if self.action == "partial_update" else RemoteSerializer

    def perform_create(self, serializer: serializers.BaseSerializer[Remote]) -> None:
        given = serializer.validated_data
        tenant, name = given.pop("tenant"), given.pop("name")
        serializer.instance = remotes.create(
            tenant, name, given, key_ring=get_deployment().key_ring, origin=origin_of(self.request)
        )

    def perform_update(self, serializer: serializers.BaseSerializer[Remote]) -> None:
        assert serializer.instance is not None
        given = dict(serializer.validated_data)
        paused = given.pop("paused", None)
        serializer.instance = remotes.update(
            serializer.instance,
            given,
            key_ring=get_deployment().key_ring,
            origin=origin_of(self.request),
            paused=paused,
        )

    def perform_destroy(self, instance: Remote) -> None:
        remotes.delete(instance, origin=origin_of(self.request))
