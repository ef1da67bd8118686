"""Writes audit entries in the transaction of the change that they record. Entries must never contain secrets."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from django.db import models, transaction

from control.models import AuditEntry
from control.services.origin import AuditOrigin
from dataplane.telemetry.current_client import current_address


def snapshot(row: models.Model, *fields: str) -> dict[str, Any]:
    """Return the given fields of a row as a dictionary. Fields are listed explicitly to keep secrets out."""
    return {field: getattr(row, field) for field in fields}


def record(
    origin: AuditOrigin,
    action: str,
    target: str,
    *,
    tenant: str = "",
    before: Mapping[str, Any] | None = None,
    after: Mapping[str, Any] | None = None,
) -> AuditEntry:
    if not transaction.get_connection().in_atomic_block:
        raise RuntimeError(f"audit of {action} outside the transaction of its change")
    return AuditEntry.objects.create(
        action=action, target=target, tenant=tenant, before=before, after=after, **origin_fields(origin)
    )


def occasion(**conditions: object) -> str:
    """Return " by ACTOR on DATE" of the latest matching entry, or "", for use in a message."""
    entry = AuditEntry.objects.filter(**conditions).first()
    return f" by {entry.actor} on {entry.created_at:%Y-%m-%d}" if entry else ""


def origin_fields(origin: AuditOrigin) -> dict[str, str]:
    """Return the columns of an entry that say who made the change, and why."""
    return {
        "actor": origin.actor[:255],
        "reason": origin.reason,
        "request_id": origin.request_id[:64],
        "client_address": current_address(),
    }
