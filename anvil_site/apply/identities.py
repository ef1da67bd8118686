"""Applies and describes a tenant's managed policies, and its apps with their keys and permissions."""

from __future__ import annotations

import json
from functools import partial
from typing import Any, Final

from anvil_site.apply import access_entries, cautions
from anvil_site.apply.keys import apply_keys
from anvil_site.apply.s3_settings import policy_text
from anvil_site.apply.source import Entry
from anvil_site.apply.transaction import Run, may_allow_more
from control.models import App, Tenant
from control.services.accounts import apps, grant_checks, grants
from control.services.iam import identity_policies, managed_policies, minio_policies, users
from control.services.iam.minio_policies import name_of
from control.services.names.applied_access import one_line
from dataplane.access.policy.principals import ROOT_APP
from dataplane.errors import InvalidArgument

_APP_FIELDS: Final = ("enabled", "keys", "grants", "access", "policies", "inline_policies", "boundary")


def apply_policy(run: Run, tenant: Tenant, name: str, entry: Entry) -> None:
    """Create the policy, or give it a new default version. If it has five, the oldest other version makes room."""
    text, policy = policy_text(entry), tenant.iam_policies.filter(name=name).first()
    present = text if policy is None else managed_policies.text_of(policy)
    if policy is None:
        managed_policies.create(tenant.pk, name, text, path="/", description="", tags={}, origin=run.origin)
        run.note("create", entry, one_line(json.loads(text)))
    elif (before := json.loads(present)) != json.loads(text):
        if policy.versions.count() >= managed_policies.MAX_VERSIONS:
            oldest = policy.versions.exclude(number=policy.default_version).earliest("number")
            managed_policies.delete_version(policy, oldest.number, origin=run.origin)
            run.note("remove", entry, f"the old version v{oldest.number}")
        managed_policies.add_version(policy, text, as_default=True, origin=run.origin)
        run.note("update", entry, one_line(json.loads(text)), before=one_line(before))
    run.guard_access(entry, "this policy", json.loads(text), widens=may_allow_more(present, text))
    cautions.check_policy(run, entry, text)


def apply_app(run: Run, tenant: Tenant, name: str, entry: Entry) -> None:
    fields, origin = entry.fields(_APP_FIELDS), run.origin
    if (app := tenant.apps.filter(name=name).first()) is None:
        if name == ROOT_APP:  # IAM reserves this name.
            app = apps.insert(tenant, name, origin=origin)
        else:
            app = users.create(tenant.pk, name, path="/", tags={}, boundary=None, origin=origin)
        run.note("create", entry)
    if field := fields.get("enabled"):
        with run.step(field):
            run.switch(field, app, apps.set_enabled)
    else:
        run.note_if_disabled(entry, app)
    steps = {
        "keys": apply_keys,
        "grants": _apply_grants,
        "policies": _apply_attachments,
        "inline_policies": _apply_inline_policies,
        "boundary": _apply_boundary,
    }
    for setting in (each for each in steps if each in fields):
        mistakes = len(run.mistakes)
        with run.step(fields[setting]):
            steps[setting](run, app, fields[setting])
            run.declare(setting, app)
        if len(run.mistakes) > mistakes and setting not in ("keys", "grants"):
            run.unrestricted.add(entry.path)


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
    for (action_text, resource_text), item in wanted.items():
        guard = partial(run.guard_access, entry, f"{action_text} on {resource_text}", app.pk)
        if (action_text, resource_text) in present:
            guard(widens=False)
            continue
        with run.step(item):
            guard(widens=True)
            run.require_restrictions(item)
            try:
                grants.grant(app, action=action_text, resource=resource_text, origin=run.origin)
            except InvalidArgument as error:
                advice = " For several values, write a list such as `[a, b]`."
                raise item.conflict(f"{error}{advice if ',' in action_text + resource_text else ''}") from None
            cautions.check_grant_resource(run, item, resource_text)
            run.note("create", entry, f"{action_text} on {resource_text}")
            caution = grant_checks.caution(action_text, resource_text)
            if caution and not any(other.startswith(resource_text) and other.endswith("*") for _, other in wanted):
                run.warn(item, caution)


