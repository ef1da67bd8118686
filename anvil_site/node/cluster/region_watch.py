"""Exports when the other regions were last seen, and signals the node if its own or its global database is outdated."""

from __future__ import annotations

import logging
import os
import signal
import time
from collections.abc import Mapping
from datetime import datetime
from functools import partial

from anvil_durability.databases.in_thread import in_thread
from anvil_durability.promotion import generations
from anvil_site.configuration.region_names import former_region_names
from anvil_site.node.processes.running_node import RunningNode
from control.deployment import get_deployment
from control.global_copy.link import LINK
from control.services import region_renaming, region_status
from control.services.topology import regions
from dataplane.errors import Conflict
from dataplane.tasks.registry import LONG_IDLE_INTERVAL_SECONDS, PeriodicJob
from dataplane.telemetry import metrics

logger = logging.getLogger("anvil_site.node.cluster.region_watch")

INTERVAL_SECONDS = 5.0
_PROMOTION_SECONDS = 2.0


class RegionWatch:
    def __init__(self, node: RunningNode) -> None:
        self._node = node
        self._exported: set[str] = set()
        self._is_stopping = self._is_alone = False
        self._rests_until = 0.0
        """The time until which a deployment with one region and no promotion does not look for one."""

    def periodic_jobs(self) -> list[PeriodicJob]:
        jobs = [PeriodicJob("watch-regions", self.run, INTERVAL_SECONDS, LONG_IDLE_INTERVAL_SECONDS)]
        if not self._node.embedded_database:  # The members of self-managed clusters have `HomeWatch` instead.
            jobs.append(PeriodicJob("watch-promotions", self._watch_promotions, _PROMOTION_SECONDS))
        return jobs

    async def _watch_promotions(self) -> None:
        if self._is_alone and time.monotonic() < self._rests_until:
            return
        try:
            await in_thread(self._follow_promotions)
        except Conflict as error:
            self._stop_node(str(error))

    def _follow_promotions(self) -> None:
        if not generations.require_current():  # A region that was given up may still have been promoted.
            self._rests_until = time.monotonic() + LONG_IDLE_INTERVAL_SECONDS
        elif not LINK.is_cut_off and not regions.paused():  # A copy leaves the former databases to its original.
            from anvil_durability.promotion import rejoining  # noqa: PLC0415 - only with several regions

            rejoining.look_for_former_databases(self._node.region)

    async def run(self) -> None:
        seen: dict[str, datetime] = {}
        must_pause = partial(region_renaming.must_pause, self._node.node_id, self._node.region, former_region_names())
        try:
            if await in_thread(must_pause) and not LINK.is_cut_off:
                os.kill(self._node.pid, signal.SIGUSR1)
                return
            await in_thread(get_deployment().regional.check_database)
            found = await in_thread(region_status.last_seen)
            self._is_alone = found.keys() <= {self._node.region}
            seen = {} if LINK.is_cut_off else found
        except Conflict as error:
            self._stop_node(str(error))
        finally:
            # A region that is cut off itself knows nothing of the others, and must not make them look silent.
            self._export({name: seen_at for name, seen_at in seen.items() if name != self._node.region})

    def _stop_node(self, reason: str) -> None:
        if not self._is_stopping:
            self._is_stopping = True  # A second signal would cut the running requests short.
            logger.error("Stopping, because the node no longer belongs to its region", extra={"reason": reason})
            os.kill(self._node.pid, signal.SIGTERM)

    def _export(self, seen: Mapping[str, datetime]) -> None:
        for name in self._exported - seen.keys():
            metrics.REGION_LAST_SEEN.labels(name).set(metrics.ENDED)
        for name, seen_at in seen.items():
            metrics.REGION_LAST_SEEN.labels(name).set(seen_at.timestamp())
        self._exported = set(seen)
