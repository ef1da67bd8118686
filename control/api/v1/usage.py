"""The REST endpoint for the usage that goes on an invoice."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from control.api.permissions import tenant_of
from control.api.strict_fields import StrictFieldsMixin
from control.usage.report import parse_query, report
from dataplane.contracts.usage import COUNTERS


def _text(help_text: str) -> serializers.CharField:
    return serializers.CharField(required=False, help_text=help_text)


class UsageQuerySerializer(StrictFieldsMixin, serializers.Serializer[Any]):
    def get_fields(self) -> dict[str, Any]:
        return {
            "from": _text("The first day, as 2026-01-01 in UTC. The default is the first of the last day's month."),
            "to": _text("The last day. The default is today."),
            "by": _text("Some of tenant, bucket, region and day, with commas between them. The default is tenant."),
            "tenant": _text("Of this tenant only, which may have been deleted."),
            "bucket": _text("Of this bucket only, which may have been deleted."),
            "region": _text("Of this region only. The default is all regions."),
        }


class UsageLineSerializer(serializers.Serializer[Any]):
    def get_fields(self) -> dict[str, Any]:
        return {
            "day": serializers.DateField(required=False),
            "region": serializers.CharField(required=False),
            "tenant": serializers.CharField(required=False),
            "tenant_id": serializers.IntegerField(required=False, help_text="Differs if a name was used again."),
            "bucket": _text("Empty for vectors, and for requests without a bucket."),
            "byte_hours": serializers.IntegerField(),
            "byte_hours_by_class": serializers.DictField(child=serializers.IntegerField()),
            **{name: serializers.IntegerField() for name in COUNTERS},
        }


class UsageSerializer(serializers.Serializer[Any]):
    def get_fields(self) -> dict[str, Any]:
        return {
            "from": serializers.DateField(),
            "to": serializers.DateField(),
            "complete": serializers.BooleanField(help_text="True once every region has reported the last day."),
            "warnings": serializers.ListField(child=serializers.CharField()),
            "results": UsageLineSerializer(many=True),
        }


class UsageView(APIView):
    """Return the usage of all regions for a range of days. A tenant admin gets that of the tenant."""

    tenant_actions = ("get",)

    @extend_schema(
        summary="Byte-hours, requests and transferred bytes for invoices",
        parameters=[UsageQuerySerializer],
        responses=UsageSerializer,
        operation_id="usage_retrieve",
    )
    def get(self, request: Request) -> Response:
        serializer = UsageQuerySerializer(data=request.query_params)
        serializer.is_valid(raise_exception=True)
        given, now, tenant = dict(serializer.validated_data), datetime.now(UTC), tenant_of(request)
        query = parse_query(
            now,
            first_day=given.pop("from", None),
            last_day=given.pop("to", None),
            by=given.pop("by", None),
            tenant_id=None if tenant is None else tenant.pk,
            **given,
        )
        found = report(query, now)
        # The lines are returned as they are, because a serializer would take longer than the query.
        return Response(
            {
                "from": query.first_day,
                "to": query.last_day,
                "complete": found.is_complete,
                "warnings": [*found.missing, *found.warnings],
                "results": found.lines,
            }
        )
