"""The REST endpoint for the request, latency and capacity history that the console's charts show."""

from __future__ import annotations

from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from control.api.permissions import tenant_of
from control.api.strict_fields import StrictFieldsMixin
from control.api.tenancy import get_visible_bucket
from control.deployment import get_deployment
from control.statistics.history import SPANS
from control.statistics.subjects import history_rows, resolve_subject
from dataplane.errors import AccessDenied, NoSuchResource


class StatisticsQuerySerializer(StrictFieldsMixin, serializers.Serializer[Any]):
    span = serializers.ChoiceField(
        list(SPANS),
        default="day",
        help_text="In steps of a minute, ten minutes, four hours or a day, the current one last.",
    )
    bucket = serializers.CharField(required=False, default="", help_text="Of this bucket only.")
    tenant = serializers.CharField(required=False, default="", help_text="Of this tenant's buckets only.")
    node = serializers.CharField(required=False, default="", help_text="Of this node only: id or host name.")


class StatisticsSerializer(serializers.Serializer[Any]):
    starts = serializers.DateTimeField()
    requests = serializers.IntegerField()
    client_errors = serializers.IntegerField(help_text="Status 4xx and 501.")
    server_errors = serializers.IntegerField(help_text="Status 5xx except 501, and replies that broke off.")
    p50_seconds = serializers.FloatField(
        allow_null=True, help_text="From the first to the last byte, within 20 %; null: no requests."
    )
    p99_seconds = serializers.FloatField(allow_null=True)
    received_bytes = serializers.IntegerField()
    sent_bytes = serializers.IntegerField()
    stored_bytes = serializers.IntegerField(
        allow_null=True, help_text="Of all objects; null: not known, like the next."
    )
    stored_versions = serializers.IntegerField(allow_null=True)
    used_bytes = serializers.IntegerField(allow_null=True, help_text="Of drives; of a region or node only.")
    capacity_bytes = serializers.IntegerField(allow_null=True)


class StatisticsView(APIView):
    """Return the statistics of the node's region, or of one bucket, tenant or node in it.

    A tenant admin gets those of the tenant, or of one of its buckets.
    """

    tenant_actions = ("get",)

    @extend_schema(
        summary="Requests, latency and capacity over time",
        parameters=[StatisticsQuerySerializer],
        responses=StatisticsSerializer(many=True),
        operation_id="statistics_list",
    )
    def get(self, request: Request) -> Response:
        serializer = StatisticsQuerySerializer(data=request.query_params)
        serializer.is_valid(raise_exception=True)
        given = dict(serializer.validated_data)
        span = given.pop("span")
        rows = history_rows(resolve_subject(get_deployment().regional.region, **_confined(request, given)), span)
        return Response(StatisticsSerializer(rows, many=True).data)


def _confined(request: Request, names: dict[str, str]) -> dict[str, str]:
    """Return the names of the subject, after checking that the caller may see it."""
    tenant = tenant_of(request)
    if tenant is None:
        return names
    if names["node"]:
        raise AccessDenied("A node serves all tenants. Ask for your tenant or one of its buckets.")
    if names["tenant"] not in ("", tenant.name):
        raise NoSuchResource("tenant", names["tenant"])
    if names["bucket"]:
        get_visible_bucket(request, names["bucket"])
        return names
    return names | {"tenant": tenant.name}
