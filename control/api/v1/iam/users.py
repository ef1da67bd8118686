"""REST endpoints for IAM users, which are stored as apps."""

from __future__ import annotations

from typing import Any

from django.db import transaction
from drf_spectacular.utils import extend_schema
from rest_framework import serializers, status
from rest_framework.decorators import action
from rest_framework.request import Request
from rest_framework.response import Response

from control.api.audit_origin import origin_of
from control.api.name_lookup import id_or_name_regex
from control.api.v1.apps import IssuedCredentialSerializer, serialize_issued_credential
from control.api.v1.iam.owners import (
    COMMON_FIELDS,
    FILTERS,
    POLICY_ACTIONS,
    READ_ONLY_TENANT,
    LimitedSerializer,
    OwnerViewSet,
    boundary_of,
    change_boundary,
    changed_fields,
)
from control.deployment import get_deployment
from control.models import App, IamGroup
from control.services.accounts import credentials
from control.services.iam import users
from dataplane.access.policy.principals import ROOT_APP


class IamUserSerializer(LimitedSerializer):
    name = serializers.CharField(max_length=users.MAX_NAME)
    groups = serializers.SlugRelatedField[IamGroup](slug_field="name", many=True, read_only=True, source="iam_groups")

    class Meta:
        model = App
        fields = [*COMMON_FIELDS, "tags", "permissions_boundary", "groups"]
        validators: list[Any] = []  # The service reports a duplicate name as 409.


class IamUserChangeSerializer(IamUserSerializer):
    tenant = READ_ONLY_TENANT


class IamUserViewSet(OwnerViewSet):
    """IAM users are the IAM view of apps. Use `credentials/` to disable or delete their access keys."""

    queryset = (
        App.objects.exclude(name=ROOT_APP)
        .select_related("tenant", "boundary__tenant")
        .prefetch_related("policies__tenant", "inline_policies", "iam_groups")
    )
    serializer_class = IamUserSerializer
    change_serializer = IamUserChangeSerializer
    lookup_value_regex = id_or_name_regex(*POLICY_ACTIONS, "create-access-key")
    filterset_fields: Any = {**FILTERS, "iam_groups__name": ["exact"]}

    def perform_create(self, serializer: serializers.BaseSerializer[App]) -> None:
        given = serializer.validated_data
        tenant = given["tenant"]
        created = users.create(
            tenant.pk,
            given["name"],
            path=given["path"],
            tags=given["tags"],
            boundary=boundary_of(given, tenant, origin_of(self.request)),
            origin=origin_of(self.request),
        )
        serializer.instance = self.get_queryset().get(pk=created.pk)

    @transaction.atomic
    def perform_update(self, serializer: serializers.BaseSerializer[App]) -> None:
        user, given, origin = serializer.instance, serializer.validated_data, origin_of(self.request)
        assert user is not None
        if names := changed_fields(user, given, "name", "path"):
            users.update(user, name=names.get("name"), path=names.get("path"), origin=origin)
        if changed_fields(user, given, "tags"):
            users.set_tags(user, given["tags"], origin=origin)
        change_boundary(user, given, origin)

    def perform_destroy(self, instance: App) -> None:
        users.delete(instance, origin=origin_of(self.request))

    @extend_schema(request=None, responses={201: IssuedCredentialSerializer})
    @action(detail=True, methods=["post"], url_path="create-access-key")
    def create_access_key(self, request: Request, pk: str | None = None) -> Response:
        """Create an access key. Its secret is shown only in this response."""
        issued = credentials.issue(self.get_object(), key_ring=get_deployment().key_ring, origin=origin_of(request))
        return Response(serialize_issued_credential(issued), status=status.HTTP_201_CREATED)
