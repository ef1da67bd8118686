"""Sets up the job that updates projections, which are files derived from the region's PersonalDB groups."""

from __future__ import annotations

from contextlib import AsyncExitStack

from anvil_site.node.engine import Engine
from control.relations.adapter import DjangoPermissions
from dataplane.objects.delegation import DelegateFactory
from dataplane.personaldb.postgres.group_rows import GroupRows
from dataplane.personaldb.projection_job import ProjectionJob
from dataplane.personaldb.projections import ProjectionBuilder
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.registry import PeriodicJob


def projections_job(
    engine: Engine, delegates: DelegateFactory, keeper: LeaseManager, stack: AsyncExitStack
) -> PeriodicJob:
    rows = GroupRows(engine.metadata.pool, engine.content_keys)
    projections = ProjectionBuilder(rows)
    stack.push_async_callback(projections.close)
    permissions = DjangoPermissions()
    stack.callback(permissions.close)
    return ProjectionJob(rows, projections, delegates, permissions).periodic_job(keeper)
