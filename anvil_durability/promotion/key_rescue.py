"""Takes over the encryption keys and the tenants that objects written under a superseded database need."""

from __future__ import annotations

from collections.abc import Iterator

from anvil_durability.promotion import key_versions, row_edits
from anvil_durability.promotion.comparison import Row, base_ids, former_rows
from anvil_durability.promotion.row_merge import Outcome, outcome_of
from control.models import Bucket, DeletedName, EncryptionKey, EncryptionKeyVersion, Region, Tenant


def rescue(*, has_base: bool) -> Iterator[tuple[str, Outcome]]:
    """Yield a description of each row that was needed. One that has been deleted here comes back disabled."""
    keys = {str(pk) for pk in EncryptionKey.objects.values_list("pk", flat=True)}
    tenants = set(Tenant.objects.values_list("pk", flat=True))
    old_keys, old_tenants = base_ids(EncryptionKey), base_ids(Tenant)
    with_data = _tenants_of_unclaimed_buckets()
    missing = [row for row in former_rows(EncryptionKey) if row["id"] not in keys]
    needed = [row for row in missing if row["id"] not in old_keys or row["tenant_id"] in with_data]
    for tenant_id in sorted({*with_data, *(row["tenant_id"] for row in needed)} - tenants):
        [row] = former_rows(Tenant, id=tenant_id)
        is_new = has_base and tenant_id not in old_tenants
        yield _adopt_tenant(row if is_new else row | {"enabled": False, "disabled_by": ""})
    for row in needed:
        is_new = has_base and row["id"] not in old_keys
        yield _adopt_key(row if is_new else row | {"enabled": False, "released_in": []})
    adopted, former_keys = {row["id"] for row in needed}, {row["id"]: row for row in former_rows(EncryptionKey)}
    for each in key_versions.adopt((former_keys[row["key_id"]], row) for row in former_rows(EncryptionKeyVersion)):
        if each.outcome is not Outcome.APPLIED or each.key_id not in adopted:
            yield each.target, each.outcome


def _tenants_of_unclaimed_buckets() -> set[int]:
    """A bucket that was deleted here was empty, unless it went with its region, whose ID is never used again."""
    present, regions = (set(model.objects.values_list("pk", flat=True)) for model in (Bucket, Region))
    old = base_ids(Bucket)
    missing = (row for row in former_rows(Bucket) if row["id"] not in present)
    return {row["tenant_id"] for row in missing if row["id"] not in old or row["region_id"] not in regions}


def _adopt_tenant(row: Row) -> tuple[str, Outcome]:
    """Insert a tenant without its apps. Rules and ACLs name tenants, so it never gets a name that another has had."""
    is_taken = DeletedName.objects.filter(kind="tenant", name=row["name"]).exists()
    if not is_taken and row_edits.insert(Tenant, row):
        return f"tenant {row['name']}, without its apps", Outcome.APPLIED
    name = f"{row['name'][:45]}-{row['id']}"
    is_adopted = row_edits.insert(Tenant, row | {"name": name, "email": ""})
    return f"tenant {row['name']}, as {name} and without its apps", outcome_of(is_adopted)


def _adopt_key(row: Row) -> tuple[str, Outcome]:
    """Insert a key. Objects name it by its ID, so it can take another name if both sides have created one."""
    if row_edits.insert(EncryptionKey, row):
        return f"encryption key {row['name']} ({row['id']})", Outcome.APPLIED
    name = f"{row['name'][:119]}-{row['id'][:8]}"
    is_adopted = row_edits.insert(EncryptionKey, row | {"name": name})
    return f"encryption key {row['name']} ({row['id']}), as {name}", outcome_of(is_adopted)
