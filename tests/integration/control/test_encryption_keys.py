"""Named keys of tenants: how they are made, changed and found, and that none leaves its tenant."""

from __future__ import annotations

import pytest

from control.models import AuditEntry, Bucket, EncryptionKeyVersion, Region, Tenant
from control.services.accounts import encryption_keys, key_deletion, tenants
from control.services.buckets import regional_states
from control.services.lookup import get_encryption_key
from control.services.origin import AuditOrigin
from control.services.topology import regions
from dataplane.crypto.keys import DecryptionError, KeyRing
from dataplane.errors import AlreadyExists, Conflict, InUse, InvalidArgument, NoSuchResource
from dataplane.metadata.buckets import closed_keys
from dataplane.metadata.models import BucketStateRow, ObjectVersionRow


def test_a_rotated_key_keeps_its_versions(tenant: Tenant, key_ring: KeyRing, origin: AuditOrigin) -> None:
    key = encryption_keys.create(tenant, "payroll", key_ring=key_ring, origin=origin)
    first = encryption_keys.find(tenant.pk, "payroll", key_ring=key_ring)
    encryption_keys.rotate(key, key_ring=key_ring, origin=origin)
    second = encryption_keys.find(tenant.pk, str(key.pk), key_ring=key_ring)
    assert first is not None
    assert second is not None
    assert (first.current, second.current) == ("1", "2")
    assert second.versions["1"] == first.versions["1"] != second.versions["2"]
    for secret in second.versions.values():
        assert secret not in b"".join(bytes(row.sealed_key) for row in EncryptionKeyVersion.objects.all())
        assert secret.hex() not in str([(entry.before, entry.after) for entry in AuditEntry.objects.all()])
        assert repr(secret) not in repr(second)


def test_keys_are_their_tenants(tenant: Tenant, key_ring: KeyRing, origin: AuditOrigin) -> None:
    other = tenants.create("other", origin=origin)
    key = encryption_keys.create(tenant, "aws/s3", key_ring=key_ring, origin=origin)
    for reference in ("aws/s3", str(key.pk)):
        assert encryption_keys.find(other.pk, reference, key_ring=key_ring) is None
    with pytest.raises(AlreadyExists, match="acme/aws/s3"):
        encryption_keys.create(tenant, "aws/s3", key_ring=key_ring, origin=origin)
    encryption_keys.create(other, "aws/s3", key_ring=key_ring, origin=origin)
    with pytest.raises(InvalidArgument, match="several tenants"):
        get_encryption_key("aws/s3")
    assert get_encryption_key("aws/s3", tenant_name="acme") == get_encryption_key(str(key.pk)) == key


def test_only_a_disabled_key_is_deleted(tenant: Tenant, key_ring: KeyRing, origin: AuditOrigin) -> None:
    key = encryption_keys.create(tenant, "payroll", key_ring=key_ring, origin=origin)
    with pytest.raises(Conflict, match="disable it first"):
        key_deletion.delete(key, region="us-east-1", origin=origin)
    encryption_keys.set_enabled(key, enabled=False, origin=origin)
    found = encryption_keys.find(tenant.pk, "payroll", key_ring=key_ring)
    assert found is not None
    assert not found.enabled
    key_deletion.delete(key, region="us-east-1", origin=origin)
    assert encryption_keys.find(tenant.pk, "payroll", key_ring=key_ring) is None
    with pytest.raises(NoSuchResource):
        encryption_keys.rotate(key, key_ring=key_ring, origin=origin)


def test_every_region_with_buckets_of_the_tenant_must_release_a_key(
    tenant: Tenant, region: Region, key_ring: KeyRing, origin: AuditOrigin
) -> None:
    key = encryption_keys.create(tenant, "payroll", key_ring=key_ring, origin=origin)
    for each in (region, regions.create("far", origin=origin)):
        Bucket.objects.create(name=f"in-{each.name}", tenant=tenant, region=each)
    encryption_keys.set_enabled(key, enabled=False, origin=origin)
    with pytest.raises(Conflict, match="may also have buckets in far"):
        key_deletion.delete(key, region=region.name, origin=origin)
    with pytest.raises(InUse, match="2 buckets"):
        tenants.delete(tenant, origin=origin)

    # Once it is enabled, the key takes objects again, and the earlier release no longer counts.
    for enabled in (False, True):
        encryption_keys.set_enabled(key, enabled=enabled, origin=origin)
        found = encryption_keys.find(tenant.pk, "payroll", key_ring=key_ring)
        assert found is not None
        key_deletion.reopen_if_enabled(found)
        assert (closed_keys.closed_since(found.id) is None) == enabled
    encryption_keys.set_enabled(key, enabled=False, origin=origin)
    with pytest.raises(Conflict, match=f"may also have buckets in {region.name}"):
        key_deletion.delete(key, region="far", origin=origin)
    key_deletion.delete(key, region=region.name, origin=origin)
    assert not tenant.encryption_keys.exists()


