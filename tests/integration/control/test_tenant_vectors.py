"""A tenant's vectors are in the regional database, where deleting the tenant would leave them without an owner."""

from __future__ import annotations

import pytest

from control.models import Tenant
from control.services.accounts import tenants
from control.services.origin import AuditOrigin
from dataplane.errors import InUse
from dataplane.metadata.models import VectorBucketRow


def test_a_tenant_with_vector_buckets_is_not_deleted(tenant: Tenant, origin: AuditOrigin) -> None:
    bucket = VectorBucketRow.objects.create(tenant_id=tenant.pk, name="media")
    with pytest.raises(InUse, match="still has the vector buckets media"):
        tenants.delete(tenant, origin=origin)
    bucket.delete()
    tenants.delete(tenant, origin=origin)
    assert not Tenant.objects.filter(name=tenant.name).exists()
