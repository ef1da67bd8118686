"""Connects the jobs that correct stored values."""

from __future__ import annotations

from functools import partial

from anvil_durability.databases.in_thread import in_thread
from anvil_site.configuration.options import Options
from anvil_site.node.cluster.copy_upkeep import pausing_in_cuts
from control.services.clock.correction import INTERVAL_SECONDS, ClockCorrection
from dataplane.jobs.cleanup.inherited_status import InheritedStatusRepair
from dataplane.jobs.scans.passes import PassRunner
from dataplane.metadata.database.pool import MetadataPool
from dataplane.tasks.registry import PeriodicJob


def correction_jobs(options: Options, node_id: str, pool: MetadataPool, passes: PassRunner) -> list[PeriodicJob]:
    clock = ClockCorrection(options.region, node_id, options.recovery_window_seconds)
    return [
        *pausing_in_cuts([PeriodicJob("clock", partial(in_thread, clock.run), INTERVAL_SECONDS)]),
        InheritedStatusRepair(pool, passes).periodic_job(),
    ]
