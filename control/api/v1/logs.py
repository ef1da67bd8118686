"""The REST endpoint for recent log lines of all nodes in the region."""

from __future__ import annotations

from typing import Any

from drf_spectacular.utils import extend_schema, extend_schema_field
from rest_framework import mixins, serializers, viewsets
from rest_framework.request import Request
from rest_framework.response import Response

from control.api.pagination import NewestFirstPagination
from control.api.permissions import MayAdminister
from control.api.strict_fields import StrictFieldsMixin
from control.statistics.log_lines import LEVELS, LOG_COLUMNS, level_name, log_lines
from dataplane.metadata.models.trace import LogLineRow


class LogQuerySerializer(StrictFieldsMixin, serializers.Serializer[Any]):
    node = serializers.CharField(required=False, default="", help_text="Id or host name.")
    process = serializers.CharField(required=False, default="", help_text="The beginning of its name, as `steward`.")
    level = serializers.ChoiceField(list(LEVELS), required=False, default="", help_text="And above.")
    text = serializers.CharField(required=False, default="", help_text="In the message or a field, as a request id.")


class LogLineSerializer(serializers.ModelSerializer[LogLineRow]):
    level = serializers.SerializerMethodField()

    class Meta:
        model = LogLineRow
        fields = list(LOG_COLUMNS)

    @extend_schema_field(serializers.ChoiceField(choices=list(LEVELS)))
    def get_level(self, line: LogLineRow) -> str:
        return level_name(line.level)


class LogLineViewSet(mixins.ListModelMixin, viewsets.GenericViewSet[LogLineRow]):
    """The log lines of the region's nodes, newest first. Use `anvil trace` to see individual requests."""

    queryset = LogLineRow.objects.none()
    serializer_class = LogLineSerializer
    pagination_class = NewestFirstPagination
    permission_classes = (MayAdminister,)  # Log lines contain names from all tenants.
    own_parameters = tuple(LogQuerySerializer().fields)

    def get_queryset(self) -> Any:
        names = {
            name: self.request.query_params[name] for name in self.own_parameters if name in self.request.query_params
        }
        serializer = LogQuerySerializer(data=names)
        serializer.is_valid(raise_exception=True)
        return log_lines(**serializer.validated_data)

    @extend_schema(parameters=[LogQuerySerializer])
    def list(self, request: Request, *args: Any, **kwargs: Any) -> Response:
        """List recent log lines of all nodes, newest first."""
        return super().list(request, *args, **kwargs)
