"""The job that keeps files derived from PersonalDB groups up to date, with the region's buckets."""

from __future__ import annotations

from contextlib import AsyncExitStack

from anvil_site.databases.in_thread import in_thread
from anvil_site.node.engine import Engine
from control.directory import load_bucket
from control.models import Bucket
from control.relations.adapter import DjangoPermissions
from dataplane.contracts import BucketRecord
from dataplane.jobs.leased import LeaseKeeper
from dataplane.jobs.project_personaldbs import ProjectPersonalDbs
from dataplane.metadata.personaldb.group_rows import GroupRows
from dataplane.personaldb.projections import Projections
from dataplane.tasks.registry import PeriodicJob


def projections_job(engine: Engine, keeper: LeaseKeeper, stack: AsyncExitStack) -> PeriodicJob:
    rows = GroupRows(engine.metadata.pool)
    projections = Projections(rows)
    stack.push_async_callback(projections.close)
    permissions = DjangoPermissions()
    stack.callback(permissions.close)
    return ProjectPersonalDbs(rows, projections, engine.objects, _bucket, permissions).periodic_job(keeper)


async def _bucket(bucket_id: int) -> BucketRecord | None:
    return await in_thread(_load, bucket_id)


def _load(bucket_id: int) -> BucketRecord | None:
    name = Bucket.objects.filter(pk=bucket_id).values_list("name", flat=True).first()
    return None if name is None else load_bucket(name)
