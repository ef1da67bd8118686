"""Polls the control plane for store states, applies them to the engine, and reports which local stores work.

When a store is made read-only or removed, every process in the region stops placing shards on it within seconds.
"""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from typing import Protocol

from django.db import Error, transaction

from anvil_durability.block_devices import disk_of, drive_type_of
from anvil_durability.databases.in_thread import in_thread
from anvil_durability.databases.topology_changes import TopologyWatcher
from anvil_durability.node_state.stores import boot_id
from anvil_site.node.drives.drive_meter import DriveMeter
from control.global_copy.link import LINK
from control.services.topology import stores
from control.services.topology.failure_tolerance import stripe_policy
from dataplane.contracts.storage import ErasureProfile, StoreCondition
from dataplane.placement.policy import StripePolicy
from dataplane.runtime.clock import SYSTEM_CLOCK, Clock
from dataplane.tasks.changes import CommitWatcher
from dataplane.tasks.periodic import run_periodically, wait_for_change
from dataplane.tasks.registry import IDLE_INTERVAL_SECONDS, PeriodicJob
from dataplane.tasks.waiting import pause
from dataplane.transport.base import StoreSpace, known_spaces
from dataplane.transport.local import LocalTransport

logger = logging.getLogger("anvil_site.node.drives.store_states")

POLL_INTERVAL_SECONDS = 5.0
HEARTBEAT_INTERVAL_SECONDS = 60.0


class StoreStateListener(Protocol):
    policy: StripePolicy

    def apply_store_states(self, conditions: Mapping[int, StoreCondition]) -> None: ...


class StoreStateCache:
    """A per-process cache of the region's store states and stripe policy, which it applies to the shard transport."""

    def __init__(
        self,
        region: str,
        transport: StoreStateListener,
        *,
        grace_seconds: float,
        floor: ErasureProfile | None = None,
        class_drives: tuple[tuple[str, str], ...] = (),
        clock: Clock = SYSTEM_CLOCK,
    ) -> None:
        self._region = region
        self._transport = transport
        self._grace_seconds = grace_seconds
        self._floor = floor
        self._class_drives = class_drives
        self._clock = clock
        # A store becomes unavailable through elapsed time alone, without a database change.
        self._rest_seconds = min(IDLE_INTERVAL_SECONDS, grace_seconds / 10)
        self._since, self._link_switches = clock.monotonic(), LINK.switches
        self._conditions: Mapping[int, StoreCondition] = {}
        self._wakeup = asyncio.Event()

    def refresh_soon(self) -> None:
        """Make `run` refresh immediately, because a node that has just joined may have unknown stores."""
        self._wakeup.set()

    def conditions(self) -> Mapping[int, StoreCondition]:
        """Return the last known state of each store in the region, by number.

        No store counts as unavailable until this process has run for a full grace period, because stores could not be
        reported as seen while the node was down. The same holds after a change to or from the region's copy.
        """
        if self._link_switches != LINK.switches:
            self._link_switches, self._since = LINK.switches, self._clock.monotonic()
        if self._clock.monotonic() - self._since >= self._grace_seconds:
            return self._conditions
        return {number: replace(condition, away=False) for number, condition in self._conditions.items()}

    async def refresh(self) -> None:
        """Reload the store states.

        If the database is unavailable, raise django.db.Error and retain the cached states.
        """
        conditions, policy = await in_thread(
            lambda: (
                stores.conditions(self._region, grace_seconds=self._grace_seconds),
                stripe_policy(self._region, self._floor, self._class_drives),
            )
        )
        if self._conditions and not conditions:
            return  # The region has been deleted. Its data stays as it is until the node has stopped.
        self._conditions = conditions
        if policy != self._transport.policy:  # An unchanged policy keeps its cached stripes.
            self._transport.policy = policy
        self._transport.apply_store_states(self.conditions())

    async def look(self) -> bool:
        """Reload the store states, and return whether that has succeeded. A database error is logged.

        Until this succeeds, the supervisor's startup list applies.
        """
        try:
            await self.refresh()
        except Error as error:
            logger.warning("Cannot read the stores' states", extra={"reason": str(error)})
            return False
        return True

    async def run(self, changes: CommitWatcher) -> None:
        """Refresh until cancelled, for processes without periodic jobs. `changes` must track the global database."""
        topology = TopologyWatcher()
        async with asyncio.TaskGroup() as group:
            group.create_task(run_periodically(topology.periodic_job(POLL_INTERVAL_SECONDS), asyncio.Event(), changes))
            await self._follow(topology)

    async def _follow(self, changes: TopologyWatcher) -> None:
        while True:
            self._wakeup.clear()
            seen = changes.count
            is_current = await self.look()
            await pause(self._wakeup, POLL_INTERVAL_SECONDS)
            if is_current and self._rest_seconds > POLL_INTERVAL_SECONDS:
                await wait_for_change(self._wakeup, changes, seen, self._rest_seconds - POLL_INTERVAL_SECONDS)

    def periodic_job(self) -> PeriodicJob:
        return PeriodicJob(
            "watch-stores", self.refresh, POLL_INTERVAL_SECONDS, self._rest_seconds, reads_only_topology=True
        )


class StoreHeartbeat:
    """Periodically reports this node's working stores to the control plane, with one commit."""

    def __init__(
        self,
        region: str,
        transport: LocalTransport,
        *,
        grace_seconds: float,
        meter: DriveMeter | None = None,
        is_alone: bool = False,
    ) -> None:
        """Create the heartbeat. A node that `is_alone` omits every other report while it has nothing new."""
        self._meter = meter
        self._region = region
        self._transport = transport
        self._interval_seconds = max(1.0, min(HEARTBEAT_INTERVAL_SECONDS, grace_seconds / 4))
        self._machine = boot_id()
        self._is_alone = is_alone
        self._reported: object = None
        """The figures of the previous period, if they were reported then."""

    def periodic_job(self) -> PeriodicJob:
        return PeriodicJob(
            "see-stores", partial(self.run, may_omit=self._is_alone), self._interval_seconds, is_aligned=True
        )

    async def run(self, *, may_omit: bool = False) -> None:
        spaces = known_spaces(await self._transport.spaces())
        errors = await asyncio.to_thread(self._meter.error_counts) if self._meter is not None else None
        figures = {number: space.free_bytes >> 20 for number, space in spaces.items()}, errors
        previous, self._reported = self._reported, None
        if not may_omit or figures != previous:
            await in_thread(self._record, spaces, errors)
            self._reported = figures if may_omit else None

    def _record(self, spaces: Mapping[int, StoreSpace], errors: Counter[int] | None) -> None:
        with transaction.atomic():
            stores.record_heartbeat(
                spaces, region=self._region, machine=self._machine, disk_of=disk_of, type_of=drive_type_of
            )
            if self._meter is not None:
                self._meter.record(errors)
