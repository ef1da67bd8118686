"""Formats model instances for the output of the administrative commands. Secrets are never included."""

from __future__ import annotations

from typing import Any

from control.management.store_rows import StoreHealth
from control.models import (
    AdminUser,
    App,
    AuditEntry,
    Bucket,
    Credential,
    EncryptionKey,
    Grant,
    Remote,
    Store,
    Tenant,
    Webhook,
)
from control.services import audit
from control.services.accounts.limits import QUOTA_FIELDS, RATE_FIELDS
from control.services.destination_health import health_of
from control.services.region_status import RegionStatus

REGION_COLUMNS = ("name", "nodes", "stores", "buckets", "created_at", "state", "last_seen_at", "free_bytes", "versions")
STORE_COLUMNS = (
    "number",
    "region",
    "node",
    "state",
    "read_only",
    "weight",
    "capacity_bytes",
    "last_seen_at",
    "store_id",
    "fault",
    "path",
    "database",
    "latency",
    "busy",
    "errors",
    "drive_type",
)
TENANT_COLUMNS = ("name", "enabled", "apps", "buckets", "bucket_limit", "created_at")
APP_COLUMNS = ("tenant", "name", "enabled", "client_ids", "created_at")
CREDENTIAL_COLUMNS = ("client_id", "tenant", "app", "enabled", "created_at", "rotated_at")
KEY_COLUMNS = ("name", "tenant", "key_id", "enabled", "version", "created_at", "rotated_at", "vault_key")
GRANT_COLUMNS = ("tenant", "app", "action", "resource", "created_at")
BUCKET_COLUMNS = ("name", "tenant", "region", "state", "public", "object_lock", "created_at")
REMOTE_COLUMNS = ("tenant", "name", "url", "region", "access_key", "created_at", "paused", "state")
WEBHOOK_COLUMNS = ("tenant", "name", "url", "enabled", "created_at", "paused", "has_credential", "minio_arn", "state")
USER_COLUMNS = ("username", "email", "role", "tenant", "active", "last_login", "created_at")
AUDIT_COLUMNS = ("id", "created_at", "actor", "action", "target", "reason", "client_address", "summary")


def region_row(region: RegionStatus) -> dict[str, Any]:
    return {
        "name": region.name,
        "state": region.state.value,
        "last_seen_at": region.last_seen_at,
        "nodes": len(region.nodes),
        "stores": region.stores,
        "lost_stores": region.lost_stores,
        "buckets": region.buckets,
        "capacity_bytes": region.room.capacity_bytes,
        "free_bytes": region.room.free_bytes,
        "versions": region.versions,
        "endpoints": region.endpoints,
        "former_names": region.row.former_names,
        "created_at": region.row.created_at,
    }


def store_row(store: Store, health: StoreHealth | None = None) -> dict[str, Any]:
    """Describe a store. When listing stores, pass the same `health` for all rows."""
    return {
        "number": store.number,
        "region": store.region.name,
        "node": store.node.node_id,
        "state": store.state,
        "read_only": store.read_only,
        "weight": round(store.weight, 3),
        "fixed_weight": store.fixed_weight,
        "drive_type": store.drive_type or None,
        "capacity_bytes": store.capacity_bytes,
        "last_seen_at": store.last_seen_at,
        "store_id": store.store_id,
        **(health or StoreHealth()).fields(store),
    }


def tenant_row(tenant: Tenant) -> dict[str, Any]:
    return {
        "name": tenant.name,
        "enabled": tenant.enabled,
        "apps": tenant.apps.count(),
        "buckets": tenant.buckets.count(),
        "bucket_limit": tenant.bucket_limit,
        "email": tenant.email,
        "regions": tenant.regions,
        **audit.snapshot(tenant, *QUOTA_FIELDS, *RATE_FIELDS),
        "created_at": tenant.created_at,
    }


def app_row(app: App) -> dict[str, Any]:
    return {
        "tenant": app.tenant.name,
        "name": app.name,
        "enabled": app.enabled,
        "client_ids": [credential.access_key for credential in app.credentials.all()],
        "created_at": app.created_at,
    }


def credential_row(credential: Credential) -> dict[str, Any]:
    return {
        "client_id": credential.access_key,
        "tenant": credential.app.tenant.name,
        "app": credential.app.name,
        "enabled": credential.enabled,
        "created_at": credential.created_at,
        "rotated_at": credential.rotated_at,
        "service_account": credential.service_account,
        "name": credential.name,
        "expires_at": credential.expires_at,
        "policy": credential.minio_policy,
    }


def key_row(key: EncryptionKey) -> dict[str, Any]:
    versions = list(key.versions.all())
    return {
        "name": key.name,
        "tenant": key.tenant.name,
        "key_id": str(key.pk),
        "enabled": key.enabled,
        "version": versions[-1].number,
        "created_at": key.created_at,
        "rotated_at": versions[-1].created_at,
        "vault_key": key.vault_key or None,
    }


def grant_row(grant: Grant) -> dict[str, Any]:
    return {
        "tenant": grant.app.tenant.name,
        "app": grant.app.name,
        "action": grant.action,
        "resource": grant.resource,
        "created_at": grant.created_at,
    }


def bucket_row(bucket: Bucket) -> dict[str, Any]:
    from control.services.buckets import public_access  # noqa: PLC0415 - other commands do not need the policy parser

    sources = public_access.sources_of(bucket)
    return {
        "name": bucket.name,
        "tenant": bucket.tenant.name,
        "region": bucket.region.name,
        "state": bucket.state,
        "public": bool(sources),
        "public_through": list(sources),
        "public_read": bucket.public_read,
        "object_lock": bucket.object_lock,
        **audit.snapshot(bucket, *QUOTA_FIELDS),
        "profile": bucket.profile or bucket.DEFAULT_PROFILE,
        "created_at": bucket.created_at,
        "compression": bucket.compression,
    }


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


def user_row(user: AdminUser) -> dict[str, Any]:
    return {
        "username": user.username,
        "email": user.email,
        "role": user.role,
        "tenant": user.tenant.name if user.tenant else None,
        "active": user.is_active,
        "second_factor": user.has_second_factor,
        "last_login": user.last_login,
        "created_at": user.date_joined,
        "issuer": user.issuer or None,
        "app": user.app.name if user.app else None,
    }


def audit_row(entry: AuditEntry) -> dict[str, Any]:
    return {
        "id": entry.pk,
        "created_at": entry.created_at,
        "actor": entry.actor,
        "action": entry.action,
        "target": entry.target,
        "tenant": entry.tenant,
        "reason": entry.reason,
        "request_id": entry.request_id,
        "before": entry.before,
        "after": entry.after,
        "client_address": entry.client_address,
        "summary": entry.summary,
    }
