"""Compares a backup or a snapshot with a global database that stays as it is, when only the region is restored."""

from __future__ import annotations

from datetime import datetime

from anvil_durability.backup.rows.saved_tables import SavedTables
from anvil_durability.backup.targets.base import BackupFailed
from control.models import Bucket, BucketPhase, EncryptionKeyVersion, Region, Tenant
from control.services import region_renaming
from control.services.buckets import unclaimed_buckets
from dataplane.metadata.database.tables import BUCKET_STATE


def require_same_ids(tables: SavedTables, region: str, advice: str) -> None:
    """Raise `BackupFailed` if a saved ID now stands for another bucket or tenant, which would get the data.

    IDs that were once issued by a counter can repeat, in another deployment or after a restore.
    """
    for model, rows in ((Bucket, Bucket.objects.filter(region__name=region)), (Tenant, Tenant.objects.all())):
        present = {pk: (name, created) for pk, name, created in rows.values_list("pk", "name", "created_at")}
        for saved in tables.rows(model._meta.db_table):
            name, created = present.get(int(saved["id"] or 0), (None, None))
            if created is not None and created != datetime.fromisoformat(saved["created_at"] or ""):
                kind = model._meta.model_name
                raise BackupFailed(
                    f"The saved {kind} {saved['name']!r} has the ID of another {kind}, {name!r}, which would get its "
                    f"data. {advice}"
                )


def describe_unclaimed_buckets(region: str) -> list[str]:
    """Return a message for each bucket of the restored region that the global database lacks."""
    found = unclaimed_buckets.find(region)
    return [f"The bucket {each.label!r} is not served, because the global database lacks it." for each in found]


def describe_later_buckets(tables: SavedTables, region: str) -> list[str]:
    """Return a message for each bucket of the region that only the global database knows."""
    saved = {row["bucket_id"] for row in tables.rows(BUCKET_STATE)}
    buckets = Bucket.objects.filter(region__name=region, state=BucketPhase.READY).order_by("name")
    return [
        f"The bucket {name!r} is empty, because it was created later. Whatever it held is lost."
        for pk, name in buckets.values_list("pk", "name")
        if str(pk) not in saved
    ]


def describe_outdated_policies(region: str) -> list[str]:
    """Return a message for each restored policy of a vector bucket that is from before the region was renamed."""
    return [
        f"The policy of the vector bucket {name!r} has only a former name of the region, so its statements may not "
        f"apply. Put it again with {region!r}."
        for name in region_renaming.outdated_vector_policies(region)
    ]


def describe_missing_keys(tables: SavedTables, region: str, action: str) -> list[str]:
    """Return a message for each named key of the region's tenants of which the global database lacks a version."""
    if "control_encryptionkeyversion" not in tables:
        return []
    names = [region, *Region.objects.get(name=region).former_names]
    regions = {row["id"] for row in tables.rows("control_region") if row["name"] in names}
    tenants = {row["tenant_id"] for row in tables.rows("control_bucket") if row["region_id"] in regions}
    present = {(str(key), str(number)) for key, number in EncryptionKeyVersion.objects.values_list("key", "number")}
    versions = tables.rows("control_encryptionkeyversion")
    missing = {row["key_id"] for row in versions if (row["key_id"], row["number"]) not in present}
    return [
        f"The global database lacks the encryption key {row['name']!r} ({row['id']}) or a version of it, so objects "
        f"that use it cannot be read. Unless the key was deleted, {action} first, without --region-only."
        for row in tables.rows("control_encryptionkey")
        if row["id"] in missing and row["tenant_id"] in tenants
    ]
