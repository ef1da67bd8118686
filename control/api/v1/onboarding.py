"""The REST endpoint that creates a tenant with its first key, for callers without rights to other tenants."""

from __future__ import annotations

from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers, status
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from control.api.audit_origin import origin_of
from control.api.permissions import MayOnboard
from control.api.strict_fields import StrictFieldsMixin
from control.models.tenant import DEFAULT_BUCKET_LIMIT
from control.services import onboarding
from control.services.accounts.limits import QUOTA_FIELDS


class OnboardingSerializer(StrictFieldsMixin, serializers.Serializer[Any]):
    """A new tenant. The secret key and the password are returned only once."""

    tenant = serializers.CharField(max_length=63)
    admin_username = serializers.CharField(
        max_length=150, default=None, allow_null=True, help_text="Also create a `TenantAdmin` with this name."
    )
    bucket_limit = serializers.IntegerField(default=DEFAULT_BUCKET_LIMIT)
    quota_bytes = serializers.IntegerField(default=None, allow_null=True)
    quota_objects = serializers.IntegerField(default=None, allow_null=True)
    client_id = serializers.CharField(read_only=True, help_text="The S3 access key of the tenant's app `root`.")
    client_secret = serializers.CharField(read_only=True, help_text="Its S3 secret key.")
    admin_password = serializers.CharField(read_only=True, allow_null=True)


@extend_schema(summary="Onboard a tenant", responses={201: OnboardingSerializer})
class OnboardingView(APIView):
    """Create a tenant, and its app `root` with a key and full access to it. The scope `onboard` is enough."""

    permission_classes = (MayOnboard,)
    serializer_class = OnboardingSerializer

    def post(self, request: Request) -> Response:
        serializer = OnboardingSerializer(data=request.data)
        serializer.is_valid(raise_exception=True)
        given = serializer.validated_data
        created = onboarding.onboard(
            given["tenant"],
            quota={field: given[field] for field in QUOTA_FIELDS},
            bucket_limit=given["bucket_limit"],
            admin_username=given["admin_username"],
            origin=origin_of(request),
        )
        secrets = {
            "client_id": created.key.access_key,
            "client_secret": created.key.secret_key,
            "admin_password": created.admin_password,
        }
        return Response(OnboardingSerializer(given | secrets).data, status=status.HTTP_201_CREATED)
