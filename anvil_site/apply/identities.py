"""Applies and describes a tenant's managed policies, and its apps with their keys and permissions."""

from __future__ import annotations

import json
from typing import Any, Final

from anvil_site.apply.s3_settings import policy_text
from anvil_site.apply.source import Entry
from anvil_site.apply.transaction import Run, one_line
from control.deployment import get_deployment
from control.models import App, Credential, IamPolicy, Tenant
from control.services.accounts import apps, credentials, grant_checks, grants
from control.services.iam import identity_policies, managed_policies, users
from dataplane.access.policy.principals import ROOT_APP

_APP_FIELDS: Final = ("enabled", "keys", "grants", "policies", "inline_policies", "boundary")


def apply_policy(run: Run, tenant: Tenant, name: str, entry: Entry) -> None:
    """Create the policy, or give it a new default version. If it has five, the oldest other version makes room."""
    text, policy = policy_text(entry), tenant.iam_policies.filter(name=name).first()
    if policy is None:
        managed_policies.create(tenant.pk, name, text, path="/", description="", tags={}, origin=run.origin)
        run.note("create", entry, one_line(json.loads(text)))
    elif json.loads(managed_policies.text_of(policy)) != json.loads(text):
        if policy.versions.count() >= managed_policies.MAX_VERSIONS:
            oldest = policy.versions.exclude(number=policy.default_version).earliest("number")
            managed_policies.delete_version(policy, oldest.number, origin=run.origin)
            run.note("remove", entry, f"the old version v{oldest.number}")
        managed_policies.add_version(policy, text, as_default=True, origin=run.origin)
        run.note("update", entry, one_line(json.loads(text)))


def apply_app(run: Run, tenant: Tenant, name: str, entry: Entry) -> None:
    fields, origin = entry.fields(_APP_FIELDS), run.origin
    if (app := tenant.apps.filter(name=name).first()) is None:
        if name == ROOT_APP:  # IAM reserves this name.
            app = apps.insert(tenant, name, origin=origin)
        else:
            app = users.create(tenant.pk, name, path="/", tags={}, boundary=None, origin=origin)
        run.note("create", entry)
    if (field := fields.get("enabled")) and run.differs(field, app.enabled, field.boolean()):
        apps.set_enabled(app, enabled=field.boolean(), origin=origin)
    seen: set[str] = set()
    for key in fields["keys"].items() if "keys" in fields else ():
        with run.step(key):
            _apply_key(run, app, key, seen)
    if "keys" in fields:
        for other in app.credentials.filter(service_account=False, enabled=True).exclude(access_key__in=seen):
            advice = "To disable it, list it with `enabled: false`."
            run.warn(fields["keys"], f"The key {other.access_key!r} is not listed, and still works. {advice}")
    steps = {
        "grants": _apply_grants,
        "policies": _apply_attachments,
        "inline_policies": _apply_inline_policies,
        "boundary": _apply_boundary,
    }
    for field, apply in ((fields[name], apply) for name, apply in steps.items() if name in fields):
        with run.step(field):
            apply(run, app, field)


def _apply_key(run: Run, app: App, entry: Entry, seen: set[str]) -> None:
    fields = entry.fields(("access_key", "secret_key", "enabled"), ("access_key",), has_secrets=True)
    access_key, key_ring, origin = fields["access_key"].text(), get_deployment().key_ring, run.origin
    if access_key in seen:
        raise entry.mistake(f"The access key {access_key!r} is listed twice.")
    seen.add(access_key)
    secret = fields["secret_key"].secret(run.directory) if "secret_key" in fields else None
    key = app.credentials.filter(access_key=access_key, service_account=False).first()
    if key is None:
        if taken := Credential.objects.filter(access_key=access_key).first():
            owner = f"the app {taken.app.name!r} of the tenant {taken.app.tenant.name!r}"
            raise entry.mistake(
                f"The access key {access_key!r} belongs to {owner}. Choose another, or delete it there."
            )
        if secret is None:
            raise entry.mistake(f"The key {access_key!r} is new, so it needs `secret_key: {{env: VARIABLE}}`.")
        key = credentials.issue(
            app, key_ring=key_ring, origin=origin, access_key=access_key, secret_key=secret
        ).credential
        run.note("create", entry, access_key)
    elif secret is not None and not credentials.has_secret(key, secret, key_ring=key_ring):
        credentials.reset_secret(key, key_ring=key_ring, origin=origin, secret_key=secret)
        run.note("update", entry, f"the secret of {access_key}")
    if (field := fields.get("enabled")) and run.differs(field, key.enabled, field.boolean()):
        credentials.set_enabled(key, enabled=field.boolean(), origin=origin)


