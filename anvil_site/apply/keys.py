"""Applies the access keys of an app."""

from __future__ import annotations

import re
from typing import Final

from anvil_site.apply import revocations
from anvil_site.apply.source import Entry
from anvil_site.apply.transaction import Run
from control.deployment import get_deployment
from control.models import App, Credential, DisabledBy
from control.services.accounts import credentials
from control.services.accounts.revoked_secrets import key_holder
from control.services.origin import NODE_ACTOR_PREFIX

_PLACEHOLDER: Final = re.compile(r"\$[{(].*[})]|\{\{.*\}\}|^\$[A-Z_][A-Z0-9_]*$")


def apply_keys(run: Run, app: App, entry: Entry) -> None:
    seen: set[str] = set()
    for item in entry.items():
        with run.step(item):
            fields = item.fields(("access_key", "secret_key", "enabled"), ("access_key",), has_secrets=True)
            name = fields["access_key"]
            access_key = name.text() if name.is_scalar else name.secret(run.sources)
            if access_key in seen:
                raise item.mistake(f"The access key {access_key!r} is listed twice.")
            seen.add(access_key)
            _apply_key(run, app, access_key, item, fields)
    others = app.credentials.filter(service_account=False, enabled=True).exclude(access_key__in=seen)
    for other in () if run.prunes else others:
        advice = "To disable it, list it with `enabled: false`."
        run.warn(entry, f"The key {other.access_key!r} is not listed, and still works. {advice}")


def _apply_key(run: Run, app: App, access_key: str, entry: Entry, fields: dict[str, Entry]) -> None:
    secret = fields["secret_key"].secret(run.sources) if "secret_key" in fields else None
    key = app.credentials.filter(access_key=access_key, service_account=False).first()
    has_new_secret = is_revoked = False
    if key is None:
        key = _create(run, app, access_key, secret, entry)
    elif secret is not None:
        with run.step(entry):  # A refused secret must not keep the file from disabling the key.
            key_ring = get_deployment().key_ring
            if not credentials.has_secret(key, secret, key_ring=key_ring):
                _check_new_secret(run, app, access_key, secret, entry)
                credentials.reset_secret(key, key_ring=key_ring, origin=run.origin, secret_key=secret)
                run.note("update", entry, f"the secret of {access_key}")
                has_new_secret = True
            elif "enabled" not in fields or fields["enabled"].boolean():
                is_revoked = not _check_present_secret(run, key, secret, entry)
    run.declare("key", key)
    if is_revoked:
        return
    if field := fields.get("enabled"):
        with run.step(field):
            run.switch(field, key, credentials.set_enabled, is_renewed=has_new_secret)
    elif revocations.is_pruned(key):
        if not has_new_secret:
            raise entry.conflict(f"The key {access_key!r} was pruned. Give it a new secret, or add `enabled: true`.")
        run.require_restrictions(entry)
        credentials.set_enabled(key, enabled=True, origin=run.origin)
        run.note("update", entry, f"the pruned key {access_key} is enabled")
    else:
        run.note_if_disabled(entry, key)


def _create(run: Run, app: App, access_key: str, secret: str | None, entry: Entry) -> Credential:
    if _PLACEHOLDER.search(access_key):
        raise entry.conflict(f"The variable in {access_key!r} is not expanded. Write `access_key: {{env: VARIABLE}}`.")
    if taken := Credential.objects.filter(access_key=access_key).first():
        owner = f"the app {taken.app.name!r} of the tenant {taken.app.tenant.name!r}"
        raise entry.conflict(f"The access key {access_key!r} belongs to {owner}. Choose another, or delete it there.")
    if secret is None:
        raise entry.conflict(f"The key {access_key!r} is new, so it needs `secret_key: {{env: VARIABLE}}`.")
    _check_new_secret(run, app, access_key, secret, entry)
    run.require_restrictions(entry)
    run.note("create", entry, access_key)
    return credentials.issue(
        app, key_ring=get_deployment().key_ring, origin=run.origin, access_key=access_key, secret_key=secret
    ).credential


def _check_new_secret(run: Run, app: App, access_key: str, secret: str, entry: Entry) -> None:
    run.warn(entry, run.secrets.check_new(entry, key_holder(access_key, str(app)), secret))
    run.warn(entry, run.secrets.check_disabled(entry, app, access_key, secret))


def _check_present_secret(run: Run, key: Credential, secret: str, entry: Entry) -> bool:
    """Return whether the key may keep its secret. Disable it if an earlier version has reinstated a revoked one."""
    mistakes = len(run.mistakes)
    with run.step(entry):
        run.check_present_secret(entry, key_holder(key.access_key, str(key.app)), secret)
    if len(run.mistakes) == mistakes:
        return True
    if key.enabled and key.secret_set_by.startswith(NODE_ACTOR_PREFIX):
        # A new secret enables it again.
        credentials.set_enabled(key, enabled=False, origin=run.origin, cause=DisabledBy.PRUNING)
        run.note("update", entry, f"the key {key} is disabled, because its secret was revoked")
    return False
