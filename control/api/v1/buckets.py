"""REST endpoints for buckets and their region, owner and access settings. Object data goes through the S3 API."""

from __future__ import annotations

from typing import Any

from django.db import transaction
from drf_spectacular.utils import extend_schema
from rest_framework import serializers, viewsets
from rest_framework.decorators import action
from rest_framework.request import Request
from rest_framework.response import Response

from control.api.audit_origin import origin_of
from control.api.permissions import tenant_of
from control.api.strict_fields import StrictFieldsMixin
from control.api.tenancy import STANDARD_ACTIONS, TenantScopedMixin
from control.api.v1.objects import (
    FolderSerializer,
    ObjectsQuerySerializer,
    PresignedSerializer,
    PresignSerializer,
    list_folder,
    presigned_url,
)
from control.deployment import get_deployment
from control.models import Bucket, Region, Tenant
from control.models.bucket import BucketCompression
from control.relations import bucket_relations
from control.services.accounts.limits import QUOTA_FIELDS
from control.services.buckets import buckets, public_access
from control.statistics.bucket_usage import attach_savings, attach_usage
from dataplane.errors import AccessDenied

_FIELDS = [
    "id", "name", "tenant", "region", "public_read", "relations", "object_lock", *QUOTA_FIELDS, "stored_bytes",
    "stored_versions", "profile", "state", "generation", "created_at", "public", "public_through", "compression",
    "saved_bytes",
]  # fmt: skip


class UsageFields(serializers.Serializer[Any]):
    """The usage of a bucket. The values are null if they are unknown.

    In a list, those of another region's bucket are from its last report, and include unfinished uploads.
    """

    stored_bytes = serializers.IntegerField(
        source="usage.bytes", read_only=True, allow_null=True, default=None, help_text="Of all versions."
    )
    stored_versions = serializers.IntegerField(
        source="usage.versions", read_only=True, allow_null=True, default=None, help_text="With delete markers."
    )
    saved_bytes = serializers.IntegerField(
        read_only=True, allow_null=True, default=None, help_text="How much of `stored_bytes` compression saves."
    )


class PublicFields(serializers.Serializer[Any]):
    """The effective public status of a bucket."""

    public = serializers.SerializerMethodField(help_text="Whether the bucket is public, as in GetBucketPolicyStatus.")
    public_through = serializers.SerializerMethodField(
        help_text="What makes the bucket public: `public_read`, `policy`, `acl`, or `objects` with a public ACL."
    )

    def get_public(self, bucket: Bucket) -> bool:
        return bool(public_access.sources_of(bucket))

    def get_public_through(self, bucket: Bucket) -> list[str]:
        return [source.value for source in public_access.sources_of(bucket)]


class BucketSerializer(StrictFieldsMixin, UsageFields, PublicFields, serializers.ModelSerializer[Bucket]):
    name = serializers.CharField(max_length=63)
    tenant = serializers.SlugRelatedField(slug_field="name", queryset=Tenant.objects.all())
    region = serializers.SlugRelatedField(slug_field="name", queryset=Region.objects.all())
    object_lock = serializers.BooleanField(default=False)
    relations = serializers.BooleanField(read_only=True, default=False)

    class Meta:
        model = Bucket
        fields = _FIELDS
        read_only_fields = ["public_read", *QUOTA_FIELDS, "profile", "compression", "state", "generation"]


class BucketChangeSerializer(StrictFieldsMixin, UsageFields, PublicFields, serializers.ModelSerializer[Bucket]):
    tenant = serializers.SlugRelatedField[Tenant](slug_field="name", read_only=True)
    region = serializers.SlugRelatedField[Region](slug_field="name", read_only=True)
    public_read = serializers.BooleanField(required=False)
    relations = serializers.BooleanField(required=False)

    class Meta:
        model = Bucket
        fields = _FIELDS
        read_only_fields = ["name", "object_lock", "state", "generation"]