def _apply_grants(run: Run, app: App, entry: Entry) -> None:
    wanted: dict[tuple[str, str], Entry] = {}
    for item in entry.items():
        fields = item.fields(("action", "resource"), ("action", "resource"))
        for action in fields["action"].one_or_more():
            wanted |= {(action.text(), resource.text()): item for resource in fields["resource"].one_or_more()}
    present = set(app.grants.values_list("action", "resource"))
    for action_text, resource_text in sorted(present - wanted.keys()):
        grants.revoke(app, action=action_text, resource=resource_text, origin=run.origin)
        run.note("remove", entry, f"{action_text} on {resource_text}")
    for action_text, resource_text in (each for each in wanted if each not in present):
        with run.step(wanted[action_text, resource_text]):
            grants.grant(app, action=action_text, resource=resource_text, origin=run.origin)
            run.note("create", entry, f"{action_text} on {resource_text}")
            caution = grant_checks.caution(action_text, resource_text)
            if caution and not any(other.startswith(resource_text) and other.endswith("*") for _, other in wanted):
                run.warn(wanted[action_text, resource_text], caution)


def _apply_attachments(run: Run, app: App, entry: Entry) -> None:
    wanted = []
    for item in entry.items():
        with run.step(item):
            wanted.append(managed_policies.get_by_label(app.tenant, item.text()))
    present = list(app.policies.all())
    for policy in (each for each in present if each not in wanted):
        identity_policies.detach(app, policy, origin=run.origin)
        run.note("remove", entry, _label(policy))
    for policy in (each for each in dict.fromkeys(wanted) if each not in present):
        identity_policies.attach(app, policy, origin=run.origin)
        run.note("create", entry, _label(policy))


def _apply_inline_policies(run: Run, app: App, entry: Entry) -> None:
    wanted, present = entry.mapping(), dict(app.inline_policies.values_list("name", "text"))
    for name in sorted(present.keys() - wanted.keys()):
        identity_policies.delete_inline(app, name, origin=run.origin)
        run.note("remove", entry, name)
    for name, policy in wanted.items():
        with run.step(policy):
            if json.loads(text := policy_text(policy)) != json.loads(present.get(name, "null")):
                identity_policies.put_inline(app, name, text, origin=run.origin)
                run.note("update" if name in present else "create", policy, one_line(json.loads(text)))


def _apply_boundary(run: Run, app: App, entry: Entry) -> None:
    wanted = None if entry.is_null else managed_policies.get_by_label(app.tenant, entry.text())
    if run.differs(entry, app.boundary and _label(app.boundary), wanted and _label(wanted)):
        identity_policies.set_boundary(app, wanted, origin=run.origin)


def _label(policy: IamPolicy) -> str:
    return policy.name if policy.tenant_id else f"{managed_policies.AWS}/{policy.name}"


def describe_policies(tenant: Tenant) -> dict[str, Any]:
    return {policy.name: json.loads(managed_policies.text_of(policy)) for policy in tenant.iam_policies.all()}


def describe_app(app: App) -> dict[str, Any]:
    keys = app.credentials.filter(service_account=False)
    fields = {
        "keys": [{"access_key": key.access_key} | ({} if key.enabled else {"enabled": False}) for key in keys],
        "grants": list(app.grants.values("action", "resource")),
        "policies": [_label(policy) for policy in app.policies.all()],
        "inline_policies": {policy.name: json.loads(policy.text) for policy in app.inline_policies.all()},
        "boundary": app.boundary and _label(app.boundary),
    }
    return ({} if app.enabled else {"enabled": False}) | {name: value for name, value in fields.items() if value}
