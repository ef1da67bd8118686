"""Applies and describes an app's access entries for the buckets of this region."""

from __future__ import annotations

from functools import partial

from django.db.models import QuerySet

from anvil_site.apply.buckets import require_own_region
from anvil_site.apply.source import Entry
from anvil_site.apply.transaction import Run
from control.deployment import get_deployment
from control.models import AccessLevel, App, BucketAccess
from control.services.accounts import bucket_access


def local_entries(app: App) -> QuerySet[BucketAccess]:
    return app.access_entries.filter(bucket__region__name=get_deployment().regional.region).select_related("bucket")


def summary(row: BucketAccess) -> str:
    return f"{row.level} access to {row.bucket.name}/{row.folder}"


def recipient(row: BucketAccess) -> str:
    """Name the recipient of an entry that belongs to no app."""
    return f"the provider group {row.provider_group}" if row.provider_group else f"the invitation {row.invitee}"


def apply_entries(run: Run, app: App, entry: Entry) -> None:
    wanted: dict[tuple[str, str], tuple[AccessLevel, Entry]] = {}
    for item in entry.items():
        fields = item.fields(("bucket", "folder", "access"), ("bucket", "access"))
        folder = bucket_access.normalize_folder(fields["folder"].text()) if "folder" in fields else ""
        if (place := (fields["bucket"].text(), folder)) in wanted:
            raise item.mistake(f"{'/'.join(place)!r} is listed twice.")
        wanted[place] = AccessLevel(fields["access"].choice(*AccessLevel.values)), item
    present = {(row.bucket.name, row.folder): row for row in local_entries(app)}

    def remove(row: BucketAccess) -> None:
        run.note("remove", entry, summary(row))
        bucket_access.remove(row, origin=run.origin)

    for place in (each for each in present if each not in wanted):
        remove(present[place])
    for (name, folder), (level, item) in wanted.items():
        row = present.get((name, folder))
        guard = partial(run.guard_access, entry, f"{level} access to {name}/{folder}", app.pk)
        elsewhere = app.access_entries.filter(bucket__name=name, folder=folder, level=level)
        if row.level == level if row is not None else elsewhere.exists():  # Its bucket may have changed its region.
            guard(widens=False)
            continue
        with run.step(item):
            guard(widens=(widens := row is None or level != AccessLevel.READ))
            if row is not None:
                remove(row)
            if (bucket := app.tenant.buckets.filter(name=name).first()) is None:
                raise item.conflict(f"The tenant has no bucket {name!r}. Add it to `buckets`, or correct the name.")
            require_own_region(bucket, item)
            if widens:
                run.require_restrictions(item)
            given = bucket_access.give(
                bucket, bucket_access.RecipientKind.APP, app.name, folder=folder, level=level, origin=run.origin
            )
            run.note("create", entry, summary(given.entry))
    run.declare("access", app)


def describe_entries(app: App) -> list[dict[str, str]]:
    return [
        {"bucket": row.bucket.name, **({"folder": row.folder} if row.folder else {}), "access": row.level}
        for row in local_entries(app)
    ]
