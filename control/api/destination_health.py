"""The fields and the test action that the endpoints of webhooks, remotes and tiers share."""

from __future__ import annotations

from datetime import datetime
from typing import Any

from drf_spectacular.utils import extend_schema, extend_schema_field
from rest_framework import serializers, viewsets
from rest_framework.decorators import action
from rest_framework.request import Request
from rest_framework.response import Response

from control.api.audit_origin import origin_of
from control.services import destination_health
from control.services.destination_health import Destination, DestinationState


class DestinationHealthSerializer(serializers.Serializer[Any]):
    state = serializers.CharField(help_text=f"One of {', '.join(DestinationState)}.")
    last_error = serializers.CharField(allow_blank=True)
    last_error_at = serializers.DateTimeField(allow_null=True)


@extend_schema_field(DestinationHealthSerializer)
class HealthField(serializers.ReadOnlyField):
    def __init__(self) -> None:
        super().__init__(source="*")

    def to_representation(self, value: Destination) -> dict[str, str | datetime | None]:
        return DestinationHealthSerializer(destination_health.health_of(value)).data


class TestableViewSet(viewsets.GenericViewSet[Any]):
    @extend_schema(request=None, responses=DestinationHealthSerializer)
    @action(detail=True, methods=["post"], url_path="run-test")  # A webhook may well be named `test`.
    def run_test(self, request: Request, **lookup: str) -> Response:
        """Test the destination now, and store the outcome. A failure returns 409 with the reason."""
        destination = self.get_object()
        destination_health.check(destination, request_id=origin_of(request).request_id)
        return Response(DestinationHealthSerializer(destination_health.health_of(destination)).data)
