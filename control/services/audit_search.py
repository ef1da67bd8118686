"""Searches the audit trail on GLOBAL_DATABASE_REPLICA_URL, because most filters read the whole trail."""

from __future__ import annotations

from datetime import date, datetime, time
from typing import Any

from django.db.models import Q, QuerySet
from django.utils.timezone import make_aware

from control.deployment import get_deployment_or_none
from control.models import AuditEntry

_SEARCHED = ("actor", "action", "target", "reason", "request_id", "client_address", "before", "after")


def matching(entries: QuerySet[AuditEntry], text: str) -> QuerySet[AuditEntry]:
    """Return the entries that contain every word of `text`, also in the values before and after."""
    for word in text.replace("\0", "").split():
        entries = entries.filter(Q(*((f"{name}__icontains", word) for name in _SEARCHED), _connector=Q.OR))
    return entries


def within_days(entries: QuerySet[AuditEntry], first: date | None, last: date | None) -> QuerySet[AuditEntry]:
    """Return the entries from the day `first` through the day `last`, in the current time zone."""
    if first is not None:
        entries = entries.filter(created_at__gte=make_aware(datetime.combine(first, time.min)))
    if last is not None:
        entries = entries.filter(created_at__lte=make_aware(datetime.combine(last, time.max)))
    return entries


class AuditSearch(QuerySet[AuditEntry]):
    """Audit entries. The replica finds the IDs of a slice, if there is one and it has every committed change."""

    def __getitem__(self, key: Any) -> Any:
        deployment = get_deployment_or_none()
        if not isinstance(key, slice) or deployment is None or deployment.global_report is None:
            return super().__getitem__(key)
        rows = deployment.global_report(QuerySet.__getitem__(self.values_list("pk"), key))
        return self.filter(pk__in=[entry_id for (entry_id,) in rows])
