"""The REST endpoint that returns a node's metrics as JSON, for clients that cannot parse the Prometheus format."""

from __future__ import annotations

from math import isfinite
from typing import Any

from drf_spectacular.utils import extend_schema
from prometheus_client.parser import text_string_to_metric_families
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from control.api.strict_fields import StrictFieldsMixin
from control.deployment import get_deployment
from dataplane.errors import Unavailable


class MetricsQuerySerializer(StrictFieldsMixin, serializers.Serializer[Any]):
    name = serializers.CharField(required=False, default="", help_text="Only those whose names begin so.")


class SampleSerializer(serializers.Serializer[Any]):
    name = serializers.CharField(help_text="With `_bucket`, `_sum` and `_count` for histograms.")
    labels = serializers.DictField(child=serializers.CharField())
    value = serializers.FloatField(allow_null=True, help_text="Null: not a number, or infinite.")


class MetricSerializer(serializers.Serializer[Any]):
    name = serializers.CharField()
    type = serializers.CharField(help_text="counter, gauge or histogram.")
    help = serializers.CharField()
    samples = SampleSerializer(many=True)


class MetricsView(APIView):
    """List the metrics of the responding node. These are the values of its `/metrics` page, with all names."""

    @extend_schema(
        parameters=[MetricsQuerySerializer], responses=MetricSerializer(many=True), operation_id="metrics_list"
    )
    def get(self, request: Request) -> Response:
        serializer = MetricsQuerySerializer(data=request.query_params)
        serializer.is_valid(raise_exception=True)
        render = get_deployment().metrics
        if render is None:
            raise Unavailable("This process has no metrics.")
        families = text_string_to_metric_families(render().decode())
        return Response(
            [
                {
                    "name": family.name,
                    "type": family.type,
                    "help": family.documentation,
                    "samples": [
                        {"name": sample.name, "labels": sample.labels, "value": _finite(sample.value)}
                        for sample in family.samples
                    ],
                }
                for family in families
                if family.name.startswith(serializer.validated_data["name"])
            ]
        )


def _finite(value: float) -> float | None:
    """Return the value, or None for NaN and infinity, which JSON cannot represent."""
    return value if isfinite(value) else None
