"""Read-only REST endpoints for the audit trail, which lists changes newest first."""

from __future__ import annotations

from typing import Any

from django.db.models import QuerySet
from drf_spectacular.utils import OpenApiParameter, extend_schema, extend_schema_view
from rest_framework import serializers, viewsets

from control.api.pagination import NewestFirstPagination
from control.models import AuditEntry
from control.services.audit_search import AuditSearch, matching


class AuditEntrySerializer(serializers.ModelSerializer[AuditEntry]):
    class Meta:
        model = AuditEntry
        fields = [
            "id", "created_at", "actor", "action", "target", "tenant", "reason", "request_id", "before", "after",
            "client_address", "summary",
        ]  # fmt: skip


_SEARCH = OpenApiParameter("search", description="Words that an entry must contain, also in `before` or `after`.")


@extend_schema_view(list=extend_schema(parameters=[_SEARCH]))
class AuditEntryViewSet(viewsets.ReadOnlyModelViewSet[AuditEntry]):
    queryset = AuditSearch(AuditEntry)
    serializer_class = AuditEntrySerializer
    pagination_class = NewestFirstPagination
    filterset_fields: Any = {
        "actor": ["exact"], "action": ["exact", "startswith"], "tenant": ["exact"], "target": ["exact", "startswith"],
        "request_id": ["exact"], "client_address": ["exact"], "created_at": ["gte", "lt"],
    }  # fmt: skip
    own_parameters = (_SEARCH.name,)

    def get_queryset(self) -> QuerySet[AuditEntry]:
        return matching(super().get_queryset(), self.request.query_params.get(_SEARCH.name, ""))
