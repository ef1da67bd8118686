"""REST endpoints that give, list and remove access to buckets and folders."""

from __future__ import annotations

from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import mixins, serializers, status, viewsets
from rest_framework.request import Request
from rest_framework.response import Response

from control.api.audit_origin import origin_of
from control.api.strict_fields import StrictFieldsMixin
from control.api.tenancy import TenantScopedMixin, get_visible_bucket
from control.models import AccessLevel, BucketAccess
from control.services.accounts import bucket_access
from control.services.accounts.bucket_access import RecipientKind


class AccessSerializer(StrictFieldsMixin, serializers.Serializer[BucketAccess]):
    """Access to a bucket or one of its folders."""

    id = serializers.IntegerField(read_only=True)
    bucket = serializers.CharField(max_length=63)
    folder = serializers.CharField(
        default="", allow_blank=True, trim_whitespace=False, help_text="Empty for the whole bucket."
    )
    recipient_type = serializers.ChoiceField([kind.value for kind in RecipientKind])
    recipient = serializers.CharField(help_text="The name of a user, app or provider group, or an invitation's label.")
    access = serializers.ChoiceField(AccessLevel.choices)
    expires_at = serializers.DateTimeField(read_only=True, allow_null=True, help_text="When an invitation expires.")
    created_at = serializers.DateTimeField(read_only=True)

    def to_representation(self, instance: BucketAccess) -> dict[str, Any]:
        return bucket_access.describe(instance)


class GivenAccessSerializer(AccessSerializer):
    """A new or changed access entry. The password and the link are returned only once."""

    password = serializers.CharField(read_only=True, allow_null=True, help_text="The password of a `new-user`.")
    invitation_url = serializers.CharField(read_only=True, allow_null=True, help_text="The link of an `invitation`.")


class AccessViewSet(TenantScopedMixin, mixins.DestroyModelMixin, viewsets.ReadOnlyModelViewSet[BucketAccess]):
    """Access entries let a person, app or provider group read or write a bucket or folder."""

    queryset = bucket_access.entries()
    serializer_class = AccessSerializer
    filterset_fields: Any = {"bucket__name": ["exact"], "bucket__tenant__name": ["exact"], "folder": ["exact"]}

    @extend_schema(responses={201: GivenAccessSerializer})
    def create(self, request: Request) -> Response:
        """Give access. If the recipient already has an entry for the folder, its level is changed."""
        serializer = AccessSerializer(data=request.data)
        serializer.is_valid(raise_exception=True)
        values = serializer.validated_data
        given = bucket_access.give(
            get_visible_bucket(request, values["bucket"]),
            RecipientKind(values["recipient_type"]),
            values["recipient"],
            folder=values["folder"],
            level=AccessLevel(values["access"]),
            origin=origin_of(request),
        )
        link = request.build_absolute_uri(given.invitation_location) if given.invitation_path else None
        body = bucket_access.describe(given.entry) | {"password": given.password or None, "invitation_url": link}
        return Response(body, status=status.HTTP_201_CREATED)

    def perform_destroy(self, instance: BucketAccess) -> None:
        bucket_access.remove(instance, origin=origin_of(self.request))