def test_another_regions_unclaimed_bucket_keeps_its_key(
    tenant: Tenant, region: Region, key_ring: KeyRing, origin: AuditOrigin
) -> None:
    key = encryption_keys.create(tenant, "payroll", key_ring=key_ring, origin=origin)
    encryption_keys.set_enabled(key, enabled=False, origin=origin)
    state = BucketStateRow.objects.create(bucket_id=7, name="lost", tenant_id=tenant.pk)
    regional_states.reconcile(regions.create("far", origin=origin).name)
    state.delete()  # This region's database does not have it.
    with pytest.raises(Conflict, match="may also have buckets in far"):
        key_deletion.delete(key, region=region.name, origin=origin)
    with pytest.raises(InUse, match="unclaimed buckets in far"):
        tenants.delete(tenant, origin=origin)
    regional_states.reconcile("far")
    key_deletion.delete(key, region=region.name, origin=origin)
    assert not tenant.encryption_keys.exists()


@pytest.mark.parametrize("is_owner_recorded", [True, False])
def test_an_unclaimed_bucket_keeps_its_key(
    tenant: Tenant, key_ring: KeyRing, origin: AuditOrigin, is_owner_recorded: bool
) -> None:
    key = encryption_keys.create(tenant, "payroll", key_ring=key_ring, origin=origin)
    label = {"name": "later", "tenant_id": tenant.pk} if is_owner_recorded else {}
    BucketStateRow.objects.create(bucket_id=7, versioning=0, object_lock=False, **label)
    seal = {"holder": f"{tenant.pk}/{key.pk}"}
    ObjectVersionRow.objects.create(bucket_id=7, key="k", version_id="", is_current=True, change=1, seal=seal)
    encryption_keys.set_enabled(key, enabled=False, origin=origin)
    with pytest.raises(Conflict, match="a version of 'k' in the unclaimed bucket"):
        key_deletion.delete(key, region="us-east-1", origin=origin)
    if is_owner_recorded:
        with pytest.raises(InUse, match="unclaimed buckets later"):
            tenants.delete(tenant, origin=origin)


def test_a_key_that_an_older_global_database_brings_back_takes_objects(
    tenant: Tenant, region: Region, key_ring: KeyRing, origin: AuditOrigin
) -> None:
    back, disabled = (encryption_keys.create(tenant, name, key_ring=key_ring, origin=origin) for name in ("a", "b"))
    encryption_keys.set_enabled(disabled, enabled=False, origin=origin)
    for key in (back, disabled):
        closed_keys.close(str(key.pk))
    regional_states.reconcile(region.name)
    assert [closed_keys.closed_since(str(key.pk)) is None for key in (back, disabled)] == [True, False]


def test_a_sealed_key_moved_to_another_row_does_not_open(
    tenant: Tenant, key_ring: KeyRing, origin: AuditOrigin
) -> None:
    one, two = (encryption_keys.create(tenant, name, key_ring=key_ring, origin=origin) for name in ("one", "two"))
    taken = one.versions.get()
    two.versions.update(sealed_key=taken.sealed_key, server_key_id=taken.server_key_id)
    with pytest.raises(DecryptionError):
        encryption_keys.find(tenant.pk, "two", key_ring=key_ring)


@pytest.mark.parametrize("name", ["", "1st", "a b", "a" * 129, "a1b2c3d4-0000-4000-8000-000000000000"])
def test_names_that_are_none(tenant: Tenant, key_ring: KeyRing, origin: AuditOrigin, name: str) -> None:
    with pytest.raises(InvalidArgument, match="key name"):
        encryption_keys.create(tenant, name, key_ring=key_ring, origin=origin)
