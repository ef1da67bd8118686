"""Applies and describes a tenant's webhooks."""

from __future__ import annotations

from typing import Any

from anvil_site.apply.source import Entry
from anvil_site.apply.transaction import Run
from control.deployment import get_deployment
from control.models import Tenant, Webhook
from control.services.accounts import webhooks


def apply_webhook(run: Run, tenant: Tenant, name: str, entry: Entry) -> None:
    fields = entry.fields(("url", "secret", "credential", "enabled"), has_secrets=True)
    origin, key_ring = run.origin, get_deployment().key_ring
    url = credential = None
    if field := fields.get("url"):
        url = field.text() if field.is_scalar else field.secret(run.directory)
    if field := fields.get("credential"):
        credential = "" if field.is_null else field.secret(run.directory)
    webhook = tenant.webhooks.filter(name=name).first()
    is_new = webhook is None
    if webhook is None:
        if url is None:
            raise entry.mistake("The webhook is new, so it needs a `url`.")
        webhook = webhooks.create(
            tenant, name, url, key_ring=key_ring, origin=origin, credential=credential or ""
        ).webhook
        run.note("create", entry, webhook.redacted_url)
    has_new_url = url not in (None, webhook.url)
    has_new_credential = credential not in (None, webhooks.decrypt_credential(webhook, key_ring=key_ring))
    if has_new_url or has_new_credential:
        webhook = webhooks.update(webhook, url=url, credential=credential, key_ring=key_ring, origin=origin)
        run.note("update", fields["url" if has_new_url else "credential"], webhook.redacted_url if has_new_url else "")
    if (field := fields.get("enabled")) and run.differs(field, webhook.enabled, field.boolean()):
        webhooks.update(webhook, enabled=field.boolean(), origin=origin)
    secret = fields["secret"].secret(run.directory) if "secret" in fields else ""
    if secret and secret != webhooks.decrypt_secret(webhook, key_ring=key_ring):
        webhooks.reset_secret(webhook, key_ring=key_ring, origin=origin, secret=secret)
        run.note("create" if is_new else "update", fields["secret"])


def describe_webhook(webhook: Webhook) -> dict[str, Any]:
    return {"url": webhook.url} | ({} if webhook.enabled else {"enabled": False})
