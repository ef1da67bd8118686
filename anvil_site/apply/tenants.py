"""Applies and describes tenants."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any, Final

from django.db.models import QuerySet

from anvil_site.apply import access_entries, buckets, identities, webhooks
from anvil_site.apply.gateway import SettingsGateway
from anvil_site.apply.source import Entry
from anvil_site.apply.transaction import Run, shown
from control.models import AdminUser, App, BucketAccess, BucketPhase, Credential, Relation, Tenant
from control.models.tenant import DEFAULT_BUCKET_LIMIT
from control.services.accounts import tenants
from control.services.accounts.limits import QUOTA_FIELDS, RATE_FIELDS
from control.services.tenancy import confinement

_PARTS: Final = {"policies": identities.apply_policy, "apps": identities.apply_app, "webhooks": webhooks.apply_webhook}
_FIELDS: Final = ("enabled", "email", "bucket_limit", "regions", *QUOTA_FIELDS, *RATE_FIELDS, *_PARTS, "buckets")


def apply_tenants(run: Run, entry: Entry) -> None:
    fields_by_bucket: dict[str, buckets.Fields] = {}
    for name, tenant in entry.mapping().items():
        with run.step(tenant):
            fields_by_bucket |= _apply_tenant(run, name, tenant)
    buckets.apply_s3_settings(run, fields_by_bucket)


def _apply_tenant(run: Run, name: str, entry: Entry) -> dict[str, buckets.Fields]:
    fields = entry.fields(_FIELDS)
    if (tenant := Tenant.objects.filter(name=name).first()) is None:
        if similar := Tenant.objects.filter(name__iexact=name).first():
            run.warn(entry, f"This is a new tenant. The existing one is spelled {similar.name!r}.")
        tenant = tenants.create(name, origin=run.origin)
        run.note("create", entry)
    if enabled := fields.get("enabled"):
        with run.step(enabled):
            run.switch(enabled, tenant, tenants.update)
    else:
        run.note_if_disabled(entry, tenant)
    with run.step(entry):
        _apply_own_fields(run, tenant, fields)
    if regions := fields.get("regions"):
        with run.step(regions):
            _apply_regions(run, tenant, regions)
        if regions.path in run.failed and (skipped := fields.pop("buckets", None)):
            run.warn(skipped, "They are skipped, because the tenant's regions could not be applied.")
    for part, apply in _PARTS.items():
        for child_name, child in fields[part].mapping().items() if part in fields else ():
            with run.step(child, restricts=entry.path if part == "policies" else ""):
                apply(run, tenant, child_name, child)
    failed_webhooks = set(fields["webhooks"].mapping() if "webhooks" in fields else ())
    failed_webhooks.difference_update(tenant.webhooks.values_list("name", flat=True))
    found = {}
    for bucket, child in fields["buckets"].mapping().items() if "buckets" in fields else ():
        with run.step(child):
            found[bucket] = _without_notifications_to(
                failed_webhooks, run, buckets.apply_bucket(run, tenant, bucket, child)
            )
    if "apps" in fields:  # Access entries refer to the buckets.
        apps = fields["apps"].mapping()
        for app in tenant.apps.filter(name__in=list(apps)):
            if apps[app.name].is_mapping and (access := apps[app.name].mapping().get("access")):
                with run.step(access):
                    access_entries.apply_entries(run, app, access)
    return found


def _without_notifications_to(failed_webhooks: set[str], run: Run, fields: buckets.Fields) -> buckets.Fields:
    """Leave out a bucket's notifications if their only error would be a consequence of one that is already reported."""
    if entry := fields.get("notification"):
        for name in sorted(failed_webhooks):
            if re.search(rf":{re.escape(name)}(?![\w.-])", str(entry.json_value())):
                run.warn(entry, f"It is skipped, because the webhook {name!r} was not created.")
                return {setting: each for setting, each in fields.items() if each is not entry}
    return fields


def _apply_own_fields(run: Run, tenant: Tenant, fields: dict[str, Entry]) -> None:
    readers = {"email": lambda entry: entry.text().lower(), "bucket_limit": Entry.integer}
    for name, read in ((name, read) for name, read in readers.items() if name in fields):
        with run.step(fields[name]):
            if run.differs(fields[name], getattr(tenant, name), value := read(fields[name])):
                change: dict[str, Any] = {name: value}
                tenants.update(tenant, origin=run.origin, **change)
    for names, store in ((QUOTA_FIELDS, tenants.set_quota), (RATE_FIELDS, tenants.set_rates)):
        if first := next((fields[name] for name in names if name in fields), None):
            with run.step(first):
                if limits := run.limits(fields, tenant, names):
                    store(tenant, limits, origin=run.origin)


