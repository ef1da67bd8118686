"""REST endpoints for IAM groups."""

from __future__ import annotations

from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.decorators import action
from rest_framework.request import Request
from rest_framework.response import Response

from control.api.audit_origin import origin_of
from control.api.name_lookup import id_or_name_regex
from control.api.strict_fields import StrictFieldsMixin
from control.api.v1.iam.owners import (
    COMMON_FIELDS,
    FILTERS,
    POLICY_ACTIONS,
    READ_ONLY_TENANT,
    OwnerSerializer,
    OwnerViewSet,
    changed_fields,
    validate_body,
)
from control.models import App, IamGroup
from control.services.iam import groups, users
from control.services.iam.named_entities import USERS


class IamGroupSerializer(OwnerSerializer):
    name = serializers.CharField(max_length=groups.MAX_NAME)

    class Meta:
        model = IamGroup
        fields = COMMON_FIELDS
        validators: list[Any] = []  # The service reports a duplicate name as 409.


class IamGroupChangeSerializer(IamGroupSerializer):
    tenant = READ_ONLY_TENANT


class MemberSerializer(StrictFieldsMixin, serializers.Serializer[Any]):
    user = serializers.CharField(max_length=users.MAX_NAME, help_text="Its name within the tenant.")


class IamGroupViewSet(OwnerViewSet):
    """An IAM group applies its policies to each member. List members with `iam/users/?tenant=acme&group=developers`."""

    queryset = IamGroup.objects.select_related("tenant").prefetch_related("policies__tenant", "inline_policies")
    serializer_class = IamGroupSerializer
    change_serializer = IamGroupChangeSerializer
    lookup_value_regex = id_or_name_regex(*POLICY_ACTIONS, "add-user", "remove-user")
    filterset_fields: Any = FILTERS

    def perform_create(self, serializer: serializers.BaseSerializer[IamGroup]) -> None:
        given = serializer.validated_data
        created = groups.create(given["tenant"].pk, given["name"], path=given["path"], origin=origin_of(self.request))
        serializer.instance = self.get_queryset().get(pk=created.pk)

    def perform_update(self, serializer: serializers.BaseSerializer[IamGroup]) -> None:
        group = serializer.instance
        assert group is not None
        if names := changed_fields(group, serializer.validated_data, "name", "path"):
            groups.update(group, name=names.get("name"), path=names.get("path"), origin=origin_of(self.request))

    def perform_destroy(self, instance: IamGroup) -> None:
        groups.delete(instance, origin=origin_of(self.request))

    @extend_schema(request=MemberSerializer)
    @action(detail=True, methods=["post"], url_path="add-user")
    def add_user(self, request: Request, pk: str | None = None) -> Response:
        """Add a user to the group."""
        group = self.get_object()
        groups.add(group, _user_of(group, request), origin=origin_of(request))
        return Response(self.get_serializer(group).data)

    @extend_schema(request=MemberSerializer)
    @action(detail=True, methods=["post"], url_path="remove-user")
    def remove_user(self, request: Request, pk: str | None = None) -> Response:
        """Remove a user from the group."""
        group = self.get_object()
        groups.remove(group, _user_of(group, request), origin=origin_of(request))
        return Response(self.get_serializer(group).data)


def _user_of(group: IamGroup, request: Request) -> App:
    """Return the user that the request names in the group's tenant. Raises `NoSuchResource` if there is none."""
    name = validate_body(MemberSerializer, request)["user"]
    return USERS.get(group.tenant_id, name)
