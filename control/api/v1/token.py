"""REST endpoints that exchange a password for a token, and that create, list and revoke tokens."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from django.db.models import QuerySet
from django.http import HttpRequest
from drf_spectacular.utils import extend_schema
from rest_framework import mixins, serializers, status, viewsets
from rest_framework.exceptions import Throttled, ValidationError
from rest_framework.parsers import FormParser
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from control.api.audit_origin import origin_of
from control.api.authentication import caller_of
from control.api.parsers import AnyEncodingJSONParser
from control.api.permissions import HasAnyScope
from control.api.strict_fields import StrictFieldsMixin
from control.models import AdminUser, RestToken, TokenScope
from control.services.accounts import rest_tokens
from control.services.origin import AuditOrigin
from control.sign_in.attempts import TooManyAttempts, sign_in_attempt
from control.sign_in.audit_events import report_success
from control.sign_in.credentials import audit_origin, check_code, check_password
from dataplane.errors import AccessDenied
from dataplane.telemetry.auth_events import AuthKind


class TokenFields(serializers.Serializer[Any]):
    id = serializers.IntegerField(read_only=True)
    name = serializers.CharField(max_length=63, required=False, help_text="Unique among the user's tokens.")
    scope = serializers.ChoiceField(TokenScope.choices, required=False, help_text="By default, all that you may do.")
    expires_seconds = serializers.IntegerField(
        write_only=True, required=False, help_text="The lifetime: 90 days by default, and 365 days at most."
    )
    created_at = serializers.DateTimeField(read_only=True)
    expires_at = serializers.DateTimeField(read_only=True, allow_null=True, help_text="Null if it predates 0.5.")
    last_used_at = serializers.DateTimeField(read_only=True, allow_null=True)


class RestTokenSerializer(StrictFieldsMixin, TokenFields):
    """A REST token, without its secret."""

    name = serializers.CharField(max_length=63, help_text="Unique among the user's tokens.")
    scope = serializers.ChoiceField(TokenScope.choices)
    username = serializers.CharField(source="user.username", read_only=True)


class IssuedTokenSerializer(RestTokenSerializer):
    """A new token. Its secret is returned only once."""

    token = serializers.CharField(read_only=True)


class AuthTokenSerializer(StrictFieldsMixin, TokenFields):
    """A sign-in. Unknown fields are rejected, so that a misspelled scope does not give a wider token."""

    username = serializers.CharField(write_only=True)
    password = serializers.CharField(write_only=True, trim_whitespace=False)
    otp = serializers.CharField(
        write_only=True,
        required=False,
        allow_blank=True,
        max_length=64,
        help_text="A code from the authenticator app, or a recovery code. Required if the user has a second factor.",
    )
    token = serializers.CharField(read_only=True)


@extend_schema(summary="Get a token for a user name and password", auth=[])
class TokenView(APIView):
    """Exchange a user name and password for a new token. Send it as `Authorization: Token ...`."""

    parser_classes = (AnyEncodingJSONParser, FormParser)
    permission_classes = ()
    serializer_class = AuthTokenSerializer

    def post(self, request: Request) -> Response:
        username = request.data.get("username", "") if isinstance(request.data, Mapping) else ""
        try:
            with sign_in_attempt(request._request, str(username), AuthKind.REST_TOKEN):
                given = AuthTokenSerializer(data=request.data)
                given.is_valid(raise_exception=True)
                values = given.validated_data
                user = _checked_user(request._request, values["username"], values["password"], values.get("otp", ""))
        except TooManyAttempts as error:
            raise Throttled(error.wait_seconds, error.reason) from None
        issued = _create(user, None, values, audit_origin(request._request, user.username))
        report_success(request._request, user, AuthKind.REST_TOKEN)
        return Response(issued)


class TokenViewSet(mixins.DestroyModelMixin, viewsets.ReadOnlyModelViewSet[RestToken]):
    """Tokens let programs use this API on behalf of a user. A super admin sees those of all users."""

    queryset = RestToken.objects.none()
    serializer_class = RestTokenSerializer
    permission_classes = (HasAnyScope,)
    tenant_actions = ("list", "retrieve", "create", "destroy")
    filterset_fields: Any = {"user__username": ["exact"], "name": ["exact"], "scope": ["exact"]}

    def get_queryset(self) -> QuerySet[RestToken]:
        if getattr(self, "swagger_fake_view", False):
            return super().get_queryset()
        return rest_tokens.managed_by(*caller_of(self.request))

    @extend_schema(responses={201: IssuedTokenSerializer})
    def create(self, request: Request) -> Response:
        """Create a token for yourself. It cannot exceed the scope or lifetime of the token in this request."""
        given = RestTokenSerializer(data=request.data)
        given.is_valid(raise_exception=True)
        issued = _create(*caller_of(request), given.validated_data, origin_of(request))
        return Response(issued, status=status.HTTP_201_CREATED)

    def perform_destroy(self, instance: RestToken) -> None:
        rest_tokens.revoke(instance, origin=origin_of(self.request))


def _create(
    user: AdminUser, parent: RestToken | None, values: Mapping[str, Any], origin: AuditOrigin
) -> dict[str, Any]:
    scope = TokenScope(values["scope"]) if "scope" in values else None
    issued = rest_tokens.create(
        user, name=values.get("name"), scope=scope, seconds=values.get("expires_seconds"), parent=parent, origin=origin
    )
    return {"token": issued.secret, **RestTokenSerializer(issued.token).data}  # Scripts cut out the first value.


def _checked_user(request: HttpRequest, username: str, password: str, otp: str) -> AdminUser:
    user = check_password(request, username, password)
    if user is None:
        raise ValidationError({"non_field_errors": ["Unable to log in with provided credentials."]})
    rest_tokens.check_eligible(user)
    if user.has_second_factor:
        if not otp:
            raise ValidationError({"otp": ["This user has a second factor. Send the app's code or a recovery code."]})
        try:
            check_code(request, user, otp)
        except AccessDenied as error:
            raise ValidationError({"otp": [str(error)]}) from None
    return user
