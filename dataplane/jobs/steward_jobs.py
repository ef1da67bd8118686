"""Lists the tasks and periodic jobs run by the steward, which is a node's background process."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from pathlib import Path

from dataplane.jobs.cleanup.abandoned_uploads import AbandonedUploads
from dataplane.jobs.cleanup.completed_uploads import ForgetUploads
from dataplane.jobs.cleanup.delete_bucket import DeleteBucket
from dataplane.jobs.cleanup.delete_object import GRACE_SECONDS, DeleteObject, IsHeld
from dataplane.jobs.cleanup.expire_spool import ExpireSpool
from dataplane.jobs.redundancy.repair_blob import RepairBlob
from dataplane.jobs.store_metrics import MeasureStores
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.journal.horizon import HOLDER
from dataplane.metadata.journal.journal import Journal
from dataplane.metadata.journal.open_transactions import OpenWriters
from dataplane.metadata.journal.usage_rows import UsageRows
from dataplane.metadata.uploads.upload_cleanup import UploadUpkeep
from dataplane.objects.metadata_port import ReleasedBlobs
from dataplane.search.vectors.upkeep import VectorUpkeep
from dataplane.search.vectors.upkeep_job import VectorJob
from dataplane.tasks.leased import LeaseKeeper
from dataplane.tasks.registry import UNCHANGED_REST_SECONDS, PeriodicJob, Registry, TaskKind
from dataplane.transport.base import ShardTransport
from dataplane.transport.local import LocalTransport

USAGE_EVERY_SECONDS = 5.0
OPEN_WRITERS_EVERY_SECONDS = 15.0


def steward_tasks(
    metadata: ReleasedBlobs,
    transport: ShardTransport,
    uploads: UploadUpkeep,
    repair: RepairBlob,
    *others: TaskKind,
    delete_grace_seconds: float = GRACE_SECONDS,
    is_held: IsHeld | None = None,
) -> Registry:
    """Return the task kinds that this node handles. `others` are those with dependencies outside the engine."""
    return Registry(
        [
            DeleteObject(metadata, transport, grace_seconds=delete_grace_seconds, is_held=is_held).task_kind(),
            DeleteBucket(uploads).task_kind(),
            repair.task_kind(),
            *others,
        ]
    )


def node_periodic(own_stores: LocalTransport, store_paths: Sequence[Path]) -> list[PeriodicJob]:
    """Return the periodic jobs that each node runs for its own stores."""
    return [ExpireSpool(store_paths).periodic_job(), MeasureStores(own_stores.spaces).periodic_job()]


def region_periodic(
    pool: MetadataPool,
    uploads: UploadUpkeep,
    keeper: LeaseKeeper,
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
            "usage", usage.catch_up, USAGE_EVERY_SECONDS, is_due=usage.is_due, rest_seconds=UNCHANGED_REST_SECONDS
        ),
        PeriodicJob("open-writers", OpenWriters(partial(pool.read, HOLDER, {})).look, OPEN_WRITERS_EVERY_SECONDS),
        ForgetUploads(uploads, remembered_seconds=completed_upload_seconds).periodic_job(keeper),
        VectorJob(VectorUpkeep(pool)).periodic_job(keeper),
    ]
    if abandoned_upload_seconds > 0:
        jobs.append(AbandonedUploads(uploads, abandoned_upload_seconds).periodic_job(keeper))
    return jobs
