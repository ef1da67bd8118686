"""Tracks the endpoints of other regions, for redirecting and proxying requests.

The endpoints are read from the global database, and a new region is discovered within seconds.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Mapping, Sequence

from django.db import Error

from anvil_durability.databases.in_thread import in_thread
from control.services.topology import regions
from dataplane.tasks.changes import CommitWatcher
from dataplane.tasks.periodic import run_periodically
from dataplane.tasks.registry import LONG_IDLE_INTERVAL_SECONDS, PeriodicJob

logger = logging.getLogger("anvil_site.node.cluster.region_endpoints")

INTERVAL_SECONDS = 5.0


class RegionEndpoints:
    """A per-process cache of region endpoints.

    `urls` maps each region to its URLs, best first, and is updated in place.
    """

    def __init__(self, region: str) -> None:
        self._region = region
        self._urls: dict[str, Sequence[str]] = {}
        self.outdated: set[str] = set()
        """The regions that have a node of the last release. It is updated in place too."""
        self.paused: set[str] = set()
        """The regions that have no URLs because this one is a copy. It is updated in place too."""

    @property
    def urls(self) -> Mapping[str, Sequence[str]]:
        return self._urls

    async def look(self) -> None:
        """Refresh the endpoints, retaining the cached ones if the database is unavailable."""
        try:
            found = await in_thread(lambda: regions.endpoints(exclude=self._region))
            outdated = await in_thread(regions.outdated) if found else set()
            paused = set() if all(found.values()) else await in_thread(regions.paused)
        except Error as error:
            logger.warning("Cannot read the endpoints of other regions", extra={"reason": " ".join(str(error).split())})
            return
        for gone in self._urls.keys() - found.keys():
            del self._urls[gone]
        self._urls.update(found)
        self.outdated.clear()
        self.outdated.update(outdated)
        self.paused.clear()
        self.paused.update(paused)

    async def run(self, changes: CommitWatcher) -> None:
        """Refresh the endpoints periodically until cancelled. `changes` must track the global database."""
        job = PeriodicJob("see-regions", self.look, INTERVAL_SECONDS, LONG_IDLE_INTERVAL_SECONDS)
        await run_periodically(job, asyncio.Event(), changes)
