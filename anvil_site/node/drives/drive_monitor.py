"""Probes the drives of a node every few seconds and reports those that have failed or recovered.

An empty drive that is mounted in place of a store becomes that store. A hung drive does not delay the others.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Protocol

from anvil_durability.node_state.drive_replacement import adopt_empty_drive, record_mounts
from anvil_durability.storage_layout import StorageLayout
from anvil_site.node.drives.drive_rest import DriveRest
from control.services.topology.drive_performance import SLOW_SECONDS
from dataplane.contracts.storage import StoreRecord
from dataplane.shards.store.durable_directory import sync_directory
from dataplane.shards.store.identity import NotAStore, read_identity
from dataplane.shards.store.layout import make_directories
from dataplane.shards.store.store_health import HANGING_SECONDS, FaultReason, StoreFault, StoreProber, probe_store
from dataplane.tasks.registry import PeriodicJob

logger = logging.getLogger("anvil_site.node.drives.drive_monitor")

INTERVAL_SECONDS = 4.0

_WITHOUT_SHARDS = frozenset({FaultReason.MISSING, FaultReason.EMPTY, FaultReason.FOREIGN, FaultReason.DAMAGED})
"""The faults after which the drive at the path may be a new, empty one."""


class DriveEvents(Protocol):
    """The receiver of drive events. A call that raises is retried after the next probe."""

    def observe_read(self, store: StoreRecord, seconds: float) -> None:
        """Handle the duration of a probe's read. This is called in the probe's thread."""

    async def probed(self) -> None:
        """Handle the end of a round of probes."""

    async def faults_changed(self, faults: Mapping[int, StoreFault]) -> None:
        """Handle a change in the current faults, given by store number. This is also called after the first probe."""

    async def adopted(self, store: StoreRecord) -> None:
        """Handle the replacement of the store's drive by an empty one."""

    async def returned(self, possibly_empty: Sequence[int]) -> None:
        """Handle stores that have recovered or passed their first probe.

        `possibly_empty` lists the numbers of those that may have lost their shards.
        """


class DriveMonitor:
    def __init__(
        self,
        stores: Sequence[StoreRecord],
        layout: StorageLayout,
        events: DriveEvents,
        *,
        hanging_seconds: float = HANGING_SECONDS,
        rest: DriveRest | None = None,
    ) -> None:
        self._rest = rest or DriveRest()
        self._stores = {store.number: store for store in stores}
        self._layout = layout
        self._events = events
        self._prober = StoreProber(stores, timeout_seconds=hanging_seconds, probe=self._probe)
        self._faults: Mapping[int, StoreFault] = {}
        self._reported: Mapping[int, StoreFault] | None = None
        self._adopted: set[int] = set()
        self._returned = set(self._stores)
        self._possibly_empty: set[int] = set()

    def periodic_job(self) -> PeriodicJob:
        return PeriodicJob("watch-drives", self.run, INTERVAL_SECONDS)

    async def run(self) -> None:
        faults = await self._prober.faults()
        self._rest.update()
        self._record_faults(faults)
        if faults != self._reported:
            self._reported = None  # A failed call may have been partly applied.
            await self._events.faults_changed(faults)
            self._reported = faults
        for number in sorted(self._adopted):
            await self._events.adopted(self._stores[number])
            self._adopted.discard(number)
            self._returned.add(number)
            self._possibly_empty.add(number)
        if returned := self._returned - faults.keys():
            await self._events.returned(sorted(returned & self._possibly_empty))
            self._returned -= returned
            self._possibly_empty -= returned
        await self._events.probed()
        working = [Path(store.path) for number, store in self._stores.items() if number not in faults]
        await asyncio.to_thread(record_mounts, working, self._layout)

    def _record_faults(self, faults: Mapping[int, StoreFault]) -> None:
        for number, store in self._stores.items():
            fault, log_fields = faults.get(number), {"store": number, "path": store.path}
            if fault is not None:
                self._returned.add(number)
                if fault.reason in _WITHOUT_SHARDS:
                    self._possibly_empty.add(number)
                if fault != self._faults.get(number):
                    logger.error("Store lost", extra={**log_fields, "reason": fault.detail})
            elif number in self._faults:
                logger.info("Store is back", extra=log_fields)
        self._faults = faults

    def _on_read(self, store: StoreRecord, seconds: float) -> None:
        if seconds < SLOW_SECONDS:  # A slow drive does not rest, or nothing would show its recovery.
            self._rest.note_probe_read(store)
        self._events.observe_read(store, seconds)

    def _probe(self, store: StoreRecord) -> StoreFault | None:
        """Probe the store, and make it usable again if that needs no operator. This runs in the store's thread."""
        rests = self._rest.rests(store) and store.number not in self._faults
        fault, path = probe_store(store, on_read=None if rests else partial(self._on_read, store)), Path(store.path)
        if fault is None:
            return None
        try:
            if fault.reason is FaultReason.EMPTY and adopt_empty_drive(path, store.id, self._layout):
                self._adopted.add(store.number)
            # Wait for a second probe, in case the operator is deleting the whole store.
            elif fault.reason is FaultReason.DAMAGED and fault == self._faults.get(store.number):
                if read_identity(path).id == store.id:
                    make_directories(path)
                    sync_directory(path)
            else:
                return fault
        except NotAStore, OSError:
            return fault
        return probe_store(store)