def _apply_attachments(run: Run, app: App, entry: Entry) -> None:
    wanted = []
    for item in entry.items():
        with run.step(item):
            wanted.append(minio_policies.get_by_label(app.tenant, item.text(), origin=run.origin))
    present = list(app.policies.all())
    if set(present) != set(wanted):  # Detaching a Deny adds access too.
        run.require_restrictions(entry)
    guard_list = partial(run.guard_access, entry, "this list", (app.pk, sorted(map(name_of, wanted))))
    guard_list(widens=False)
    for policy in (each for each in present if each not in wanted):
        with run.step(entry):
            guard_list(widens=may_allow_more(minio_policies.text_of(app.tenant, name_of(policy)), ""))
            identity_policies.detach(app, policy, origin=run.origin)
            run.note("remove", entry, name_of(policy))
    for policy in dict.fromkeys(wanted):
        name, is_missing = name_of(policy), policy not in present
        with run.step(entry):
            widens = is_missing and may_allow_more("", minio_policies.text_of(app.tenant, name))
            run.guard_access(entry, f"the policy {name}", app.pk, widens=widens)
            if is_missing:
                identity_policies.attach(app, policy, origin=run.origin)
                run.note("create", entry, name)


def _apply_inline_policies(run: Run, app: App, entry: Entry) -> None:
    wanted, present = entry.mapping(), dict(app.inline_policies.values_list("name", "text"))
    guard_list = partial(run.guard_access, entry, "this list", (app.pk, sorted(wanted)))
    guard_list(widens=False)
    for name in sorted(present.keys() - wanted.keys()):
        run.require_restrictions(entry)
        with run.step(entry):
            guard_list(widens=may_allow_more(present[name], ""))
            identity_policies.delete_inline(app, name, origin=run.origin)
            run.note("remove", entry, name, before=one_line(json.loads(present[name])))
    for name, policy in wanted.items():
        with run.step(policy):
            if json.loads(text := policy_text(policy)) != json.loads(present.get(name, "null")):
                identity_policies.put_inline(app, name, text, origin=run.origin)
                run.require_restrictions(policy)
                before = one_line(json.loads(present[name])) if name in present else ""
                run.note("update" if name in present else "create", policy, one_line(json.loads(text)), before=before)
            widens = may_allow_more(present.get(name, ""), text)
            run.guard_access(policy, "this policy", (app.pk, json.loads(text)), widens=widens)
            cautions.check_policy(run, policy, text)


def _apply_boundary(run: Run, app: App, entry: Entry) -> None:
    wanted = None if entry.is_null else minio_policies.get_by_label(app.tenant, entry.text(), origin=run.origin)
    widens = app.boundary not in (None, wanted)
    run.guard_access(entry, "this boundary", (app.pk, wanted and name_of(wanted)), widens=widens)
    if run.differs(entry, app.boundary and name_of(app.boundary), wanted and name_of(wanted)):
        if app.boundary is not None:
            run.require_restrictions(entry)
        identity_policies.set_boundary(app, wanted, origin=run.origin)


def describe_policies(tenant: Tenant) -> dict[str, Any]:
    return {policy.name: json.loads(managed_policies.text_of(policy)) for policy in tenant.iam_policies.all()}


def describe_app(app: App) -> dict[str, Any]:
    keys = app.credentials.filter(service_account=False)
    fields = {
        "keys": [{"access_key": key.access_key} | ({} if key.enabled else {"enabled": False}) for key in keys],
        "grants": list(app.grants.values("action", "resource")),
        "access": access_entries.describe_entries(app),
        "policies": [name_of(policy) for policy in app.policies.all()],
        "inline_policies": {policy.name: json.loads(policy.text) for policy in app.inline_policies.all()},
        "boundary": app.boundary and name_of(app.boundary),
    }
    return ({} if app.enabled else {"enabled": False}) | {name: value for name, value in fields.items() if value}
