"""The serializers and policy actions that IAM users, groups and roles share."""

from __future__ import annotations

from typing import Any, ClassVar, Final

from drf_spectacular.utils import extend_schema
from rest_framework import serializers, viewsets
from rest_framework.decorators import action
from rest_framework.request import Request
from rest_framework.response import Response

from control.api.audit_origin import origin_of
from control.api.name_lookup import NameLookupMixin
from control.api.strict_fields import StrictFieldsMixin
from control.api.v1.iam.fields import DocumentField, InlinePoliciesField, PolicyNameField, TagsField
from control.models import App, IamPolicy, IamRole, Tenant
from control.services.iam import entities, identity_policies, managed_policies, minio_policies, policy_mistakes
from control.services.origin import AuditOrigin

READ_ONLY_TENANT: Any = serializers.SlugRelatedField[Tenant](slug_field="name", read_only=True)
"""The read-only tenant field for updates, because a resource cannot move to another tenant."""
POLICY_ACTIONS: Final = ("attach-policy", "detach-policy", "put-inline-policy", "delete-inline-policy")
COMMON_FIELDS: Final = ["id", "tenant", "name", "path", "policies", "inline_policies", "created_at"]
FILTERS: Final[dict[str, list[str]]] = {"tenant__name": ["exact"], "name": ["exact", "startswith"]}


class OwnerSerializer(StrictFieldsMixin, serializers.ModelSerializer[Any]):
    tenant: Any = serializers.SlugRelatedField(slug_field="name", queryset=Tenant.objects.all())
    path = serializers.CharField(default="/", max_length=entities.MAX_PATH, help_text="Part of the ARN.")
    policies = serializers.ListField(child=PolicyNameField(), source="policies.all", read_only=True)
    inline_policies = InlinePoliciesField(read_only=True)


class LimitedSerializer(OwnerSerializer):
    """An IAM user or role, which can have tags and a permissions boundary."""

    tags = TagsField(default=dict)
    permissions_boundary = PolicyNameField(
        source="boundary",
        default=None,
        allow_null=True,
        help_text="A policy: what it does not allow, no other one allows.",
    )


class PolicyNameSerializer(StrictFieldsMixin, serializers.Serializer[Any]):
    policy = PolicyNameField(max_length=200, help_text="`TENANT/NAME`; AWS's own are `aws/NAME`.")


class InlinePolicyNameSerializer(StrictFieldsMixin, serializers.Serializer[Any]):
    name = serializers.CharField(max_length=identity_policies.MAX_NAME)


class InlinePolicySerializer(InlinePolicyNameSerializer):
    document = DocumentField()


class OwnerViewSet(NameLookupMixin, viewsets.ModelViewSet[Any]):
    http_method_names = ["get", "post", "patch", "delete", "head", "options"]
    change_serializer: ClassVar[type[serializers.BaseSerializer[Any]]]

    def get_serializer_class(self) -> type[serializers.BaseSerializer[Any]]:
        return self.change_serializer if self.action == "partial_update" else super().get_serializer_class()

    @extend_schema(request=PolicyNameSerializer)
    @action(detail=True, methods=["post"], url_path="attach-policy")
    def attach_policy(self, request: Request, pk: str | None = None) -> Response:
        """Attach a managed policy."""
        row = self.get_object()
        label = validate_body(PolicyNameSerializer, request)["policy"]
        policy = minio_policies.get_by_label(row.tenant, label, origin=origin_of(request))
        identity_policies.attach(row, policy, origin=origin_of(request))
        return self._reload_response(row)

    @extend_schema(request=PolicyNameSerializer)
    @action(detail=True, methods=["post"], url_path="detach-policy")
    def detach_policy(self, request: Request, pk: str | None = None) -> Response:
        """Detach a managed policy."""
        row = self.get_object()
        policy = managed_policies.get_by_label(row.tenant, validate_body(PolicyNameSerializer, request)["policy"])
        identity_policies.detach(row, policy, origin=origin_of(request))
        return self._reload_response(row)

    @extend_schema(request=InlinePolicySerializer)
    @action(detail=True, methods=["post"], url_path="put-inline-policy")
    def put_inline_policy(self, request: Request, pk: str | None = None) -> Response:
        """Add an inline policy, or replace the one with the same name."""
        row, given = self.get_object(), validate_body(InlinePolicySerializer, request)
        stored = row.inline_policies.filter(name=given["name"]).values_list("text", flat=True).first()
        policy_mistakes.refuse_new(given["document"], stored or "")
        identity_policies.put_inline(row, given["name"], given["document"], origin=origin_of(request))
        return self._reload_response(row)

    @extend_schema(request=InlinePolicyNameSerializer)
    @action(detail=True, methods=["post"], url_path="delete-inline-policy")
    def delete_inline_policy(self, request: Request, pk: str | None = None) -> Response:
        """Delete an inline policy."""
        row, given = self.get_object(), validate_body(InlinePolicyNameSerializer, request)
        identity_policies.delete_inline(row, given["name"], origin=origin_of(request))
        return self._reload_response(row)

    def _reload_response(self, row: Any) -> Response:
        """Reload `row` and return it as a response, because its prefetched policies may be stale."""
        return Response(self.get_serializer(self.get_queryset().get(pk=row.pk)).data)


def boundary_of(given: dict[str, Any], tenant: Tenant, origin: AuditOrigin) -> IamPolicy | None:
    """Return the permissions boundary that the request names, if any. Raises `NoSuchResource` if it is unknown."""
    return minio_policies.get_by_label(tenant, given["boundary"], origin=origin) if given.get("boundary") else None


def change_boundary(row: App | IamRole, given: dict[str, Any], origin: AuditOrigin) -> None:
    if "boundary" in given and (boundary := boundary_of(given, row.tenant, origin)) != row.boundary:
        identity_policies.set_boundary(row, boundary, origin=origin)


def changed_fields(row: Any, given: dict[str, Any], *fields: str) -> dict[str, Any]:
    """Return the given values of `fields` that differ from the row's. Clients may send unchanged values back."""
    return {field: given[field] for field in fields if field in given and given[field] != getattr(row, field)}


def validate_body(kind: type[serializers.Serializer[Any]], request: Request) -> dict[str, Any]:
    serializer = kind(data=request.data)
    serializer.is_valid(raise_exception=True)
    given: dict[str, Any] = serializer.validated_data
    return given
