"""REST endpoints for webhooks, which receive bucket event notifications."""

from __future__ import annotations

from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers, status, viewsets
from rest_framework.decorators import action
from rest_framework.request import Request
from rest_framework.response import Response

from control.api.audit_origin import origin_of
from control.api.authentication import scope_of
from control.api.destination_health import HealthField, TestableViewSet
from control.api.name_lookup import NameLookupMixin, id_or_name_regex
from control.api.strict_fields import StrictFieldsMixin
from control.deployment import get_deployment
from control.models import Tenant, TokenScope, Webhook
from control.models.webhook import URL_LIMIT_CHARACTERS
from control.services.accounts import webhooks
from control.services.accounts.webhooks import IssuedWebhook

_FIELDS = [
    "id",
    "tenant",
    "name",
    "url",
    "enabled",
    "paused",
    "created_at",
    "credential",
    "has_credential",
    "minio_arn",
    "health",
]


def _credential_field() -> serializers.CharField:
    help_text = "The bearer token, or the broker's password. It is stored encrypted. An empty string removes it."
    return serializers.CharField(
        write_only=True, required=False, allow_blank=True, trim_whitespace=False, help_text=help_text
    )


class IssuedWebhookSerializer(serializers.Serializer[Any]):
    """A webhook with its secret, which is shown only once."""

    id = serializers.IntegerField()
    secret = serializers.CharField(help_text="Key of the signature in X-Anvil-Signature.")


class _BaseSerializer(StrictFieldsMixin, serializers.ModelSerializer[Webhook]):
    health = HealthField()

    def to_representation(self, instance: Webhook) -> dict[str, Any]:
        """Show the whole URL, which may contain a token, only to users who may change it."""
        may_change = scope_of(self.context["request"]) is TokenScope.ADMIN
        url = (
            webhooks.readable_url(instance, key_ring=get_deployment().key_ring) if may_change else instance.redacted_url
        )
        return super().to_representation(instance) | {"url": url}


class WebhookSerializer(_BaseSerializer):
    tenant = serializers.SlugRelatedField(slug_field="name", queryset=Tenant.objects.all())
    name = serializers.CharField(max_length=63)
    url = serializers.CharField(max_length=URL_LIMIT_CHARACTERS)
    credential = _credential_field()

    class Meta:
        model = Webhook
        fields = _FIELDS
        read_only_fields = ["enabled", "paused"]
        validators: list[Any] = []  # The service reports a duplicate name as 409.


class WebhookChangeSerializer(_BaseSerializer):
    tenant = serializers.SlugRelatedField[Tenant](slug_field="name", read_only=True)
    url = serializers.CharField(max_length=URL_LIMIT_CHARACTERS, required=False)
    paused = serializers.BooleanField(required=False, help_text="Nothing is sent, and events are queued.")
    credential = _credential_field()

    class Meta:
        model = Webhook
        fields = _FIELDS
        read_only_fields = ["name"]


class WebhookViewSet(NameLookupMixin, TestableViewSet, viewsets.ModelViewSet[Webhook]):
    """Webhooks receive bucket events. Notification configurations refer to them as `arn:aws:sns:REGION:TENANT:NAME`."""

    queryset = Webhook.objects.select_related("tenant")
    lookup_value_regex = id_or_name_regex("reset-secret", "run-test")
    http_method_names = ["get", "post", "patch", "delete", "head", "options"]
    filterset_fields: Any = {"tenant__name": ["exact"], "name": ["exact"], "enabled": ["exact"], "paused": ["exact"]}

    def get_serializer_class(self) -> type[serializers.BaseSerializer[Webhook]]:
        return WebhookChangeSerializer if self.action == "partial_update" else WebhookSerializer

    @extend_schema(responses={201: IssuedWebhookSerializer})
    def create(self, request: Request, *args: Any, **kwargs: Any) -> Response:
        serializer = self.get_serializer(data=request.data)
        serializer.is_valid(raise_exception=True)
        given = serializer.validated_data
        issued = webhooks.create(
            given["tenant"],
            given["name"],
            given["url"],
            credential=given.get("credential", ""),
            key_ring=get_deployment().key_ring,
            origin=origin_of(request),
        )
        return Response(_serialize_issued(issued), status=status.HTTP_201_CREATED)

    @extend_schema(request=None, responses=IssuedWebhookSerializer)
    @action(detail=True, methods=["post"], url_path="reset-secret")
    def reset_secret(self, request: Request, pk: str | None = None) -> Response:
        """Replace the webhook's secret. Later messages are signed with the new one."""
        issued = webhooks.reset_secret(self.get_object(), key_ring=get_deployment().key_ring, origin=origin_of(request))
        return Response(_serialize_issued(issued))

    def perform_update(self, serializer: serializers.BaseSerializer[Webhook]) -> None:
        assert serializer.instance is not None
        given = serializer.validated_data
        serializer.instance = webhooks.update(
            serializer.instance,
            url=given.get("url"),
            enabled=given.get("enabled"),
            paused=given.get("paused"),
            credential=given.get("credential"),
            key_ring=get_deployment().key_ring,
            origin=origin_of(self.request),
        )

    def perform_destroy(self, instance: Webhook) -> None:
        webhooks.delete(instance, origin=origin_of(self.request))


def _serialize_issued(issued: IssuedWebhook) -> dict[str, Any]:
    return IssuedWebhookSerializer({"id": issued.webhook.pk, "secret": issued.secret}).data
