"""Implements the REST actions that list a bucket's folders and create presigned URLs."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any, Final

from rest_framework import serializers
from rest_framework.request import Request

from control.api.audit_origin import origin_of
from control.api.bucket_access import IDENTITY_HELP, identity_of, objects_of, refusals
from control.api.strict_fields import StrictFields
from control.models import Bucket
from control.object_access import audit_trail
from control.object_access.port import endpoint_beside

PRESIGNED_LIMIT_SECONDS: Final = 7 * 86400
"""The maximum lifetime of a presigned URL, which is the same as on AWS."""


class ObjectsQuerySerializer(StrictFields, serializers.Serializer[Any]):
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


class PresignSerializer(StrictFields, serializers.Serializer[Any]):
    key = serializers.CharField(trim_whitespace=False, max_length=1024)
    method = serializers.ChoiceField(["GET", "PUT", "DELETE"], default="GET")
    expires_seconds = serializers.IntegerField(default=3600, min_value=1, max_value=PRESIGNED_LIMIT_SECONDS)
    identity = serializers.CharField(required=False, default="", help_text=IDENTITY_HELP)


class PresignedSerializer(serializers.Serializer[Any]):
    url = serializers.CharField(help_text="For anybody who has it, until it expires.")
    method = serializers.CharField()
    expires = serializers.DateTimeField()


def list_folder(request: Request, bucket: Bucket) -> dict[str, Any]:
    asked = ObjectsQuerySerializer(data=request.query_params)
    asked.is_valid(raise_exception=True)
    given = asked.validated_data
    with refusals():
        found = objects_of(request, bucket, given["identity"]).list_folder(
            given["prefix"], token=given["token"], limit=given["limit"]
        )
    return FolderSerializer(
        {"folders": found.folders, "objects": found.objects, "next_token": found.next_token or None}
    ).data


def presigned_url(request: Request, bucket: Bucket) -> dict[str, Any]:
    asked = PresignSerializer(data=request.data)
    asked.is_valid(raise_exception=True)
    given = asked.validated_data
    seconds = given["expires_seconds"]
    identity = identity_of(bucket, given["identity"]).value
    objects = objects_of(request, bucket, identity, seconds=seconds)
    endpoint = endpoint_beside(request.get_host(), objects.access)
    url = objects.url(endpoint, given["method"], given["key"], expires_seconds=seconds)
    what = {"identity": identity, "method": given["method"], "seconds": seconds}
    audit_trail.note(origin_of(request), "object.presign", bucket, given["key"], **what)
    expires = datetime.now(UTC) + timedelta(seconds=seconds)
    return PresignedSerializer({"url": url, "method": given["method"], "expires": expires}).data
