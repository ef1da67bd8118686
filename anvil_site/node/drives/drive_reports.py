"""Publishes the results of drive probes to the database, the metrics and the repair jobs."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Mapping, Sequence
from pathlib import Path

from anvil_durability.databases.in_thread import in_thread
from anvil_durability.node_state.drive_replacement import DriveReplacementFailed, replace_drive
from anvil_site.node.drives.drive_meter import DriveMeter
from anvil_site.node.drives.store_states import StoreHeartbeat, StoreStateCache
from anvil_site.node.processes.running_node import RunningNode
from control.services.origin import AuditOrigin
from control.services.repair import repair
from control.services.topology import drive_replacement, store_faults, stores
from dataplane.contracts.storage import StoreRecord, StoreState
from dataplane.jobs.scans.pass_names import REBALANCE
from dataplane.jobs.scans.passes import PassRows, request_pass
from dataplane.jobs.scans.store_scans import StoreScanScheduler
from dataplane.shards.store.store_health import FaultReason, StoreFault
from dataplane.tasks.registry import LONG_IDLE_INTERVAL_SECONDS, PeriodicJob
from dataplane.telemetry import metrics

INTERVAL_SECONDS = 2.0

_Labels = tuple[str, str, str, str]


class DriveReporter:
    """Reports slow, lost, replaced and recovered drives.

    The metrics for this node's stores do not depend on the database, which may be on the lost drive.
    """

    def __init__(
        self,
        node: RunningNode,
        watch: StoreStateCache,
        heartbeat: StoreHeartbeat,
        scans: StoreScanScheduler,
        passes: PassRows,
        *,
        meter: DriveMeter,
    ) -> None:
        self._meter = meter
        self._passes = passes
        self._node = node
        self._watch = watch
        self._heartbeat = heartbeat
        self._scans = scans
        self._hostname = socket.gethostname() or node.node_id
        self._faults: Mapping[int, StoreFault] = {}
        self._recorded: set[_Labels] = set()
        self._exported: set[_Labels] = set()

    def periodic_job(self) -> PeriodicJob:
        # It also depends on the cached states of the stores, which may follow a change of the topology only later.
        return PeriodicJob("show-lost-stores", self.read_recorded_faults, INTERVAL_SECONDS, LONG_IDLE_INTERVAL_SECONDS)

    async def read_recorded_faults(self) -> None:
        """Add to the metrics the faults of stores that this node does not probe."""
        probed = {store.number for store in self._node.stores if self._is_own(store)}
        self._recorded = {
            (str(lost.number), lost.node, lost.path, lost.reason)
            for lost in await in_thread(store_faults.list_faults, self._node.region)
            if lost.number not in probed
        }
        self._update_metrics()

    def observe_read(self, store: StoreRecord, seconds: float) -> None:
        self._meter.observe(store, seconds)

    async def probed(self) -> None:
        if self._meter.has_changed:
            await in_thread(self._meter.record)
        for store in self._node.stores:
            fault = self._faults.get(store.number)
            if fault is not None and fault.reason is FaultReason.EMPTY:
                await self._replace_if_requested(store)

    async def faults_changed(self, faults: Mapping[int, StoreFault]) -> None:
        self._faults = faults
        for store in self._node.stores:
            metrics.STORE_UP.labels(str(store.number)).set(store.number not in faults)
        self._update_metrics()
        await in_thread(store_faults.record, self._node.node_id, self._node.stores, faults)

    async def adopted(self, store: StoreRecord) -> None:
        origin = AuditOrigin(f"node:{self._node.node_id}")
        await in_thread(lambda: stores.record_replacement(store.id, origin=origin, path=store.path))

    async def returned(self, possibly_empty: Sequence[int]) -> None:
        for number in possibly_empty:
            self._scans.request_now(number)
        await self._heartbeat.run()
        if possibly_empty:
            # Objects that were written without these stores have less parity, and the next drive may fail any time.
            await request_pass(self._passes, REBALANCE, self._node.node_id)
        await in_thread(repair.retry_now)

    async def _replace_if_requested(self, store: StoreRecord) -> None:
        """Do what `anvil admin stores replace` does, for the console of any node."""
        origin = await in_thread(drive_replacement.requester, store.number)
        if origin is None or not self._is_own(store):
            return
        try:
            await asyncio.to_thread(replace_drive, Path(store.path), store.id)
        except DriveReplacementFailed as error:
            await in_thread(drive_replacement.answer, store.number, store_faults.escape_text(str(error)))
            return
        await in_thread(lambda: stores.record_replacement(store.id, origin=origin, path=store.path))
        await in_thread(drive_replacement.answer, store.number, "")

    def _is_own(self, store: StoreRecord) -> bool:
        """Return whether the store still counts as this node's: it was neither removed nor moved to another node."""
        condition = self._watch.conditions().get(store.number)
        return condition is None or (
            condition.state is not StoreState.REMOVED and condition.record.node_id == self._node.node_id
        )

    def _update_metrics(self) -> None:
        lost = self._recorded | {
            (str(store.number), self._hostname, store_faults.escape_text(store.path), fault.reason.value)
            for store in self._node.stores
            if (fault := self._faults.get(store.number)) is not None and self._is_own(store)
        }
        # A series cannot be removed from the files that the processes share, so it falls to zero.
        for labels in lost ^ self._exported:
            metrics.STORE_LOST.labels(*labels).set(labels in lost)
        self._exported = lost
