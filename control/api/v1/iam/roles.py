"""REST endpoints for IAM roles."""

from __future__ import annotations

from typing import Any

from django.db import transaction
from rest_framework import serializers

from control.api.audit_origin import origin_of
from control.api.name_lookup import id_or_name_regex
from control.api.v1.iam.fields import DocumentField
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
from control.models import IamRole
from control.services.iam import roles

_CHANGEABLE = ("description", "trust_policy", "max_session_seconds", "tags")


class IamRoleSerializer(LimitedSerializer):
    name = serializers.CharField(max_length=roles.MAX_NAME)
    description = serializers.CharField(default="", allow_blank=True, max_length=1000)
    trust_policy = DocumentField(help_text="Who may assume the role.")
    max_session_seconds = serializers.IntegerField(
        default=roles.SESSION_SECONDS[0], min_value=roles.SESSION_SECONDS[0], max_value=roles.SESSION_SECONDS[-1]
    )

    class Meta:
        model = IamRole
        fields = [*COMMON_FIELDS, *_CHANGEABLE, "permissions_boundary"]
        validators: list[Any] = []  # The service reports a duplicate name as 409.


class IamRoleChangeSerializer(IamRoleSerializer):
    tenant = READ_ONLY_TENANT
    name = serializers.CharField(read_only=True)
    path = serializers.CharField(read_only=True)


class IamRoleViewSet(OwnerViewSet):
    """IAM roles are sets of permissions without their own credentials.

    Deleting a role ends its sessions within a second.
    """

    queryset = IamRole.objects.select_related("tenant", "boundary__tenant").prefetch_related(
        "policies__tenant", "inline_policies"
    )
    serializer_class = IamRoleSerializer
    change_serializer = IamRoleChangeSerializer
    lookup_value_regex = id_or_name_regex(*POLICY_ACTIONS)
    filterset_fields: Any = FILTERS

    def perform_create(self, serializer: serializers.BaseSerializer[IamRole]) -> None:
        given = serializer.validated_data
        created = roles.create(
            given["tenant"].pk,
            given["name"],
            path=given["path"],
            boundary=boundary_of(given, given["tenant"], origin_of(self.request)),
            accountless=bool(get_deployment().accountless_tenant),
            origin=origin_of(self.request),
            **{field: given[field] for field in _CHANGEABLE},
        )
        serializer.instance = self.get_queryset().get(pk=created.pk)

    @transaction.atomic
    def perform_update(self, serializer: serializers.BaseSerializer[IamRole]) -> None:
        role, given, origin = serializer.instance, serializer.validated_data, origin_of(self.request)
        assert role is not None
        if changes := changed_fields(role, given, *_CHANGEABLE):
            roles.update(role, **changes, accountless=bool(get_deployment().accountless_tenant), origin=origin)
        change_boundary(role, given, origin)

    def perform_destroy(self, instance: IamRole) -> None:
        roles.delete(instance, origin=origin_of(self.request))