def _apply_regions(run: Run, tenant: Tenant, entry: Entry) -> None:
    names = confinement.resolve(tenant, None if entry.is_null else [each.text() for each in entry.one_or_more()])
    widens = tenant.regions is not None and (names is None or not set(names) <= set(tenant.regions))
    run.guard_access(entry, "these regions", names, widens=widens)
    before, after = ("all" if each is None else f"[{', '.join(each)}]" for each in (tenant.regions, names))
    if run.differs(entry, before, after):
        confinement.set_regions(tenant, names, origin=run.origin)


def describe_tenant(tenant: Tenant, gateway: SettingsGateway, region: str) -> dict[str, Any]:
    local = tenant.buckets.filter(region__name=region, state=BucketPhase.READY)
    own = {
        "enabled": None if tenant.enabled else False,
        "email": tenant.email or None,
        "bucket_limit": None if tenant.bucket_limit == DEFAULT_BUCKET_LIMIT else tenant.bucket_limit,
        "regions": tenant.regions,
        **{name: shown(name, getattr(tenant, name)) for name in (*QUOTA_FIELDS, *RATE_FIELDS)},
    }
    parts = {
        "buckets": {bucket.name: buckets.describe_bucket(gateway, bucket) for bucket in local},
        "policies": identities.describe_policies(tenant),
        "apps": {app.name: identities.describe_app(app) for app in _described_apps(tenant)},
        "webhooks": {
            each.name: webhooks.describe_webhook(each) for each in tenant.webhooks.exclude(name__contains=":")
        },
    }
    return {name: value for name, value in own.items() if value is not None} | {
        name: part for name, part in parts.items() if part
    }


def _described_apps(tenant: Tenant) -> QuerySet[App]:
    """Return the apps that belong to no person. Signing in to the console with a key only borrows the key's app."""
    return tenant.apps.exclude(pk__in=AdminUser.objects.filter(credential=None, app__tenant=tenant).values("app"))


def differing_rights(tenant: Tenant, region: str) -> Iterator[str]:
    """Yield everybody whose rights would differ in a deployment that is set up from the description, and why."""
    for app in _described_apps(tenant):
        remote = app.access_entries.exclude(bucket__region__name=region)
        missing = [
            *(f"its IAM group {group.name}, which may allow or deny access" for group in app.iam_groups.all()),
            *(f"its service account {key}" for key in app.credentials.filter(service_account=True)),
            *(f"its {access_entries.summary(row)} in another region" for row in remote),
            *([f"its path {app.path}, which policies may match"] if app.path != "/" else []),
            *(["its tags, which policies may match"] if app.tags else []),
        ]
        if missing:
            yield f"the app {app}: the file lacks {'; '.join(missing)}"
    for user in AdminUser.objects.filter(tenant=tenant, credential=None):
        yield f"the console user {user.username} of {tenant}: the file has no people"
    for role in tenant.iam_roles.all():
        yield f"whoever assumes the IAM role {tenant}/{role.name}: the file has no roles"
    for row in BucketAccess.objects.filter(bucket__tenant=tenant, app=None).select_related("bucket"):
        yield f"{access_entries.recipient(row)} of {tenant}: the file lacks its {access_entries.summary(row)}"
    if Relation.objects.filter(tenant=tenant).exists():
        yield f"the subjects of the relationships of {tenant}: the file has no relationships"


def omissions(tenant: Tenant, region: str) -> Iterator[str]:
    """Yield what the tenant has and the file cannot describe."""
    rows: dict[str, Any] = {
        "buckets in other regions": tenant.buckets.exclude(region__name=region),
        "apps of console users": tenant.apps.exclude(pk__in=_described_apps(tenant)),
        "service accounts": Credential.objects.filter(app__tenant=tenant, service_account=True),
        "IAM groups": tenant.iam_groups,
        "IAM roles": tenant.iam_roles,
        "encryption keys": tenant.encryption_keys,
        "remotes": tenant.remotes,
        "event targets from variables": tenant.webhooks.filter(name__contains=":"),
    }
    yield from (f"{name} ({count})" for name, found in rows.items() if (count := found.count()))
