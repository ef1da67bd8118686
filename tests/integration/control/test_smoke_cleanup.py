"""Which tenants `anvil smoke` removes as the remains of killed runs."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from django.utils import timezone

from anvil.s3.request_signing import Credential
from anvil_site.smoke import context
from anvil_site.smoke.context import ORIGIN, STALE_AFTER, remove_all
from control import deployment
from control.deployment import Deployment, RegionalServices
from control.models import Region, Tenant
from control.services.accounts import tenants
from control.services.buckets import buckets
from control.services.origin import AuditOrigin
from dataplane.crypto.keys import KeyRing
from dataplane.errors import InUse
from tests.support.programs.other_stores import OtherStore, minio

__all__ = ["minio"]


@pytest.fixture(autouse=True)
def installed(key_ring: KeyRing, regional: RegionalServices, tenant: Tenant) -> Iterator[None]:
    deployment.install(Deployment(key_ring, regional))
    yield
    deployment.install(None)


def test_a_customer_with_a_similar_name_stays() -> None:
    tenants.create("smoke-0123456789ab", origin=ORIGIN)
    tenants.create("smoke-detectors", origin=AuditOrigin("user:alice"))
    Tenant.objects.update(created_at=timezone.now() - 2 * STALE_AFTER)
    assert remove_all("", "us-east-1", "smoke-of-this-run") == ["smoke-0123456789ab"]


def test_temporary_tenants_do_not_end_the_operators_rights(tenant: Tenant) -> None:
    operator = AuditOrigin("user:alice")
    tenants.create("smoke-finished", origin=ORIGIN)
    left_over = tenants.create("smoke-killed", origin=ORIGIN)
    remove_all("", "us-east-1", "smoke-finished")
    assert tenants.has_always_been_alone(tenant.name)
    tenants.delete(left_over, origin=operator)
    assert tenants.has_always_been_alone(tenant.name)
    customer = tenants.create("smoke-finished", origin=operator)
    assert not tenants.has_always_been_alone(tenant.name)
    tenants.delete(customer, origin=operator)
    assert not tenants.has_always_been_alone(tenant.name)


def test_only_the_tenants_buckets_are_emptied_whatever_the_url_lists(
    minio: OtherStore, region: Region, regional: RegionalServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Behind `--url` may be a proxy that signs with a key of its own, or a store that checks none."""
    store = context.create_client(minio.url, minio.region, Credential(minio.access_key, minio.secret_key))
    monkeypatch.setattr(context, "create_client", lambda *_: store)
    s3, killed = minio.s3(), tenants.create("smoke-killed", origin=ORIGIN)
    buckets.create(
        killed.name, tenant_id=killed.pk, region=region.name, object_lock=False, origin=ORIGIN, regional=regional
    )
    s3.create_bucket(Bucket="not-of-a-smoke-test")
    s3.put_object(Bucket="not-of-a-smoke-test", Key="only-copy")
    try:
        with pytest.raises(InUse):
            remove_all(minio.url, region.name, killed.name)
    finally:
        store.connection.close_all()
        assert s3.head_object(Bucket="not-of-a-smoke-test", Key="only-copy")
