"""Formats model instances for the output of the administrative commands. Secrets are never included."""

from __future__ import annotations

from typing import Any

from control.models import (
    AdminUser,
    App,
    AuditEntry,
    Bucket,
    Credential,
    EncryptionKey,
    Grant,
    Tenant,
)
from control.services import audit
from control.services.accounts.limits import QUOTA_FIELDS, RATE_FIELDS

TENANT_COLUMNS = ("name", "enabled", "apps", "buckets", "bucket_limit", "created_at")
APP_COLUMNS = ("tenant", "name", "enabled", "client_ids", "created_at")
CREDENTIAL_COLUMNS = ("client_id", "tenant", "app", "enabled", "created_at", "rotated_at")
KEY_COLUMNS = ("name", "tenant", "key_id", "enabled", "version", "created_at", "rotated_at", "vault_key")
GRANT_COLUMNS = ("tenant", "app", "action", "resource", "created_at")
BUCKET_COLUMNS = ("name", "tenant", "region", "state", "public", "object_lock", "created_at")
USER_COLUMNS = ("username", "email", "role", "tenant", "active", "last_login", "created_at")
AUDIT_COLUMNS = ("id", "created_at", "actor", "action", "target", "reason", "client_address", "summary")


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
