"""Manages the OpenID Connect providers whose users may assume a tenant's roles."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from django.db import transaction

from control.models import OpenIdProvider
from control.services import audit
from control.services.iam import entities
from control.services.origin import AuditOrigin
from dataplane.errors import AlreadyExists, InvalidArgument, QuotaExceeded

MAX_PROVIDERS = 100
MAX_CLIENT_IDS = 100
MAX_THUMBPRINTS = 5

_URL = re.compile(r"https?://[A-Za-z0-9.-]+(?::\d{1,5})?(?:/[A-Za-z0-9._~%/-]*)?")
_AUDITED = ("url", "client_ids", "thumbprints", "tags")


def create(
    tenant_id: int,
    url: str,
    *,
    client_ids: Sequence[str],
    thumbprints: Sequence[str],
    tags: Mapping[str, str],
    origin: AuditOrigin,
) -> OpenIdProvider:
    if _URL.fullmatch(url) is None or len(url) > 255:
        raise InvalidArgument("url", url[:255], "it is the issuer's https:// address, without query and credentials.")
    with transaction.atomic():
        tenant = entities.lock_tenant(tenant_id)
        if tenant.open_id_providers.filter(url__endswith=url[url.index("://") :]).exists():
            raise AlreadyExists("provider", url)
        entities.check_quota(tenant.open_id_providers.all(), "OpenID Connect providers", MAX_PROVIDERS)
        provider = OpenIdProvider.objects.create(
            tenant=tenant,
            url=url,
            client_ids=_check_client_ids(client_ids),
            thumbprints=_check_thumbprints(thumbprints),
            tags=entities.check_tags(tags),
        )
        _record(origin, "open_id_provider.create", provider, after=audit.snapshot(provider, *_AUDITED))
    return provider


def update(
    provider: OpenIdProvider,
    *,
    origin: AuditOrigin,
    client_ids: Sequence[str] | None = None,
    thumbprints: Sequence[str] | None = None,
    tags: Mapping[str, str] | None = None,
) -> None:
    """Update the given fields of a provider, which the caller must have read while holding its tenant's lock."""
    with transaction.atomic():
        before = audit.snapshot(provider, *_AUDITED)
        if client_ids is not None:
            provider.client_ids = _check_client_ids(client_ids)
        if thumbprints is not None:
            provider.thumbprints = _check_thumbprints(thumbprints)
        if tags is not None:
            provider.tags = entities.check_tags(tags)
        provider.save(update_fields=["client_ids", "thumbprints", "tags"])
        _record(origin, "open_id_provider.update", provider, before=before, after=audit.snapshot(provider, *_AUDITED))


def delete(provider: OpenIdProvider, *, origin: AuditOrigin) -> None:
    with transaction.atomic():
        _record(origin, "open_id_provider.delete", provider, before=audit.snapshot(provider, *_AUDITED))
        provider.delete()


def _check_client_ids(client_ids: Sequence[str]) -> list[str]:
    if len(client_ids) > MAX_CLIENT_IDS:
        raise QuotaExceeded("The number of client ids of a provider", MAX_CLIENT_IDS)
    for client_id in client_ids:
        if not 1 <= len(client_id) <= 255:
            raise InvalidArgument("clientID", client_id[:255], "1 to 255 characters are allowed.")
    return list(dict.fromkeys(client_ids))


def _check_thumbprints(thumbprints: Sequence[str]) -> list[str]:
    if len(thumbprints) > MAX_THUMBPRINTS:
        raise QuotaExceeded("The number of thumbprints of a provider", MAX_THUMBPRINTS)
    for thumbprint in thumbprints:
        if len(thumbprint) != 40:
            raise InvalidArgument("thumbprint", thumbprint[:64], "a SHA-1 has 40 hexadecimal digits.")
    return list(thumbprints)


def _record(origin: AuditOrigin, action: str, provider: OpenIdProvider, **states: dict[str, object]) -> None:
    audit.record(origin, action, provider.url, tenant=provider.tenant.name, **states)
