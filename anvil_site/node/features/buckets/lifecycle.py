"""Sets up the lifecycle job, which applies rules from the global database to objects in the regional database."""

from __future__ import annotations

from datetime import datetime

from anvil_durability.databases.in_thread import in_thread
from anvil_site.configuration.options import Options
from control.directory.lookups import bucket_records_with, documents_of_region
from dataplane.contracts.buckets import BucketRecord, DocumentKind
from dataplane.jobs.cleanup.lifecycle.bucket_task import LifecycleHandler
from dataplane.jobs.cleanup.lifecycle.scan import LifecycleDependencies
from dataplane.jobs.cleanup.lifecycle.schedule import LifecycleJob
from dataplane.jobs.scans.passes import PassRunner
from dataplane.lifecycle.rules import Calendar
from dataplane.metadata.buckets.lifecycle_queue import LifecycleQueue
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.listings.inventory import Inventory
from dataplane.metadata.tasks.lease_rows import LeaseRows
from dataplane.metadata.uploads.upload_cleanup import UploadCleanup
from dataplane.metadata.versions.expiry import ExpiryRows
from dataplane.replication.rules import ReplicationConfig, read_replication
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.registry import TaskDefinition


class RegionLifecycleRules:
    """Reads the rules of the region's buckets. Implements `LifecycleRuleSource`."""

    def __init__(self, region: str) -> None:
        self._region = region

    async def page(self, from_id: int, changed_since: datetime | None, limit: int) -> list[tuple[int, str, str]]:
        return await in_thread(documents_of_region, self._region, DocumentKind.LIFECYCLE, from_id, changed_since, limit)

    async def of_bucket(self, bucket_id: int) -> tuple[BucketRecord, str] | None:
        found = await in_thread(bucket_records_with, DocumentKind.LIFECYCLE, [bucket_id])
        return found[0] if found and found[0][0].region == self._region else None

    async def replication(self, bucket_id: int) -> ReplicationConfig | None:
        found = await in_thread(bucket_records_with, DocumentKind.REPLICATION, [bucket_id])
        return read_replication(found[0][1]) if found else None


def lifecycle_job(options: Options, pool: MetadataPool, leases: LeaseRows, keeper: LeaseManager) -> LifecycleJob:
    return LifecycleJob(_dependencies(options, pool), PassRunner(leases, keeper))


def lifecycle_task(options: Options, pool: MetadataPool) -> TaskDefinition:
    return LifecycleHandler(_dependencies(options, pool)).task_kind()


def _dependencies(options: Options, pool: MetadataPool) -> LifecycleDependencies:
    return LifecycleDependencies(
        RegionLifecycleRules(options.region),
        ExpiryRows(pool),
        Inventory(pool),
        UploadCleanup(pool),
        LifecycleQueue(pool),
        Calendar(options.lifecycle_day_seconds),
    )
