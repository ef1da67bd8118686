"""Assembles the jobs that maintain redundancy: repair, rebalancing, draining stores and replacing drives."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass

from anvil_durability.databases.in_thread import in_thread
from anvil_durability.node_state.primary_store import find_layout
from anvil_site.configuration.options import Options
from anvil_site.node.drives.drive_meter import DriveMeter
from anvil_site.node.drives.drive_monitor import DriveMonitor
from anvil_site.node.drives.drive_reports import DriveReporter
from anvil_site.node.drives.repair_pause import RepairPause
from anvil_site.node.drives.store_states import StoreHeartbeat
from anvil_site.node.engine import Engine
from anvil_site.node.processes.running_node import RunningNode
from control.services.origin import AuditOrigin
from control.services.topology import erasure_profiles, stores
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import KeyRing
from dataplane.jobs.redundancy.bucket_profiles import BucketProfileTracker
from dataplane.jobs.redundancy.move_shards import EvacuationJob
from dataplane.jobs.redundancy.rebalance import RebalanceJob
from dataplane.jobs.redundancy.recode import BlobRecoder
from dataplane.jobs.redundancy.repair_batch import BatchRepair
from dataplane.jobs.redundancy.repair_blob import RepairHandler
from dataplane.jobs.redundancy.repair_metrics import RepairMetricsJob
from dataplane.jobs.redundancy.repair_queue import RepairQueue
from dataplane.jobs.redundancy.repair_throttle import RepairThrottle
from dataplane.jobs.scans.losses import LossSearch
from dataplane.jobs.scans.passes import PassProgress, PassRunner
from dataplane.jobs.scans.store_scans import StoreScanScheduler
from dataplane.metadata.redundancy.client_load_rows import ClientLoadRows
from dataplane.metadata.redundancy.profile_marks import ProfileMarks
from dataplane.metadata.redundancy.recode_rows import RecodeRows
from dataplane.metadata.redundancy.repair_batch_rows import RepairBatchRows
from dataplane.metadata.redundancy.repair_rows import RepairRows
from dataplane.metadata.redundancy.sweep_rows import RepairScanRows
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.metadata.tasks.lease_rows import LeaseRows
from dataplane.metadata.tasks.shared_batch_rows import SharedBatchRows
from dataplane.placement.sizing import MIN_REPAIR_BYTES_PER_SECOND
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.registry import PeriodicJob, TaskDefinition


@dataclass(frozen=True, slots=True)
class RepairJobs:
    """The repair jobs and controls of one steward."""

    blobs: RepairHandler
    periodic: list[PeriodicJob]
    throttle: RepairThrottle
    switch: RepairPause
    moves: TaskDefinition
    """The kind of task through which this node takes part in rebalancing."""

    def apply_store_states(self, options: Options) -> None:
        """Apply the reloadable options for the repair rate and rebalancing."""
        self.throttle.set(options.repair_bytes_per_second)
        self.switch.set_rebalance(options.rebalance)


@asynccontextmanager
async def open_repairs(
    options: Options,
    node: RunningNode,
    engine: Engine,
    *,
    leases: LeaseRows,
    keeper: LeaseManager,
) -> AsyncIterator[RepairJobs]:
    pool, watch = engine.metadata.pool, engine.stores
    rows, scan_rows = RepairRows(pool), RepairScanRows(pool)
    throttle = _throttle(options, node, engine)
    origin = AuditOrigin(f"node:{node.node_id}")
    reports = RepairQueue(rows, dedup_seconds=0)

    async def on_empty(number: int) -> None:
        await in_thread(lambda: stores.end_removal(number, region=options.region, origin=origin))
        await watch.refresh()

    moves = EvacuationJob(
        scan_rows,
        engine.transport,
        watch.conditions,
        on_empty,
        reports=reports,
        passes=PassRunner(leases, keeper, settle=reports.flush),
    )
    rebalance = _rebalance(options, engine, throttle, PassRunner(leases, keeper))
    scans = _store_scans(engine, reports, PassRunner(leases, keeper, settle=reports.flush))
    blobs = RepairHandler(
        rows,
        engine.transport,
        watch.conditions,
        throttle,
        bytes_per_second=options.repair_bytes_per_second or MIN_REPAIR_BYTES_PER_SECOND,
        on_missing=scans.request,
        batches=BatchRepair(RepairBatchRows(pool, keeper.holder), engine.transport, watch.conditions, throttle),
    )
    switch = RepairPause(options.region, blobs, rebalance, may_rebalance=options.rebalance)
    await switch.look()
    jobs = [
        switch.periodic_job(),
        watch.periodic_job(),
        moves.periodic_job(),
        rebalance.periodic_job(),
        RepairMetricsJob(rows).periodic_job(),
        *_drive_jobs(options, node, engine, scans, leases),
    ]
    try:
        yield RepairJobs(blobs, jobs, throttle, switch, rebalance.task_kind())
    finally:
        await scans.close()
        await reports.close()


def _drive_jobs(
    options: Options, node: RunningNode, engine: Engine, scans: StoreScanScheduler, leases: LeaseRows
) -> list[PeriodicJob]:
    layout = find_layout(options.storage_paths)
    meter = DriveMeter(options.region, node.stores, layout.metrics)
    heartbeat = StoreHeartbeat(
        options.region,
        engine.own_stores,
        grace_seconds=options.repair_grace_seconds,
        meter=meter,
        is_alone=options.cluster_secret is None,
    )
    reports = DriveReporter(node, engine.stores, heartbeat, scans, leases, meter=meter)
    return [heartbeat.periodic_job(), DriveMonitor(node.stores, layout, reports).periodic_job(), reports.periodic_job()]


def _throttle(options: Options, node: RunningNode, engine: Engine) -> RepairThrottle:
    def capacity() -> float:
        """A step reads k drives and writes one."""
        stripe = engine.transport.policy.target
        return len(node.stores) / (stripe.profile.k + 1 if stripe else 2)

    is_busy = ClientLoadRows(engine.metadata.pool).is_busy
    return RepairThrottle(options.repair_bytes_per_second, is_busy=is_busy, capacity=capacity)


def _store_scans(engine: Engine, reports: RepairQueue, passes: PassRunner) -> StoreScanScheduler:
    rows = RepairScanRows(engine.metadata.pool)

    async def scan(store: int, progress: PassProgress) -> None:
        lost = {*scheduler.scanning, *(number for number, each in engine.stores.conditions().items() if each.away)}
        await LossSearch(engine.transport, rows, reports, passes.monotonic).run_on_store(progress, store, lost)

    scheduler = StoreScanScheduler(scan, passes)
    return scheduler


def _rebalance(options: Options, engine: Engine, throttle: RepairThrottle, passes: PassRunner) -> RebalanceJob:
    pool, transport = engine.metadata.pool, engine.transport
    envelope = Envelope(KeyRing(*options.secret_keys))
    return RebalanceJob(
        RepairScanRows(pool),
        RepairRows(pool),
        transport,
        engine.stores.conditions,
        throttle,
        passes=passes,
        recode=BlobRecoder(RecodeRows(pool), transport, envelope, throttle),
        bucket_profiles=BucketProfileTracker(
            lambda: in_thread(lambda: erasure_profiles.bucket_profiles(options.region)),
            ProfileMarks(pool, [name for name, _ in options.storage_class_profiles]),
        ),
        shared=SharedBatchRows(pool, TaskKind.REBALANCE_BLOBS),
        wanted=False,  # Rebalancing stays off until the pause state is known.
    )
