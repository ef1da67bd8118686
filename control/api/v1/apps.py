"""REST endpoints for apps, credentials and grants."""

from __future__ import annotations

from typing import Any

from django.db import transaction
from drf_spectacular.utils import extend_schema, extend_schema_serializer
from rest_framework import mixins, serializers, status, viewsets
from rest_framework.decorators import action
from rest_framework.request import Request
from rest_framework.response import Response

from control.api.audit_origin import origin_of
from control.api.name_lookup import AppField, NameLookupMixin, id_or_name_regex
from control.api.strict_fields import StrictFieldsMixin
from control.api.tenancy import STANDARD_ACTIONS, TenantScopedMixin
from control.deployment import get_deployment
from control.models import App, Credential, Grant, Tenant
from control.services.accounts import apps, credentials, grants
from control.services.accounts.credentials import IssuedCredential


class IssuedCredentialSerializer(serializers.Serializer[Any]):
    """A credential with its secret, which is shown only once."""

    app_id = serializers.IntegerField()
    client_id = serializers.CharField(help_text="Also the S3 access key.")
    client_secret = serializers.CharField(help_text="Also the S3 secret key.")


def _chosen_field(what: str) -> serializers.CharField:
    help_text = f"{what} It is generated if omitted."
    return serializers.CharField(write_only=True, required=False, trim_whitespace=False, help_text=help_text)


_CHOSEN_ID = "The access key to use, of 3 to 128 characters."
_CHOSEN_SECRET = "The secret key to use, of 8 to 256 characters."  # noqa: S105 - help text


class SecretResetSerializer(StrictFieldsMixin, serializers.Serializer[Any]):
    client_secret = _chosen_field(_CHOSEN_SECRET)


def _chosen_secret(request: Request) -> str | None:
    serializer = SecretResetSerializer(data=request.data)
    serializer.is_valid(raise_exception=True)
    secret: str | None = serializer.validated_data.get("client_secret")
    return secret


class AppSerializer(StrictFieldsMixin, serializers.ModelSerializer[App]):
    client_id = _chosen_field(_CHOSEN_ID)
    client_secret = _chosen_field(_CHOSEN_SECRET)
    tenant = serializers.SlugRelatedField(slug_field="name", queryset=Tenant.objects.all())
    name = serializers.CharField(
        max_length=64, help_text="A new one has at most 63 characters; an IAM user may have 64."
    )

    class Meta:
        model = App
        fields = ["id", "tenant", "name", "enabled", "created_at", "client_id", "client_secret"]
        read_only_fields = ["enabled"]
        validators: list[Any] = []  # The service reports a duplicate name as 409.


class AppChangeSerializer(StrictFieldsMixin, serializers.ModelSerializer[App]):
    tenant = serializers.SlugRelatedField[Tenant](slug_field="name", read_only=True)

    class Meta:
        model = App
        fields = ["id", "tenant", "name", "enabled", "created_at"]
        read_only_fields = ["name"]


class AppViewSet(TenantScopedMixin, NameLookupMixin, viewsets.ModelViewSet[App]):
    """Apps are the identities with which programs access the store.

    Creating an app returns its first credential. A new app has no permissions until you grant some.
    """

    queryset = App.objects.select_related("tenant")
    lookup_value_regex = id_or_name_regex("reset-secret")
    tenant_actions = (*STANDARD_ACTIONS, "reset_secret")
    http_method_names = ["get", "post", "patch", "delete", "head", "options"]
    filterset_fields: Any = {"tenant__name": ["exact"], "name": ["exact", "startswith"], "enabled": ["exact"]}

    def get_serializer_class(self) -> type[serializers.BaseSerializer[App]]:
        return AppChangeSerializer if self.action == "partial_update" else AppSerializer

    @extend_schema(responses={201: IssuedCredentialSerializer})
    def create(self, request: Request, *args: Any, **kwargs: Any) -> Response:
        serializer = self.get_serializer(data=request.data)
        serializer.is_valid(raise_exception=True)
        given = serializer.validated_data
        issued = apps.create(
            given["tenant"],
            given["name"],
            key_ring=get_deployment().key_ring,
            origin=origin_of(request),
            access_key=given.get("client_id"),
            secret_key=given.get("client_secret"),
        )
        return Response(serialize_issued_credential(issued), status=status.HTTP_201_CREATED)

    @extend_schema(request=SecretResetSerializer, responses=IssuedCredentialSerializer)
    @action(detail=True, methods=["post"], url_path="reset-secret")
    def reset_secret(self, request: Request, pk: str | None = None) -> Response:
        """Replace the secret of the app's only credential. The old secret stops working within a second."""
        issued = apps.reset_secret(
            self.get_object(),
            secret_key=_chosen_secret(request),
            key_ring=get_deployment().key_ring,
            origin=origin_of(request),
        )
        return Response(serialize_issued_credential(issued))

    def perform_update(self, serializer: serializers.BaseSerializer[App]) -> None:
        assert serializer.instance is not None
        if "enabled" in serializer.validated_data:
            serializer.instance = apps.set_enabled(
                serializer.instance, enabled=serializer.validated_data["enabled"], origin=origin_of(self.request)
            )

    def perform_destroy(self, instance: App) -> None:
        apps.delete(instance, origin=origin_of(self.request))


