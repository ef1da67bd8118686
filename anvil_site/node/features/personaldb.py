"""Sets up the job that updates projections, which are files derived from the region's PersonalDB groups."""

from __future__ import annotations

from contextlib import AsyncExitStack

from anvil_site.node.engine import Engine
from control.relations.adapter import DjangoPermissions
from dataplane.objects.delegation import Delegates
from dataplane.personaldb.postgres.group_rows import GroupRows
from dataplane.personaldb.projection_job import ProjectPersonalDbs
from dataplane.personaldb.projections import Projections
from dataplane.tasks.leased import LeaseKeeper
from dataplane.tasks.registry import PeriodicJob


def projections_job(engine: Engine, delegates: Delegates, keeper: LeaseKeeper, stack: AsyncExitStack) -> PeriodicJob:
    rows = GroupRows(engine.metadata.pool)
    projections = Projections(rows)
    stack.push_async_callback(projections.close)
    permissions = DjangoPermissions()
    stack.callback(permissions.close)
    return ProjectPersonalDbs(rows, projections, delegates, permissions).periodic_job(keeper)
