"""Sets up the lifecycle job, which applies rules from the global database to objects in the regional database."""

from __future__ import annotations

import asyncio
from datetime import datetime

from django.db import close_old_connections

from anvil_durability.databases.in_thread import in_thread
from anvil_site.configuration.options import Options
from control.directory.lookups import bucket_records_with, first_with_document
from dataplane.contracts.buckets import BucketRecord, DocumentKind
from dataplane.jobs.cleanup.lifecycle import LifecycleDependencies, LifecycleJob
from dataplane.jobs.scans.passes import PassRunner
from dataplane.lifecycle.rules import Calendar
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.listings.inventory import Inventory
from dataplane.metadata.tasks.lease_rows import LeaseRows
from dataplane.metadata.uploads.upload_cleanup import UploadCleanup
from dataplane.metadata.versions.expiry import ExpiryRows
from dataplane.replication.rules import ReplicationConfig, read_replication
from dataplane.tasks.leased import LeaseManager


class RegionLifecycleRules:
    """Reads the rules of the region's buckets. Implements `dataplane.jobs.cleanup.lifecycle.LifecycleRuleSource`."""

    def __init__(self, region: str) -> None:
        self._region = region

    async def first_from(
        self, bucket_id: int, changed_since: datetime | None = None
    ) -> tuple[BucketRecord, str] | None:
        return await asyncio.to_thread(self._first_from, bucket_id, changed_since)

    async def replication(self, bucket_id: int) -> ReplicationConfig | None:
        found = await in_thread(bucket_records_with, DocumentKind.REPLICATION, [bucket_id])
        return read_replication(found[0][1]) if found else None

    def _first_from(self, bucket_id: int, changed_since: datetime | None) -> tuple[BucketRecord, str] | None:
        close_old_connections()
        try:
            return first_with_document(
                self._region, DocumentKind.LIFECYCLE, from_id=bucket_id, changed_since=changed_since
            )
        finally:
            close_old_connections()


def lifecycle_job(options: Options, pool: MetadataPool, leases: LeaseRows, keeper: LeaseManager) -> LifecycleJob:
    dependencies = LifecycleDependencies(
        RegionLifecycleRules(options.region),
        ExpiryRows(pool),
        Inventory(pool),
        UploadCleanup(pool),
        Calendar(options.lifecycle_day_seconds),
    )
    return LifecycleJob(dependencies, PassRunner(leases, keeper))
