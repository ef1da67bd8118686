"""Applies and describes a tenant's webhooks."""

from __future__ import annotations

import re
from typing import Any

from anvil_site.apply import revocations
from anvil_site.apply.source import Entry
from anvil_site.apply.transaction import Run
from control.deployment import get_deployment
from control.models import Tenant, Webhook
from control.services.accounts import webhooks
from control.services.accounts.revoked_secrets import webhook_holder
from control.services.names.applied_access import digest


def apply_webhook(run: Run, tenant: Tenant, name: str, entry: Entry) -> None:
    fields = entry.fields(("url", "secret", "credential", "enabled"), has_secrets=True)
    origin, key_ring = run.origin, get_deployment().key_ring
    webhook = tenant.webhooks.filter(name=name).first()
    url = credential = None
    if (field := fields.get("url")) and not (webhook and _is_left_out(run, field, webhook)):
        url = field.text() if field.is_scalar else field.secret(run.sources)
    if field := fields.get("credential"):
        credential = "" if field.is_null else field.secret(run.sources)
    secret = fields["secret"].secret(run.sources) if "secret" in fields else ""
    # For a webhook with a secret, the record of revoked secrets decides.
    run.guard_access(entry, "the webhook", widens=webhook is None and not secret)
    if webhook is None:
        if url is None:
            raise entry.conflict("The webhook is new, so it needs a `url`.")
        webhook = webhooks.create(
            tenant, name, url, key_ring=key_ring, origin=origin, credential=credential or ""
        ).webhook
        run.note("create", entry, webhook.redacted_url)
        if secret:  # If it was revoked, the webhook stays deleted.
            _apply_secret(run, webhook, fields["secret"], secret, "create")
    elif secret:
        with run.step(fields["secret"]):
            _apply_secret(run, webhook, fields["secret"], secret, "update")
    with run.step(entry):
        _apply_destination(run, webhook, fields, url, credential)
    if field := fields.get("enabled"):
        with run.step(field):
            run.switch(field, webhook, webhooks.update)
    elif revocations.is_pruned(webhook):
        run.require_restrictions(entry)
        webhooks.update(webhook, enabled=True, origin=origin)
        run.note("update", entry, "the pruned webhook is enabled")
    run.declare("webhook", webhook)


def _apply_destination(
    run: Run, webhook: Webhook, fields: dict[str, Entry], url: str | None, credential: str | None
) -> None:
    key_ring = get_deployment().key_ring
    has_new_url = url not in (None, webhooks.readable_url(webhook, key_ring=key_ring))
    if has_new_url or credential not in (None, webhooks.decrypt_credential(webhook, key_ring=key_ring)):
        updated = webhooks.update(webhook, url=url, credential=credential, key_ring=key_ring, origin=run.origin)
        if has_new_url:
            run.note("update", fields["url"], updated.redacted_url, before=webhook.redacted_url)
        else:
            run.note("update", fields["credential"])


def _apply_secret(run: Run, webhook: Webhook, entry: Entry, secret: str, action: str) -> None:
    holder, key_ring = webhook_holder(str(webhook)), get_deployment().key_ring
    if secret == webhooks.decrypt_secret(webhook, key_ring=key_ring):
        run.check_present_secret(entry, holder, secret)
        return
    run.warn(entry, run.secrets.check_new(entry, holder, secret))
    webhooks.reset_secret(webhook, key_ring=key_ring, origin=run.origin, secret=secret)
    run.note(action, entry)


def describe_webhook(webhook: Webhook) -> dict[str, Any]:
    is_public = webhook.sealed_url is None and webhook.url == webhook.redacted_url
    url = webhook.url if is_public else {"env": _url_variable(webhook)}
    return {"url": url} | ({} if webhook.enabled else {"enabled": False})


def _url_variable(webhook: Webhook) -> str:
    """Return the variable that stands for a URL which may contain a secret. No two webhooks get the same one."""
    suffix = "" if re.fullmatch(r"[a-z0-9]+/[a-z0-9]+", str(webhook)) else f"_{digest(str(webhook))[:8]}"
    return re.sub(r"[^A-Z0-9]", "_", f"WEBHOOK_URL_{webhook}{suffix}".upper())


def _is_left_out(run: Run, url: Entry, webhook: Webhook) -> bool:
    """Return whether the URL is still as described. It then stays as it is, like any secret that a file leaves out."""
    variable = _url_variable(webhook)
    return run.sources.variable(variable) is None and url.json_value() == {"env": variable}
