"""Exports when the other regions were last seen, and stops a node whose own region has been deleted."""

from __future__ import annotations

import logging
import os
import signal

from anvil_durability.databases.in_thread import in_thread
from anvil_site.node.processes.running_node import RunningNode
from control.services import region_status
from control.services.topology import regions
from dataplane.tasks.registry import LONG_IDLE_INTERVAL_SECONDS, PeriodicJob
from dataplane.telemetry import metrics

logger = logging.getLogger("anvil_site.node.cluster.region_watch")

INTERVAL_SECONDS = 5.0


class RegionWatch:
    def __init__(self, node: RunningNode) -> None:
        self._node = node
        self._exported: set[str] = set()
        self._is_stopping = False

    def periodic_job(self) -> PeriodicJob:
        return PeriodicJob("watch-regions", self.run, INTERVAL_SECONDS, LONG_IDLE_INTERVAL_SECONDS)

    async def run(self) -> None:
        node = self._node
        is_deleted, seen = await in_thread(
            lambda: (regions.was_deleted_with_region(node.node_id, node.region), region_status.last_seen())
        )
        seen.pop(node.region, None)
        for name in self._exported - seen.keys():
            metrics.REGION_LAST_SEEN.labels(name).set(metrics.ENDED)
        for name, seen_at in seen.items():
            metrics.REGION_LAST_SEEN.labels(name).set(seen_at.timestamp())
        self._exported = set(seen)
        if is_deleted and not self._is_stopping:
            self._is_stopping = True  # A second signal would cut the running requests short.
            logger.error("Stopping, because the node's region has been deleted", extra={"region": node.region})
            os.kill(node.pid, signal.SIGTERM)
