"""Read-only REST endpoints for the audit trail, which lists changes newest first."""

from __future__ import annotations

from typing import Any

from rest_framework import serializers, viewsets

from control.api.pagination import NewestFirstPagination
from control.models import AuditEntry
from control.services.audit_search import AuditSearch


class AuditEntrySerializer(serializers.ModelSerializer[AuditEntry]):
    class Meta:
        model = AuditEntry
        fields = [
            "id", "created_at", "actor", "action", "target", "tenant", "reason", "request_id", "before", "after",
            "client_address", "summary",
        ]  # fmt: skip


class AuditEntryViewSet(viewsets.ReadOnlyModelViewSet[AuditEntry]):
    queryset = AuditSearch(AuditEntry)
    serializer_class = AuditEntrySerializer
    pagination_class = NewestFirstPagination
    filterset_fields: Any = {
        "actor": ["exact"], "action": ["exact", "startswith"], "tenant": ["exact"], "target": ["exact", "startswith"],
        "request_id": ["exact"], "client_address": ["exact"], "created_at": ["gte", "lt"],
    }  # fmt: skip
