"""Clears the status REPLICA of objects that inherited it, in one pass over all versions.

Up to release 0.4.0, a plain put that overwrote a replica in an unversioned bucket kept its status, so the object was
never replicated. Only that overwrite sets `released_size`, and a replica is always a new row.
"""

# ruff: noqa: S608 - the statements are built from constants

from __future__ import annotations

import asyncio
import time
from typing import Final

from dataplane.jobs.scans.passes import PassProgress, PassRunner
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import OBJECT_VERSION, statement
from dataplane.metadata.tasks.kinds import ReplicationStatus
from dataplane.metadata.tasks.task_enqueue import enqueue
from dataplane.replication.job import key_task
from dataplane.tasks.registry import PeriodicJob

NAME: Final = "inherited-status"
PAGE_ROWS: Final = 5000
REST_FACTOR: Final = 4
"""The ratio between the pause after a page and the time that it took."""
RETRY_SECONDS: Final = 600.0

_IS_INHERITED = f"replication = '{ReplicationStatus.REPLICA}' AND released_size IS NOT NULL"

NEXT_PAGE = statement(
    f"""
    SELECT max(id), array_agg(id) FILTER (WHERE {_IS_INHERITED}) FROM (
        SELECT id, replication, released_size FROM {OBJECT_VERSION} WHERE id > %(after)s::bigint
        ORDER BY id LIMIT {PAGE_ROWS}
    ) page
    """
)
CLEAR_STATUS = statement(
    f"""
    UPDATE {OBJECT_VERSION} SET replication = NULL, replication_state = NULL
    WHERE id = %(row_id)s::bigint AND {_IS_INHERITED} RETURNING bucket_id, key
    """
)


class InheritedStatusRepair:
    def __init__(self, pool: MetadataPool, passes: PassRunner) -> None:
        self._pool = pool
        self._passes = passes
        self._is_done = False

    def periodic_job(self) -> PeriodicJob:
        return PeriodicJob(NAME, self.run, RETRY_SECONDS)

    async def run(self) -> None:
        if not self._is_done:
            state = await self._passes.run(NAME, self._scan, due=lambda state: state.last is None)
            self._is_done = state.last is not None

    async def _scan(self, progress: PassProgress) -> None:
        while True:
            began = time.monotonic()
            [(last, row_ids)] = await self._pool.read(NEXT_PAGE, {"after": int(progress.state.place or 0)})
            if last is None:
                return
            for row_id in row_ids or ():  # Locking several versions at once could deadlock with a client.
                progress.count("cleared", await self._clear(row_id))
            await progress.reached(str(last))
            await asyncio.sleep(REST_FACTOR * (time.monotonic() - began))

    async def _clear(self, row_id: int) -> int:
        async def work(connection: Connection) -> int:
            cleared = await (await connection.execute(CLEAR_STATUS, {"row_id": row_id})).fetchall()
            await enqueue(connection, [key_task(bucket_id, key) for bucket_id, key in cleared])
            return len(cleared)

        return await self._pool.transaction(work, what="the status of an object")
