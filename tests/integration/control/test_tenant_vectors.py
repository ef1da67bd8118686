"""What tenants leave in the regional database when they are deleted in the global one."""

from __future__ import annotations

import asyncio

from django.db import connections

from anvil_site.node.features.queries.tenant_vectors import tenant_vectors_job
from control.models import Tenant
from control.services.accounts import tenants
from control.services.origin import AuditOrigin
from dataplane.metadata.database.pool import MetadataPool
from dataplane.search.vectors.bucket_rows import VectorBucketRows
from dataplane.search.vectors.upkeep import VectorUpkeep
from dataplane.search.vectors.values import DistanceMetric, VectorIndexDefinition, VectorIndexMode
from tests.support.postgres import Databases

UNKNOWN = 1_000_000
"""The number of a tenant that the global database has never had: a backup of it may have been restored."""


def delete(tenant: Tenant, origin: AuditOrigin) -> None:
    tenants.delete(tenant, origin=origin)
    connections.close_all()  # of this thread


async def test_vectors_go_with_their_tenant(control_databases: Databases, tenant: Tenant, origin: AuditOrigin) -> None:
    pool = MetadataPool(control_databases.regional_url, size=2)
    await pool.open()
    buckets = VectorBucketRows(pool)
    for number in (tenant.pk, UNKNOWN):
        bucket = await buckets.add_bucket(number, "media", {})
        await buckets.add_index(
            bucket, VectorIndexDefinition("texts", 3, DistanceMetric.COSINE, VectorIndexMode.CLASSIC)
        )
    try:
        with tenant_vectors_job(pool) as job:
            await job.run()
            assert await buckets.tenants() == [tenant.pk, UNKNOWN]
            await asyncio.to_thread(delete, tenant, origin)
            await job.run()
        assert await buckets.tenants() == [UNKNOWN]
        assert await VectorUpkeep(pool).deleted() is not None, "the index is left to the removal of vectors"
    finally:
        await pool.close()
