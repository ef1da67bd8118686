"""Assembles the jobs that maintain redundancy: repair, rebalancing, draining stores and replacing drives."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass

from anvil_site.configuration.options import Options
from anvil_site.databases.in_thread import in_thread
from anvil_site.node.drives.drive_monitor import DriveWatch
from anvil_site.node.drives.drive_reports import DriveReports
from anvil_site.node.drives.repair_pause import HealingSwitch
from anvil_site.node.drives.store_states import StoreSightings
from anvil_site.node.engine import Engine
from anvil_site.node.processes.running_node import RunningNode
from anvil_site.node.state.primary_store import find_layout
from control.services.origin import Origin
from control.services.topology import erasure_profiles, stores
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import KeyRing
from dataplane.jobs.redundancy.bucket_profiles import BucketProfiles
from dataplane.jobs.redundancy.move_shards import MoveShards
from dataplane.jobs.redundancy.rebalance import Rebalance
from dataplane.jobs.redundancy.recode import Recode
from dataplane.jobs.redundancy.repair_blob import RepairBlob
from dataplane.jobs.redundancy.repair_metrics import MeasureRepairs
from dataplane.jobs.redundancy.repair_queue import RepairQueue
from dataplane.jobs.redundancy.throttle import Throttle
from dataplane.jobs.scans.losses import LossSearch
from dataplane.jobs.scans.passes import PassKeeper, Progress
from dataplane.jobs.scans.store_scans import StoreScans
from dataplane.metadata.redundancy.profile_marks import ProfileMarks
from dataplane.metadata.redundancy.recode_rows import RecodeRows
from dataplane.metadata.redundancy.repair_rows import RepairRows
from dataplane.metadata.redundancy.sweep_rows import HealingRows
from dataplane.metadata.tasks.lease_rows import LeaseRows
from dataplane.tasks.leased import LeaseKeeper
from dataplane.tasks.registry import PeriodicJob


@dataclass(frozen=True, slots=True)
class Repairs:
    """The repair jobs and controls of one steward."""

    blobs: RepairBlob
    periodic: list[PeriodicJob]
    throttle: Throttle
    switch: HealingSwitch

    def obey(self, options: Options) -> None:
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
    keeper: LeaseKeeper,
) -> AsyncIterator[Repairs]:
    rows, healing = RepairRows(engine.metadata.pool), HealingRows(engine.metadata.pool)
    throttle = Throttle(options.repair_bytes_per_second)
    watch = engine.stores
    origin = Origin(f"node:{node.node_id}")
    reports = RepairQueue(rows, remember_seconds=0)

    async def on_empty(number: int) -> None:
        await in_thread(lambda: stores.end_removal(number, region=options.region, origin=origin))
        await watch.refresh()

    moves = MoveShards(
        rows,
        healing,
        engine.transport,
        watch.conditions,
        on_empty,
        reports=reports,
        passes=PassKeeper(leases, keeper, settle=reports.flush),
    )
    rebalance = _rebalance(options, engine, throttle, PassKeeper(leases, keeper))
    scans = _store_scans(engine, reports, PassKeeper(leases, keeper, settle=reports.flush))
    sightings = StoreSightings(options.region, engine.own_stores, grace_seconds=options.repair_grace_seconds)
    drive_reports = DriveReports(node, watch, sightings, scans, leases)
    drives = DriveWatch(node.stores, find_layout(options.storage_paths), drive_reports)
    blobs = RepairBlob(
        rows,
        engine.transport,
        watch.conditions,
        throttle,
        bytes_per_second=options.repair_bytes_per_second,
        on_missing=scans.request,
    )
    switch = HealingSwitch(options.region, blobs, rebalance, may_rebalance=options.rebalance)
    await switch.look()
    jobs = [
        switch.periodic_job(),
        watch.periodic_job(),
        sightings.periodic_job(),
        moves.periodic_job(),
        rebalance.periodic_job(),
        MeasureRepairs(rows).periodic_job(),
        drives.periodic_job(),
        drive_reports.periodic_job(),
    ]
    try:
        yield Repairs(blobs, jobs, throttle, switch)
    finally:
        await scans.close()
        await reports.close()


def _store_scans(engine: Engine, reports: RepairQueue, passes: PassKeeper) -> StoreScans:
    rows = HealingRows(engine.metadata.pool)

    async def scan(store: int, progress: Progress) -> None:
        await LossSearch(engine.transport, rows, reports, passes.monotonic, only_store=store).run(progress)

    return StoreScans(scan, passes)


def _rebalance(options: Options, engine: Engine, throttle: Throttle, passes: PassKeeper) -> Rebalance:
    pool, transport = engine.metadata.pool, engine.transport
    envelope = Envelope(KeyRing(*options.secret_keys))
    return Rebalance(
        HealingRows(pool),
        RepairRows(pool),
        transport,
        engine.stores.conditions,
        throttle,
        passes=passes,
        recode=Recode(RecodeRows(pool), transport, envelope, throttle, floor=options.min_profile),
        bucket_profiles=BucketProfiles(
            lambda: in_thread(lambda: erasure_profiles.of_buckets(options.region)),
            ProfileMarks(pool, [name for name, _ in options.storage_class_profiles]),
        ),
        wanted=False,  # Rebalancing stays off until the pause state is known.
    )
