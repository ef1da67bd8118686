"""Lists the tasks and periodic jobs run by the steward, which is a node's background process."""

from __future__ import annotations

from functools import partial

from dataplane.jobs.cleanup.abandoned_uploads import AbandonedUploadsJob
from dataplane.jobs.cleanup.completed_uploads import CompletedUploadsJob
from dataplane.jobs.cleanup.delete_bucket import DeleteBucketHandler
from dataplane.jobs.cleanup.delete_object import DeleteObjectHandler
from dataplane.jobs.cleanup.expire_spool import SpoolCleanupJob
from dataplane.jobs.redundancy.repair_blob import RepairHandler
from dataplane.jobs.store_metrics import StoreMetricsJob
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.journal.horizon import OLDEST_WRITER
from dataplane.metadata.journal.journal import Journal
from dataplane.metadata.journal.open_transactions import OpenTransactionMonitor
from dataplane.metadata.journal.usage_rows import UsageRows
from dataplane.metadata.uploads.upload_cleanup import UploadCleanup
from dataplane.search.vectors.upkeep import VectorUpkeep
from dataplane.search.vectors.upkeep_job import VectorJob
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.registry import LONG_IDLE_INTERVAL_SECONDS, PeriodicJob, TaskDefinition, TaskRegistry
from dataplane.transport.local import LocalTransport

USAGE_EVERY_SECONDS = 5.0
OPEN_WRITERS_EVERY_SECONDS = 15.0


def steward_tasks(
    deletions: DeleteObjectHandler, uploads: UploadCleanup, repair: RepairHandler, *others: TaskDefinition
) -> TaskRegistry:
    """Return the task kinds that this node handles. `others` are those with dependencies outside the engine."""
    return TaskRegistry([deletions.task_kind(), DeleteBucketHandler(uploads).task_kind(), repair.task_kind(), *others])


def node_periodic_jobs(own_stores: LocalTransport) -> list[PeriodicJob]:
    """Return the periodic jobs that each node runs for its own stores."""
    return [SpoolCleanupJob(own_stores.store_ids).periodic_job(), StoreMetricsJob(own_stores.spaces).periodic_job()]


def region_periodic_jobs(
    pool: MetadataPool,
    uploads: UploadCleanup,
    keeper: LeaseManager,
    *,
    journal: Journal,
    abandoned_upload_seconds: float,
    completed_upload_seconds: float,
) -> list[PeriodicJob]:
    """Return the region-wide periodic jobs, most of which run on one node at a time under a lease.

    If `abandoned_upload_seconds` is 0, abandoned uploads are never aborted.
    """
    usage = UsageRows(pool)
    jobs = [
        keeper.periodic("journal", journal.maintain, journal.every_seconds),
        keeper.periodic(
            "usage", usage.catch_up, USAGE_EVERY_SECONDS, is_due=usage.is_due, rest_seconds=LONG_IDLE_INTERVAL_SECONDS
        ),
        PeriodicJob(
            "open-writers",
            OpenTransactionMonitor(partial(pool.read, OLDEST_WRITER, {})).look,
            OPEN_WRITERS_EVERY_SECONDS,
        ),
        CompletedUploadsJob(uploads, retention_seconds=completed_upload_seconds).periodic_job(keeper),
        VectorJob(VectorUpkeep(pool)).periodic_job(keeper),
    ]
    if abandoned_upload_seconds > 0:
        jobs.append(AbandonedUploadsJob(uploads, abandoned_upload_seconds).periodic_job(keeper))
    return jobs
