"""Applies a whole file, and describes the present state as one.

A run makes all its changes in one transaction for each database. It is rolled back for a plan or after any mistake, so
a file is checked by the same code that applies it, against the state that its earlier lines produce.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, Final

from anvil.s3.text_files import read_text_file
from anvil_site.apply import buckets, identities, webhooks
from anvil_site.apply.gateway import SettingsGateway
from anvil_site.apply.source import Entry, Mistake, parse
from anvil_site.apply.transaction import Run, both_databases, roll_back, shown
from anvil_site.configuration.options import Options
from control.models import BucketPhase, Credential, Tenant
from control.models.tenant import DEFAULT_BUCKET_LIMIT
from control.services.accounts import tenants
from control.services.accounts.limits import QUOTA_FIELDS, RATE_FIELDS
from control.services.origin import AuditOrigin
from control.services.provisioning import lock_provisioning
from dataplane.errors import DomainError

FORMAT: Final = 1
_PARTS: Final = {"policies": identities.apply_policy, "apps": identities.apply_app, "webhooks": webhooks.apply_webhook}
_FIELDS: Final = ("enabled", "email", "bucket_limit", *QUOTA_FIELDS, *RATE_FIELDS, *_PARTS, "buckets")
_MAX_REPORTED: Final = 50


class InvalidFile(DomainError):
    def __init__(self, name: str, mistakes: Sequence[Mistake]) -> None:
        lines = [f"{name}:{each.line}: {each}" for each in sorted(mistakes, key=lambda each: each.line)]
        count = f"{len(lines)} {'mistake' if len(lines) == 1 else 'mistakes'}"
        super().__init__("\n".join([f"{name} has {count}, so nothing was changed.", *lines[:_MAX_REPORTED]]))


def apply_file(path: Path, options: Options, origin: AuditOrigin, *, dry_run: bool = False) -> Run:
    """Apply the file, or standard input for `-`, and return the run. Raises `InvalidFile` or `UnreadableText`."""
    name, run = (
        "standard input" if str(path) == "-" else str(path),
        Run(origin, SettingsGateway(options, origin.actor), path.parent),
    )
    try:
        fields = parse(read_text_file(path)).fields(("version", "tenants"), ("tenants",))
        if (version := fields.get("version")) and version.integer() != FORMAT:
            raise version.mistake(f"This version of Anvil reads the format {FORMAT}.")
        entries = fields["tenants"].mapping()
    except Mistake as mistake:
        raise InvalidFile(name, [mistake]) from None
    with both_databases():
        lock_provisioning()
        fields_by_bucket: dict[str, buckets.Fields] = {}
        for tenant_name, entry in entries.items():
            with run.step(entry):
                fields_by_bucket |= _apply_tenant(run, tenant_name, entry)
        buckets.apply_s3_settings(run, fields_by_bucket)
        if run.mistakes:
            raise InvalidFile(name, run.mistakes)
        _warn_of_nulls(run, entries)
        if dry_run:
            roll_back()
    return run


def _warn_of_nulls(run: Run, entries: dict[str, Entry]) -> None:
    """`null` removes a setting, so its author may expect it to remove a tenant, bucket, app or webhook too."""
    created = {change.path for change in run.changes if change.action == "create"}
    for tenant in entries.values():
        parts = (entry for name, entry in tenant.mapping().items() if name in (*_PARTS, "buckets"))
        for entry in (tenant, *(child for part in parts for child in part.mapping().values())):
            if entry.is_null and not entry.is_blank and entry.path not in created:
                run.warn(entry, "`null` deletes nothing here. To end access, set `enabled: false` on an app or tenant.")


def _apply_tenant(run: Run, name: str, entry: Entry) -> dict[str, buckets.Fields]:
    fields = entry.fields(_FIELDS)
    if (tenant := Tenant.objects.filter(name=name).first()) is None:
        if similar := Tenant.objects.filter(name__iexact=name).first():
            run.warn(entry, f"This is a new tenant. The existing one is spelled {similar.name!r}.")
        tenant = tenants.create(name, origin=run.origin)
        run.note("create", entry)
    with run.step(entry):
        _apply_own_fields(run, tenant, fields)
    for part, apply in _PARTS.items():
        for child_name, child in fields[part].mapping().items() if part in fields else ():
            with run.step(child):
                apply(run, tenant, child_name, child)
    found = {}
    for bucket, child in fields["buckets"].mapping().items() if "buckets" in fields else ():
        with run.step(child):
            found[bucket] = buckets.apply_bucket(run, tenant, bucket, child)
    return found


def _apply_own_fields(run: Run, tenant: Tenant, fields: dict[str, Entry]) -> None:
    readers = {"enabled": Entry.boolean, "email": lambda entry: entry.text().lower(), "bucket_limit": Entry.integer}
    for name, read in ((name, read) for name, read in readers.items() if name in fields):
        with run.step(fields[name]):
            if run.differs(fields[name], getattr(tenant, name), value := read(fields[name])):
                change: dict[str, Any] = {name: value}
                tenants.update(tenant, origin=run.origin, **change)
    for names, store in ((QUOTA_FIELDS, tenants.set_quota), (RATE_FIELDS, tenants.set_rates)):
        if limits := run.limits(fields, tenant, names):
            with run.step(fields[next(iter(limits))]):
                store(tenant, limits, origin=run.origin)


def describe_tenant(tenant: Tenant, gateway: SettingsGateway, region: str) -> dict[str, Any]:
    local = tenant.buckets.filter(region__name=region, state=BucketPhase.READY)
    own = {
        "enabled": None if tenant.enabled else False,
        "email": tenant.email or None,
        "bucket_limit": None if tenant.bucket_limit == DEFAULT_BUCKET_LIMIT else tenant.bucket_limit,
        **{name: shown(name, getattr(tenant, name)) for name in (*QUOTA_FIELDS, *RATE_FIELDS)},
    }
    parts = {
        "buckets": {bucket.name: buckets.describe_bucket(gateway, bucket) for bucket in local},
        "policies": identities.describe_policies(tenant),
        "apps": {app.name: identities.describe_app(app) for app in tenant.apps.filter(console_users=None)},
        "webhooks": {
            each.name: webhooks.describe_webhook(each) for each in tenant.webhooks.exclude(name__contains=":")
        },
    }
    return {name: value for name, value in own.items() if value is not None} | {
        name: part for name, part in parts.items() if part
    }


def omissions(tenant: Tenant, region: str) -> Iterator[str]:
    """Yield what the tenant has and the file cannot describe."""
    rows: dict[str, Any] = {
        "buckets in other regions": tenant.buckets.exclude(region__name=region),
        "apps of console users": tenant.apps.exclude(console_users=None),
        "service accounts": Credential.objects.filter(app__tenant=tenant, service_account=True),
        "IAM groups": tenant.iam_groups,
        "IAM roles": tenant.iam_roles,
        "encryption keys": tenant.encryption_keys,
        "remotes": tenant.remotes,
        "event targets from variables": tenant.webhooks.filter(name__contains=":"),
    }
    yield from (f"{name} ({count})" for name, found in rows.items() if (count := found.count()))
