"""The REST endpoint that exchanges a password, and the code of a second factor, for a token."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from django.db import transaction
from django.http import HttpRequest
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.authtoken.models import Token
from rest_framework.exceptions import Throttled, ValidationError
from rest_framework.parsers import FormParser
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from control.api.parsers import AnyEncodingJSONParser
from control.services.accounts import second_factors
from control.sign_in.attempts import TooManyAttempts, sign_in_attempt
from control.sign_in.audit_events import report_success
from control.sign_in.credentials import check_code, check_password
from dataplane.errors import AccessDenied
from dataplane.telemetry.auth_events import AuthKind


class AuthTokenSerializer(serializers.Serializer[Any]):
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
    """Exchange a user name and password for a token with that user's role. Send it as `Authorization: Token ...`."""

    parser_classes = (AnyEncodingJSONParser, FormParser)
    permission_classes = ()
    serializer_class = AuthTokenSerializer

    def post(self, request: Request) -> Response:
        username = request.data.get("username", "") if isinstance(request.data, Mapping) else ""
        try:
            with sign_in_attempt(request._request, str(username), AuthKind.REST_TOKEN):
                given = AuthTokenSerializer(data=request.data)
                given.is_valid(raise_exception=True)
                return Response({"token": _issue_token(request._request, **given.validated_data)})
        except TooManyAttempts as error:
            raise Throttled(error.wait_seconds, error.reason) from None


def _issue_token(request: HttpRequest, username: str, password: str, otp: str = "") -> str:
    user = check_password(request, username, password)
    if user is None:
        raise ValidationError({"non_field_errors": ["Unable to log in with provided credentials."]})
    if user.issuer or user.is_member:
        raise AccessDenied("Tokens never expire, so only local administrator accounts get one. Use the console.")
    if user.has_second_factor:
        if not otp:
            raise ValidationError({"otp": ["This user has a second factor. Send the app's code or a recovery code."]})
        try:
            check_code(request, user, otp)
        except AccessDenied as error:
            raise ValidationError({"otp": [str(error)]}) from None
    with transaction.atomic():  # The lock keeps a concurrent password change or enrolment from missing this token.
        token = str(Token.objects.get_or_create(user=second_factors.lock_unchanged(user))[0].key)
    report_success(request, user, AuthKind.REST_TOKEN)
    return token