class BucketViewSet(TenantScopedMixin, viewsets.ModelViewSet[Bucket]):
    """Buckets hold a tenant's objects in one region. Only empty buckets can be deleted.

    `public_read` allows anonymous reads of the objects, and `relations` lets the tenant's relationships grant access.
    `quota_bytes` and `quota_objects` limit the bucket's size, and null means unlimited. `profile` is the erasure coding
    profile, such as `4+2`. If it is empty, the profile depends on the number of stores. `compression` applies to new
    objects, and `default` follows the option `COMPRESS_OBJECTS`.
    """

    queryset = Bucket.objects.select_related("tenant", "region").annotate(relations=bucket_relations.IS_ENABLED)
    lookup_field = "name"
    lookup_value_regex = "[^/]+"
    tenant_actions = (*STANDARD_ACTIONS, "objects", "presign")
    http_method_names = ["get", "post", "patch", "delete", "head", "options"]
    filterset_fields: Any = {
        "tenant__name": ["exact"], "region__name": ["exact"], "public_read": ["exact"], "state": ["exact"],
        "name": ["exact", "startswith"],
    }  # fmt: skip

    def get_serializer_class(self) -> type[serializers.BaseSerializer[Bucket]]:
        return BucketChangeSerializer if self.action == "partial_update" else BucketSerializer

    def paginate_queryset(self, queryset: Any) -> Any:
        page = super().paginate_queryset(public_access.with_access_documents(queryset))
        attach_usage(page or ())
        attach_savings(page or ())
        public_access.attach_public_objects(page or ())
        return page

    def get_object(self) -> Bucket:
        found: Bucket = super().get_object()
        attach_usage([found])
        attach_savings([found])
        return found

    @extend_schema(parameters=[ObjectsQuerySerializer], responses=FolderSerializer, operation_id="objects_list")
    @action(detail=True, pagination_class=None, filter_backends=[])
    def objects(self, request: Request, name: str | None = None) -> Response:
        """List the objects and subfolders in a folder of the bucket."""
        return Response(list_folder(request, self.get_object()))

    @extend_schema(request=PresignSerializer, responses=PresignedSerializer, operation_id="objects_presign")
    @action(detail=True, methods=["post"], filter_backends=[])
    def presign(self, request: Request, name: str | None = None) -> Response:
        """Create a presigned URL. It reads, writes or deletes one object without credentials until it expires."""
        return Response(presigned_url(request, self.get_object()))

    def perform_create(self, serializer: serializers.BaseSerializer[Bucket]) -> None:
        given = serializer.validated_data
        serializer.instance = buckets.create(
            given["name"],
            tenant_id=given["tenant"].pk,
            region=given["region"].name,
            object_lock=given["object_lock"],
            origin=origin_of(self.request),
            regional=get_deployment().regional,
        )

    @transaction.atomic
    def perform_update(self, serializer: serializers.BaseSerializer[Bucket]) -> None:
        assert serializer.instance is not None
        given, origin = serializer.validated_data, origin_of(self.request)
        if tenant_of(self.request) is not None:  # The profile affects the capacity that all tenants share.
            present = serializer.instance.profile
            if (given.pop("profile", present) or buckets.DEFAULT_PROFILE) != (present or buckets.DEFAULT_PROFILE):
                raise AccessDenied("Only a SuperAdmin can change a bucket's erasure coding profile.")
        if "relations" in given:
            bucket_relations.set_enabled(serializer.instance, on=given["relations"], origin=origin)
        if changes := {field: given[field] for field in QUOTA_FIELDS if field in given}:
            serializer.instance = buckets.set_quota(serializer.instance, changes, origin=origin)
        if "profile" in given:
            profile = given["profile"] or buckets.DEFAULT_PROFILE
            serializer.instance = buckets.set_profile(serializer.instance, profile, origin=origin)
        if "compression" in given:
            setting = BucketCompression(given["compression"])
            serializer.instance = buckets.set_compression(serializer.instance, setting, origin=origin)
        if "public_read" in given:
            serializer.instance = buckets.set_public_access(
                serializer.instance, allowed=given["public_read"], origin=origin
            )
        serializer.instance = self.get_queryset().get(pk=serializer.instance.pk)
        attach_usage([serializer.instance])
        attach_savings([serializer.instance])

    def perform_destroy(self, instance: Bucket) -> None:
        buckets.delete(instance, origin=origin_of(self.request), regional=get_deployment().regional)
