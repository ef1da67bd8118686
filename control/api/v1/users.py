"""REST endpoints for console users."""

from __future__ import annotations

from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers, status, viewsets
from rest_framework.decorators import action
from rest_framework.request import Request
from rest_framework.response import Response

from control.api.audit_origin import origin_of
from control.api.strict_fields import StrictFieldsMixin
from control.models import AdminUser, Role, Tenant
from control.services import user_access
from control.services.accounts import admin_users, second_factors


def _tenant_field() -> serializers.Field[Any, Any, Any, Any]:
    """Return an optional serializer field that refers to a tenant by name."""
    options: dict[str, Any] = {"required": False, "allow_null": True, "help_text": "Of a `TenantAdmin` or `Member`."}
    return serializers.SlugRelatedField(slug_field="name", queryset=Tenant.objects.all(), **options)


class UserSerializer(StrictFieldsMixin, serializers.ModelSerializer[AdminUser]):
    username = serializers.CharField(max_length=150)
    password = serializers.CharField(write_only=True, trim_whitespace=False, max_length=1000)
    role = serializers.ChoiceField(choices=Role.choices)
    email = serializers.EmailField(required=False, allow_blank=True, default="")
    tenant = _tenant_field()
    second_factor = serializers.BooleanField(source="has_second_factor", read_only=True)

    class Meta:
        model = AdminUser
        fields = ["id", "username", "email", "role", "tenant", "is_active", "last_login", "date_joined", "password"]
        fields += ["second_factor", "issuer", "app"]
        read_only_fields = ["is_active", "last_login", "date_joined"]


class UserChangeSerializer(StrictFieldsMixin, serializers.ModelSerializer[AdminUser]):
    # The password is changed by `set-password`, which also ends the user's sessions.
    ignored = frozenset(("password",))
    tenant = _tenant_field()
    second_factor = serializers.BooleanField(source="has_second_factor", read_only=True)

    class Meta:
        model = AdminUser
        fields = ["id", "username", "email", "role", "tenant", "is_active", "last_login", "date_joined"]
        fields += ["second_factor", "issuer", "app"]
        read_only_fields = ["username", "last_login", "date_joined"]


class PasswordSerializer(StrictFieldsMixin, serializers.Serializer[Any]):
    password = serializers.CharField(trim_whitespace=False, max_length=1000)


class EndAccessSerializer(StrictFieldsMixin, serializers.Serializer[Any]):
    disable_created_keys = serializers.BooleanField(
        default=False, help_text="Also disable the keys that the user created or reset for other apps."
    )


class UserViewSet(viewsets.ModelViewSet[AdminUser]):
    """Console users sign in to the console and this API. The last active super admin cannot be deleted or demoted."""

    queryset = AdminUser.objects.select_related("tenant")
    lookup_field = "username"
    lookup_value_regex = "[^/]+"
    http_method_names = ["get", "post", "patch", "delete", "head", "options"]
    filterset_fields: Any = {"role": ["exact"], "is_active": ["exact"]}

    def get_serializer_class(self) -> type[serializers.BaseSerializer[AdminUser]]:
        return UserChangeSerializer if self.action == "partial_update" else UserSerializer

    def perform_create(self, serializer: serializers.BaseSerializer[AdminUser]) -> None:
        given = serializer.validated_data
        serializer.instance = admin_users.create(
            given["username"],
            password=given["password"],
            role=Role(given["role"]),
            email=given["email"],
            tenant=given.get("tenant"),
            origin=origin_of(self.request),
        )

    def perform_update(self, serializer: serializers.BaseSerializer[AdminUser]) -> None:
        assert serializer.instance is not None
        given = serializer.validated_data
        serializer.instance = admin_users.update(
            serializer.instance,
            role=Role(given["role"]) if "role" in given else None,
            email=given.get("email"),
            is_active=given.get("is_active"),
            tenant=given.get("tenant", ...),
            origin=origin_of(self.request),
        )

    def perform_destroy(self, instance: AdminUser) -> None:
        admin_users.delete(instance, origin=origin_of(self.request))

    @extend_schema(request=PasswordSerializer, responses={204: None})
    @action(detail=True, methods=["post"], url_path="set-password")
    def set_password(self, request: Request, username: str | None = None) -> Response:
        """Set a new password. This ends the user's sessions and revokes the user's tokens."""
        given = PasswordSerializer(data=request.data)
        given.is_valid(raise_exception=True)
        admin_users.set_password(
            self.get_object(), password=given.validated_data["password"], origin=origin_of(request)
        )
        return Response(status=status.HTTP_204_NO_CONTENT)

    @extend_schema(request=None, responses={204: None})
    @action(detail=True, methods=["post"], url_path="reset-otp")
    def reset_otp(self, request: Request, username: str | None = None) -> Response:
        """Remove the second factor. This ends the user's sessions and revokes the user's tokens."""
        second_factors.reset(self.get_object(), origin=origin_of(request))
        return Response(status=status.HTTP_204_NO_CONTENT)

    @extend_schema(request=EndAccessSerializer, responses={204: None})
    @action(detail=True, methods=["post"], url_path="end-access")
    def end_access(self, request: Request, username: str | None = None) -> Response:
        """End all access. This deactivates the user and permanently revokes their keys, sessions, tokens and links."""
        given = EndAccessSerializer(data=request.data)
        given.is_valid(raise_exception=True)
        user_access.end_access(self.get_object(), origin=origin_of(request), **given.validated_data)
        return Response(status=status.HTTP_204_NO_CONTENT)