class CredentialSerializer(StrictFieldsMixin, serializers.ModelSerializer[Credential]):
    app = AppField(queryset=App.objects.select_related("tenant"))
    tenant = serializers.CharField(source="app.tenant.name", read_only=True)
    app_name = serializers.CharField(source="app.name", read_only=True)
    enabled = serializers.BooleanField(required=False)
    key_id = serializers.CharField(source="server_key_id", read_only=True)
    policy = serializers.CharField(source="minio_policy", read_only=True, help_text="The policy of a service account.")

    class Meta:
        model = Credential
        fields = [
            "id",
            "app",
            "tenant",
            "app_name",
            "access_key",
            "enabled",
            "key_id",
            "created_at",
            "rotated_at",
            "service_account",
            "name",
            "expires_at",
            "policy",
        ]
        read_only_fields = ["access_key", "rotated_at"]

    def update(self, instance: Credential, validated_data: Any) -> Credential:
        raise AssertionError("credentials are changed by control.services.accounts.credentials")


@extend_schema_serializer(component_name="Credential")
class NewCredentialSerializer(CredentialSerializer):
    client_id = _chosen_field(_CHOSEN_ID)
    client_secret = _chosen_field(_CHOSEN_SECRET)

    class Meta(CredentialSerializer.Meta):
        fields = [*CredentialSerializer.Meta.fields, "client_id", "client_secret"]


class CredentialViewSet(TenantScopedMixin, viewsets.ModelViewSet[Credential]):
    """Credentials are the access keys of apps. A secret is shown only when it is created or reset."""

    queryset = Credential.objects.select_related("app__tenant")
    lookup_field = "access_key"
    lookup_value_regex = "(?:(?!/reset-secret/$).)+"  # A chosen key can contain dots and slashes.
    tenant_actions = (*STANDARD_ACTIONS, "reset_secret")
    http_method_names = ["get", "post", "patch", "delete", "head", "options"]
    filterset_fields: Any = {
        "app": ["exact"], "app__name": ["exact"], "app__tenant__name": ["exact"], "enabled": ["exact"],
    }  # fmt: skip

    def get_serializer_class(self) -> type[serializers.BaseSerializer[Credential]]:
        return NewCredentialSerializer if self.action == "create" else CredentialSerializer

    @extend_schema(responses={201: IssuedCredentialSerializer})
    def create(self, request: Request, *args: Any, **kwargs: Any) -> Response:
        serializer = self.get_serializer(data=request.data)
        serializer.is_valid(raise_exception=True)
        fields, origin = serializer.validated_data, origin_of(request)
        with transaction.atomic():
            issued = credentials.issue(
                fields["app"],
                key_ring=get_deployment().key_ring,
                origin=origin,
                access_key=fields.get("client_id"),
                secret_key=fields.get("client_secret"),
            )
            if "enabled" in request.data and not fields["enabled"]:  # DRF reads an omitted form field as false.
                credentials.set_enabled(issued.credential, enabled=False, origin=origin)
        return Response(serialize_issued_credential(issued), status=status.HTTP_201_CREATED)

    @extend_schema(request=SecretResetSerializer, responses=IssuedCredentialSerializer)
    @action(detail=True, methods=["post"], url_path="reset-secret")
    def reset_secret(self, request: Request, access_key: str | None = None) -> Response:
        """Replace the secret of a credential. The old secret stops working within a second."""
        issued = credentials.reset_secret(
            self.get_object(),
            secret_key=_chosen_secret(request),
            key_ring=get_deployment().key_ring,
            origin=origin_of(request),
        )
        return Response(serialize_issued_credential(issued))

    def perform_update(self, serializer: serializers.BaseSerializer[Credential]) -> None:
        assert serializer.instance is not None
        if "enabled" in serializer.validated_data:
            serializer.instance = credentials.set_enabled(
                serializer.instance, enabled=serializer.validated_data["enabled"], origin=origin_of(self.request)
            )

    def perform_destroy(self, instance: Credential) -> None:
        credentials.delete(instance, origin=origin_of(self.request))


class GrantSerializer(StrictFieldsMixin, serializers.ModelSerializer[Grant]):
    app = AppField(queryset=App.objects.select_related("tenant"))
    tenant = serializers.CharField(source="app.tenant.name", read_only=True)
    app_name = serializers.CharField(source="app.name", read_only=True)
    action = serializers.CharField(max_length=64, help_text="`object:read`, `bucket:*`, `*` ...")
    resource = serializers.CharField(max_length=1100, help_text="A bucket, `bucket/key`, a prefix with `*`, or `*`.")

    class Meta:
        model = Grant
        fields = ["id", "app", "tenant", "app_name", "action", "resource", "created_at"]
        validators: list[Any] = []  # Granting is idempotent.


class GrantViewSet(
    TenantScopedMixin, mixins.CreateModelMixin, mixins.DestroyModelMixin, viewsets.ReadOnlyModelViewSet[Grant]
):
    """Grants give permissions to apps. Changes take effect on every worker within a second."""

    queryset = Grant.objects.select_related("app__tenant")
    serializer_class = GrantSerializer
    filterset_fields: Any = {
        "app": ["exact"], "app__name": ["exact"], "app__tenant__name": ["exact"], "action": ["exact"],
        "resource": ["exact"],
    }  # fmt: skip

    def perform_create(self, serializer: serializers.BaseSerializer[Grant]) -> None:
        given = serializer.validated_data
        serializer.instance, _ = grants.grant(
            given["app"], action=given["action"], resource=given["resource"], origin=origin_of(self.request)
        )

    def perform_destroy(self, instance: Grant) -> None:
        grants.revoke(instance.app, action=instance.action, resource=instance.resource, origin=origin_of(self.request))


def serialize_issued_credential(issued: IssuedCredential) -> dict[str, Any]:
    return IssuedCredentialSerializer(
        {
            "app_id": issued.credential.app_id,
            "client_id": issued.access_key,
            "client_secret": issued.secret_key,
        }
    ).data
