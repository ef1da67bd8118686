"""REST endpoints for tenants' managed policies and their versions, and for the supported AWS managed policies."""

from __future__ import annotations

import json
from typing import Any, Final

from django.db import transaction
from django.db.models import Case, OuterRef, QuerySet, Subquery, TextField, Value, When
from django.db.models.functions import Coalesce
from django_filters import CharFilter, FilterSet
from drf_spectacular.utils import extend_schema
from rest_framework import serializers, viewsets
from rest_framework.decorators import action
from rest_framework.request import Request
from rest_framework.response import Response

from control.api.audit_origin import origin_of
from control.api.name_lookup import NameLookupMixin, id_or_name_regex
from control.api.strict_fields import StrictFieldsMixin
from control.api.v1.iam.fields import DocumentField, TagsField
from control.api.v1.iam.owners import changed_fields, validate_body
from control.models import IamPolicy, IamPolicyVersion, Tenant
from control.services.iam import entities, managed_policies, policy_mistakes
from control.services.iam.aws_policies import AWS_POLICIES

_DEFAULT_VERSION_TEXT: Final = Case(
    *(When(tenant=None, name=name, then=Value(text)) for name, text in AWS_POLICIES.items()),
    default=Subquery(
        IamPolicyVersion.objects.filter(policy=OuterRef("pk"), number=OuterRef("default_version")).values("text")
    ),
    output_field=TextField(),
)


class PolicyTenantField(serializers.SlugRelatedField[Tenant]):
    """The name of the tenant that owns a policy, or `aws` for an AWS managed policy."""

    def get_attribute(self, instance: Any) -> Any:
        return super().get_attribute(instance) or Tenant(name=managed_policies.AWS)


class IamPolicySerializer(StrictFieldsMixin, serializers.ModelSerializer[IamPolicy]):
    tenant: Any = PolicyTenantField(slug_field="name", queryset=Tenant.objects.all())
    name = serializers.CharField(max_length=managed_policies.MAX_NAME)
    path = serializers.CharField(default="/", max_length=entities.MAX_PATH, help_text="Part of the ARN.")
    description = serializers.CharField(default="", allow_blank=True, max_length=1000)
    document = DocumentField()
    version = serializers.IntegerField(source="default_version", read_only=True, help_text="The one in force.")
    tags = TagsField(default=dict)

    class Meta:
        model = IamPolicy
        fields = [
            "id", "tenant", "name", "path", "description", "document", "version", "tags", "created_at", "updated_at",
        ]  # fmt: skip
        validators: list[Any] = []  # The service reports a duplicate name as 409.


class IamPolicyChangeSerializer(IamPolicySerializer):
    tenant = PolicyTenantField(slug_field="name", read_only=True)
    name = serializers.CharField(read_only=True)
    path = serializers.CharField(read_only=True)
    description = serializers.CharField(read_only=True)
    document = DocumentField(help_text="A changed one is saved as a new version, which is in force from then on.")
    version = serializers.IntegerField(
        source="default_version", min_value=1, max_value=2**31 - 1, help_text="The one in force: to go back to it."
    )


class VersionNumberSerializer(StrictFieldsMixin, serializers.Serializer[Any]):
    version = serializers.IntegerField(min_value=1, max_value=2**31 - 1)


class IamPolicyVersionSerializer(serializers.ModelSerializer[IamPolicyVersion]):
    version = serializers.IntegerField(source="number")
    document = DocumentField(source="text")

    class Meta:
        model = IamPolicyVersion
        fields = ["version", "document", "created_at"]


class IamPolicyFilter(FilterSet):  # type: ignore[misc]
    tenant = CharFilter(field_name="tenant_name")

    class Meta:
        model = IamPolicy
        fields = {"name": ["exact", "startswith"]}


class IamPolicyViewSet(NameLookupMixin, viewsets.ModelViewSet[IamPolicy]):
    """Managed policies can be attached to users, groups and roles.

    A policy has up to five versions and cannot be deleted while it is attached.
    """

    queryset = IamPolicy.objects.select_related("tenant").annotate(
        document=_DEFAULT_VERSION_TEXT, tenant_name=Coalesce("tenant__name", Value(managed_policies.AWS))
    )
    serializer_class = IamPolicySerializer
    lookup_value_regex = id_or_name_regex("versions", "delete-version")
    http_method_names = ["get", "post", "patch", "delete", "head", "options"]
    filterset_class = IamPolicyFilter

    def get_queryset(self) -> QuerySet[IamPolicy]:
        if self.action == "list":
            for name in AWS_POLICIES:
                managed_policies.get_aws_policy(name)
        return super().get_queryset()

    def get_object(self) -> IamPolicy:
        tenant, _, name = str(self.kwargs["pk"]).partition("/")
        if tenant == managed_policies.AWS and name in AWS_POLICIES:
            return self._as_it_is(managed_policies.get_aws_policy(name))
        found: IamPolicy = super().get_object()
        return found

    def get_serializer_class(self) -> type[serializers.BaseSerializer[IamPolicy]]:
        return IamPolicyChangeSerializer if self.action == "partial_update" else IamPolicySerializer

    def perform_create(self, serializer: serializers.BaseSerializer[IamPolicy]) -> None:
        given = serializer.validated_data
        policy_mistakes.refuse_new(given["document"])
        created = managed_policies.create(
            given["tenant"].pk,
            given["name"],
            given["document"],
            path=given["path"],
            description=given["description"],
            tags=given["tags"],
            origin=origin_of(self.request),
        )
        serializer.instance = self._as_it_is(created)

    @transaction.atomic
    def perform_update(self, serializer: serializers.BaseSerializer[IamPolicy]) -> None:
        policy, given, origin = serializer.instance, serializer.validated_data, origin_of(self.request)
        assert policy is not None
        present = json.loads(policy.document)  # type: ignore[attr-defined]
        if "document" in given and json.loads(given["document"]) != present:
            policy_mistakes.refuse_new(given["document"], managed_policies.text_of(policy))
            managed_policies.add_version(policy, given["document"], as_default=True, origin=origin)
        elif changed_fields(policy, given, "default_version"):
            managed_policies.set_default(policy, given["default_version"], origin=origin)
        if changed_fields(policy, given, "tags"):
            managed_policies.set_tags(policy, given["tags"], origin=origin)
        serializer.instance = self._as_it_is(policy)

    def perform_destroy(self, instance: IamPolicy) -> None:
        managed_policies.delete(instance, origin=origin_of(self.request))

    @extend_schema(responses=IamPolicyVersionSerializer(many=True), filters=False)
    @action(detail=True, pagination_class=None)
    def versions(self, request: Request, pk: str | None = None) -> Response:
        """List the versions of a managed policy."""
        policy = self.get_object()
        if policy.tenant is None:
            rows = [IamPolicyVersion(number=1, text=managed_policies.text_of(policy), created_at=policy.created_at)]
        else:
            rows = list(policy.versions.order_by("-number"))
        return Response(IamPolicyVersionSerializer(rows, many=True).data)

    @extend_schema(request=VersionNumberSerializer, responses={204: None})
    @action(detail=True, methods=["post"], url_path="delete-version")
    def delete_version(self, request: Request, pk: str | None = None) -> Response:
        """Delete a policy version other than the default one."""
        number = validate_body(VersionNumberSerializer, request)["version"]
        managed_policies.delete_version(self.get_object(), number, origin=origin_of(request))
        return Response(status=204)

    def _as_it_is(self, policy: IamPolicy) -> IamPolicy:
        return self.get_queryset().get(pk=policy.pk)
