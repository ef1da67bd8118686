"""Searches the audit trail on GLOBAL_DATABASE_REPLICA_URL, because most filters read the whole trail."""

from __future__ import annotations

from typing import Any

from django.db.models import QuerySet

from control.deployment import get_deployment_or_none
from control.models import AuditEntry


class AuditSearch(QuerySet[AuditEntry]):
    """Audit entries. The replica finds the IDs of a slice, if there is one and it has every committed change."""

    def __getitem__(self, key: Any) -> Any:
        deployment = get_deployment_or_none()
        if not isinstance(key, slice) or deployment is None or deployment.global_report is None:
            return super().__getitem__(key)
        rows = deployment.global_report(QuerySet.__getitem__(self.values_list("pk"), key))
        return self.filter(pk__in=[entry_id for (entry_id,) in rows])
