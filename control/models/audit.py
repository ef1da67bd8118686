"""The audit trail. Every control plane write adds a row in the same transaction, and no decision reads it.

Sign-ins and issued tokens are added in the background, by `services/auth_event_writer.py`.
"""

from __future__ import annotations

import json
from os.path import commonprefix
from typing import Any

from django.db import models
from django.db.models.functions import Now

_SUMMARY_VALUE_CHARACTERS = 80
_CONTEXT_CHARACTERS = 30


class AuditEntry(models.Model):
    created_at = models.DateTimeField(db_default=Now(), editable=False)
    actor = models.CharField(max_length=255, editable=False)
    """The author of the change: `user:NAME`, `app:TENANT/NAME`, `command:SYSTEM USER` or `node:ID`."""
    action = models.CharField(max_length=64, editable=False)
    """The kind of change in the form noun.verb, such as `bucket.create`."""
    target = models.CharField(max_length=1200, editable=False)
    """The qualified name of the affected resource, such as `tenant/app`."""
    tenant = models.CharField(max_length=63, blank=True, editable=False)
    """The name of the affected tenant. It is not a foreign key because the trail outlives the tenant."""
    reason = models.CharField(max_length=1000, blank=True, editable=False)
    request_id = models.CharField(max_length=64, blank=True, editable=False)
    client_address = models.CharField(max_length=64, blank=True, default="", db_default="", editable=False)
    """The IP address of the request. It is empty for local commands and background work."""
    before = models.JSONField(null=True, editable=False)
    after = models.JSONField(null=True, editable=False)
    is_converted = models.BooleanField(default=True, db_default=False, editable=False)
    """False if the writer, such as a node of 0.4.0, relies on the trigger `convert_entry` to store the new state."""

    class Meta:
        ordering = ["-id"]
        verbose_name_plural = "audit entries"
        indexes = [
            models.Index(fields=["created_at"], name="audit_created_at_index"),
            models.Index(fields=["action", "-id"], name="audit_action_index"),
            models.Index(fields=["tenant", "-id"], name="audit_tenant_index"),
        ]

    def __str__(self) -> str:
        return f"{self.action} {self.target} by {self.actor}"

    @property
    def summary(self) -> str:
        """The values that differ between `before` and `after`, in one line. Long values are shortened."""
        before, after = self.before or {}, self.after or {}
        parts = []
        for name in sorted(before.keys() | after.keys()):
            values = [state[name] for state in (before, after) if name in state]
            if before.get(name) != after.get(name) and values not in ([""], [[]], [{}]):
                parts.append(f"{name}: {' -> '.join(_excerpts(values))}")
        return "; ".join(parts)


def _excerpts(values: list[Any]) -> list[str]:
    """Shorten long values, such as two versions of a policy, to the place where they first differ."""
    texts, start = [_format_value(value) for value in values], 0
    if len(texts) > 1 and max(map(len, texts)) > _SUMMARY_VALUE_CHARACTERS:
        start = max(0, len(commonprefix(texts)) - _CONTEXT_CHARACTERS)  # noqa: RUF071 - these are not paths
    stop = start + _SUMMARY_VALUE_CHARACTERS
    return [f"{'...' if start else ''}{text[start:stop]}{'...' if len(text) > stop else ''}" for text in texts]


def _format_value(value: Any) -> str:
    return " ".join(value.split()) if value and isinstance(value, str) else json.dumps(value, ensure_ascii=False)
