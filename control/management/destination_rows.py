"""Formats remotes and webhooks, with their health, for the commands. Secrets are never included."""

from __future__ import annotations

from typing import Any

from control.models import Remote, Webhook
from control.services.destination_health import health_of

REMOTE_COLUMNS = ("tenant", "name", "url", "region", "access_key", "created_at", "paused", "state")
WEBHOOK_COLUMNS = ("tenant", "name", "url", "enabled", "created_at", "paused", "has_credential", "minio_arn", "state")


def remote_row(remote: Remote) -> dict[str, Any]:
    return {
        "tenant": remote.tenant.name,
        "name": remote.name,
        "url": remote.url,
        "region": remote.region,
        "access_key": remote.access_key,
        "created_at": remote.created_at,
        "paused": remote.paused,
        **health_of(remote)._asdict(),
    }


def webhook_row(webhook: Webhook) -> dict[str, Any]:
    return {
        "tenant": webhook.tenant.name,
        "name": webhook.name,
        "url": webhook.redacted_url,
        "enabled": webhook.enabled,
        "created_at": webhook.created_at,
        "paused": webhook.paused,
        "has_credential": webhook.has_credential,
        "minio_arn": webhook.minio_arn,
        **health_of(webhook)._asdict(),
    }
