"""The REST endpoint for searching a bucket. It queries the S3 gateway as one of the tenant's identities."""

from __future__ import annotations

import json
from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from control.api.bucket_access import IDENTITY_HELP, bucket_client, translate_s3_errors
from control.api.permissions import MayRead
from control.api.strict_fields import StrictFieldsMixin
from control.services.lookup import get_bucket


class SearchSerializer(StrictFieldsMixin, serializers.Serializer[Any]):
    bucket = serializers.CharField(max_length=63)
    identity = serializers.CharField(required=False, help_text=IDENTITY_HELP)
    prefix = serializers.CharField(required=False, default="", trim_whitespace=False, allow_blank=True)
    text = serializers.CharField(
        required=False, allow_blank=True, help_text="Words in names and, with a text index, in contents."
    )
    names_only = serializers.BooleanField(required=False, help_text="Search names, even if there is a text index.")
    names_while_building = serializers.BooleanField(
        required=False, help_text="Search names instead of failing while the text index is built for the first time."
    )
    any_word = serializers.BooleanField(
        required=False, help_text="One of the words is enough: for questions in whole sentences."
    )
    semantic = serializers.BooleanField(
        required=False,
        help_text="Also documents that mean the same in other words. Needs `EMBEDDINGS_URL` or `EMBEDDINGS_FOLDER`.",
    )
    fresh = serializers.BooleanField(
        required=False, help_text="Wait until the text index has all that was written before."
    )
    after = serializers.CharField(
        required=False, help_text="Or until it has the write whose reply had this `x-anvil-change`."
    )
    suffix = serializers.CharField(required=False, trim_whitespace=False, allow_blank=True)
    filter = serializers.JSONField(required=False, help_text='As `{"team": "blue", "size": {"$gte": 1024}}`.')
    order_by = serializers.CharField(
        required=False, allow_blank=True, help_text="A field of the bucket's index, instead of the key."
    )
    descending = serializers.BooleanField(required=False)
    facets = serializers.ListField(
        child=serializers.CharField(), required=False, help_text='Fields whose values are counted, as `["team"]`.'
    )
    near = serializers.JSONField(
        required=False,
        help_text='Also objects whose vectors are near: `{"index": "VECTOR-BUCKET/INDEX", "vector": [0.1, 0.2]}`.',
    )
    limit = serializers.IntegerField(required=False, min_value=1, max_value=1000, help_text="Of hits; 100 if left out.")
    token = serializers.CharField(required=False, help_text="The `next_token` of the page before.")


class HitSerializer(serializers.Serializer[Any]):
    key = serializers.CharField()
    size = serializers.IntegerField()
    modified = serializers.DateTimeField()
    etag = serializers.CharField()
    content_type = serializers.CharField()
    storage_class = serializers.CharField()
    metadata = serializers.DictField(child=serializers.CharField(), required=False)
    tags = serializers.DictField(child=serializers.CharField(), required=False, help_text="If the filter names any.")
    snippet = serializers.CharField(required=False, help_text="Plain text from the place that matches best.")
    partial = serializers.CharField(  # type: ignore[assignment]
        required=False, help_text="If only part of the object's text is indexed: what is missing."
    )


class FacetsSerializer(serializers.Serializer[Any]):
    values = serializers.DictField(
        child=serializers.DictField(child=serializers.IntegerField()),
        help_text="How often each value of a field occurs.",
    )
    counted = serializers.IntegerField(help_text="Hits; at most 10,000.")
    complete = serializers.BooleanField(help_text="Whether these are all hits.")


class NoticeSerializer(serializers.Serializer[Any]):
    code = serializers.CharField(help_text="A stable name, such as `no-index`.")
    message = serializers.CharField()


class SearchAnswerSerializer(serializers.Serializer[Any]):
    hits = HitSerializer(many=True)
    next_token = serializers.CharField(allow_null=True, help_text="Null: there are no more.")
    incomplete = serializers.BooleanField(help_text="The page is not full, and there may be more hits.")
    facets = FacetsSerializer(required=False, help_text="Of all pages, on the first one.")
    names_only = serializers.BooleanField(required=False, help_text="The text was searched in names, not in contents.")
    word_forms = serializers.ListField(
        child=serializers.CharField(), required=False, help_text="Words of the snippets that match by their stem."
    )
    notices = NoticeSerializer(many=True, required=False, help_text="What the search did not cover, and what to do.")


class SearchView(APIView):
    """Search the objects of a bucket.

    Searches by key, size, time, content type, tags and metadata return hits in key order. Full-text searches return the
    best matches first.
    """

    permission_classes = (MayRead,)  # This view is read-only, although it uses POST.

    @extend_schema(request=SearchSerializer, responses=SearchAnswerSerializer, operation_id="search")
    def post(self, request: Request) -> Response:
        serializer = SearchSerializer(data=request.data)
        serializer.is_valid(raise_exception=True)
        query = dict(serializer.validated_data)
        objects = bucket_client(request, get_bucket(query.pop("bucket")), query.pop("identity", ""))
        parameters = [("search", ""), ("prefix", query.pop("prefix"))]
        with translate_s3_errors():
            reply = objects.request("POST", query=parameters, body=json.dumps(query).encode())
        return Response(json.loads(reply.body))
