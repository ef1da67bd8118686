"""Deletes the vectors of deleted tenants: tenants are in the global database, vectors in that of the region."""

from __future__ import annotations

import logging
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from control.directory.orm_threads import OrmThreadPool
from control.services.accounts.tenants import find_deleted
from dataplane.metadata.database.pool import MetadataPool
from dataplane.search.vectors.bucket_rows import VectorBucketRows
from dataplane.tasks.registry import IDLE_INTERVAL_SECONDS, PeriodicJob

logger = logging.getLogger("anvil_site.node.features.queries.tenant_vectors")

INTERVAL_SECONDS: Final = 30.0


@contextmanager
def tenant_vectors_job(pool: MetadataPool) -> Iterator[PeriodicJob]:
    threads = OrmThreadPool("tenant-vectors", 1, repeatable=True)
    buckets = VectorBucketRows(pool)

    async def run() -> None:
        tenants = await buckets.tenants()
        for tenant_id in await threads.submit(find_deleted, tenants) if tenants else ():
            await buckets.delete_for_tenant(tenant_id)
            logger.info("Deleted the vectors of a deleted tenant", extra={"tenant": tenant_id})

    try:
        yield PeriodicJob("tenant-vectors", run, INTERVAL_SECONDS, IDLE_INTERVAL_SECONDS)
    finally:
        threads.close()
