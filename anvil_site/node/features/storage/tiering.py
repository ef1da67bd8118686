"""Sets up the tasks and jobs that move data according to its storage class."""

from __future__ import annotations

from anvil_site.configuration.options import Options
from anvil_site.node.engine import Engine
from dataplane.jobs.redundancy.recode import BlobRecoder
from dataplane.jobs.redundancy.repair_throttle import RepairThrottle
from dataplane.jobs.scans.passes import PassRunner
from dataplane.jobs.tiering.place_blob import PlaceBlobHandler
from dataplane.jobs.tiering.transfers import TierTransfers
from dataplane.jobs.tiering.upkeep import TierUpkeep
from dataplane.metadata.redundancy.recode_rows import RecodeRows
from dataplane.metadata.tiers.copy_rows import TierCopyRows
from dataplane.placement.balance import RebalancePlanner
from dataplane.tasks.registry import PeriodicJob, TaskDefinition


def tiering_tasks(options: Options, engine: Engine, throttle: RepairThrottle) -> list[TaskDefinition]:
    pool, transport = engine.metadata.pool, engine.transport
    recoder = BlobRecoder(RecodeRows(pool), transport, engine.shard_reader.envelope, throttle)
    transfers = TierTransfers(
        engine.tiers,
        TierCopyRows(pool),
        RecodeRows(pool),
        engine.shard_writer,
        verifier_of=recoder.segment_verifier,
        grace_seconds=options.delete_grace_seconds,
    )
    placing = PlaceBlobHandler(
        pool,
        transfers,
        recoder,
        lambda: RebalancePlanner(transport.policy, engine.stores.conditions()),
        dict(options.storage_class_profiles),
    )
    return [placing.task_kind(), placing.report_task(), transfers.deletion_task()]


def tiering_jobs(options: Options, engine: Engine, passes: PassRunner) -> list[PeriodicJob]:
    return TierUpkeep(
        engine.metadata.pool,
        engine.tiers,
        passes,
        drive_classes=dict(options.storage_class_drives),
        scrub_seconds=options.scrub_interval_seconds,
    ).periodic_jobs()
