"""Implements the REST actions that list a bucket's folders and create presigned URLs."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any, Final

from rest_framework import serializers
from rest_framework.request import Request

from control.api.audit_origin import origin_of
from control.api.bucket_access import IDENTITY_HELP, bucket_client, translate_s3_errors
from control.api.strict_fields import StrictFieldsMixin
from control.models import Bucket
from control.object_access import audit_trail
from control.object_access.identities import get_identity
from control.store_access import browser_endpoint

PRESIGNED_LIMIT_SECONDS: Final = 7 * 86400
"""The maximum lifetime of a presigned URL, which is the same as on AWS."""


class ObjectsQuerySerializer(StrictFieldsMixin, serializers.Serializer[Any]):
    prefix = serializers.CharField(
        required=False, default="", trim_whitespace=False, help_text="A folder, as `2026/`, or the beginning of keys."
    )
    token = serializers.CharField(required=False, default="", help_text="The `next_token` of the page before.")
    limit = serializers.IntegerField(required=False, default=100, min_value=1, max_value=1000)
    identity = serializers.CharField(required=False, default="", help_text=IDENTITY_HELP)


class ListedObjectSerializer(serializers.Serializer[Any]):
    key = serializers.CharField()
    size = serializers.IntegerField()
    modified = serializers.DateTimeField()
    etag = serializers.CharField()
    storage_class = serializers.CharField()


class FolderSerializer(serializers.Serializer[Any]):
    folders = serializers.ListField(child=serializers.CharField(), help_text="Whole prefixes, each with its slash.")
    objects = ListedObjectSerializer(many=True)
    next_token = serializers.CharField(allow_null=True, help_text="Null: there are no more.")


class PresignSerializer(StrictFieldsMixin, serializers.Serializer[Any]):
    key = serializers.CharField(trim_whitespace=False, max_length=1024)
    method = serializers.ChoiceField(["GET", "PUT", "DELETE"], default="GET")
    expires_seconds = serializers.IntegerField(default=3600, min_value=1, max_value=PRESIGNED_LIMIT_SECONDS)
    identity = serializers.CharField(required=False, default="", help_text=IDENTITY_HELP)


class PresignedSerializer(serializers.Serializer[Any]):
    url = serializers.CharField(help_text="For anybody who has it, until it expires.")
    method = serializers.CharField()
    expires = serializers.DateTimeField()


def list_folder(request: Request, bucket: Bucket) -> dict[str, Any]:
    serializer = ObjectsQuerySerializer(data=request.query_params)
    serializer.is_valid(raise_exception=True)
    data = serializer.validated_data
    with translate_s3_errors():
        found = bucket_client(request, bucket, data["identity"]).list_folder(
            data["prefix"], token=data["token"], limit=data["limit"]
        )
    return FolderSerializer(
        {"folders": found.folders, "objects": found.objects, "next_token": found.next_token or None}
    ).data


def presigned_url(request: Request, bucket: Bucket) -> dict[str, Any]:
    serializer = PresignSerializer(data=request.data)
    serializer.is_valid(raise_exception=True)
    data = serializer.validated_data
    seconds = data["expires_seconds"]
    identity = get_identity(bucket.tenant_id, data["identity"]).value
    objects = bucket_client(request, bucket, identity, seconds=seconds)
    endpoint = browser_endpoint(request.get_host(), objects.access)
    url = objects.url(endpoint, data["method"], data["key"], expires_seconds=seconds)
    details = {"identity": identity, "method": data["method"], "seconds": seconds}
    audit_trail.record(origin_of(request), "object.presign", bucket, data["key"], **details)
    expires = datetime.now(UTC) + timedelta(seconds=seconds)
    return PresignedSerializer({"url": url, "method": data["method"], "expires": expires}).data
