"""Builds the search graphs of large vector indexes, and removes the data of deleted indexes."""

from __future__ import annotations

import logging
from time import monotonic

from dataplane.search.vectors.upkeep import VectorUpkeep
from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.registry import LONG_IDLE_INTERVAL_SECONDS, PeriodicJob

logger = logging.getLogger("dataplane.search.vectors.upkeep_job")

NAME = "vectors"
EVERY_SECONDS = 10.0
BULK_LOAD_THRESHOLD = 1_000
"""The number of vectors written between two checks that indicates a bulk load, which postpones building a graph.

Adding vectors to an existing graph takes ten times as long as building it from all of them at once.
"""
MAX_WAITS = 60


class VectorJob:
    def __init__(self, upkeep: VectorUpkeep) -> None:
        self._upkeep = upkeep
        self._warned = False
        self._written: int | None = None
        self._waits = 0

    def periodic_job(self, keeper: LeaseManager) -> PeriodicJob:
        return keeper.periodic(
            NAME, self.run, EVERY_SECONDS, is_due=self.is_due, rest_seconds=LONG_IDLE_INTERVAL_SECONDS
        )

    async def is_due(self) -> bool:
        if await self._upkeep.deleted() is not None:
            return True
        before, self._written = self._written, await self._upkeep.written()
        if self._warned or await self._upkeep.next_without_graph() is None:
            return False
        is_loading = before is not None and self._written - before > BULK_LOAD_THRESHOLD
        self._waits = self._waits + 1 if is_loading and self._waits < MAX_WAITS else 0
        return not self._waits

    async def run(self, _lease: HeldLease) -> None:
        while (deleted := await self._upkeep.deleted()) is not None:
            await self._upkeep.remove_graph(deleted)
            while not await self._upkeep.remove(deleted):
                pass
        while not self._warned and (index := await self._upkeep.next_without_graph()) is not None:
            began = monotonic()
            if await self._upkeep.build_graph(index):
                extra = {"index": index.name, "seconds": round(monotonic() - began, 1)}
                logger.info("Indexed the vectors of a large index", extra=extra)
            else:
                self._warned = True
                logger.warning(
                    "Searches of large vector indexes compare every vector: behind a connection pooler they cannot be "
                    "indexed; give the node the database server's own address"
                )
