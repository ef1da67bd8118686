"""Keeps released data for the recovery window, so that an older copy of the database still finds its objects.

Every deletion, and every move to a pack, a tier or another profile, ends in a DeleteObject task, so one rule covers
them all. The node also notes the latest release whose data it has removed. A database that does not know this release
is too old for the stores, and `anvil_durability.snapshots.start_check` refuses it.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from pathlib import Path
from typing import Final
from uuid import UUID

from dataplane.metadata.redundancy.removal_rows import WINDOW_PRIORITY, RemovalRows
from dataplane.shards.store.sweep_mark import REMOVAL_MARK_FILE, advance_mark, read_mark
from dataplane.tasks.registry import PeriodicJob, TaskPostponed

NAME: Final = "recovery-window"
MAX_INTERVAL_SECONDS: Final = 30.0


class RecoveryWindow:
    """Each steward has one instance. It keeps its mark in `store`, the node's primary store."""

    def __init__(self, rows: RemovalRows, store: Path, seconds: float) -> None:
        self._rows = rows
        self._store = store
        self._seconds = seconds
        self._removed = 0.0
        """The latest release whose data this node has removed."""
        self._marked: float | None = None

    def periodic_job(self, grace_seconds: float) -> PeriodicJob:
        return PeriodicJob(NAME, self.run, min(MAX_INTERVAL_SECONDS, max(1.0, grace_seconds)))

    async def admit_removals(self, blob_ids: Sequence[UUID]) -> dict[UUID, TaskPostponed]:
        """Return the postponements of the blobs that are within the window, and note that the others are removed."""
        times, postponed, latest = await self._rows.release_times(blob_ids), {}, 0.0
        for blob_id in blob_ids:
            if blob_id not in times:
                postponed[blob_id] = TaskPostponed("the task has been discarded", 0)
            elif (left_seconds := self._seconds - max(0.0, times[blob_id][1])) > 0:
                reason = "the data is kept for the recovery window"
                postponed[blob_id] = TaskPostponed(reason, left_seconds, priority=WINDOW_PRIORITY)
            else:
                latest = max(latest, times[blob_id][0])
        # The tasks are about to go, and with them the proof of these releases.
        if latest and ((reached := await self._rows.reached()) is None or reached < latest):
            await self._rows.record_reached(latest)
        self._removed = max(self._removed, latest)
        return postponed

    async def run(self) -> None:
        if self._marked is None:
            await self._rows.shorten_waits(self._seconds)
            self._marked = await asyncio.to_thread(read_mark, self._store, REMOVAL_MARK_FILE) or 0.0
        removed = self._removed = max(self._removed, self._marked)
        # The node runs on this database, so it must not refuse it at its next start, even if it is an older copy.
        if (reached := await self._rows.reached()) is None or reached < removed:
            await self._rows.record_reached(removed)
        if removed > self._marked:
            await asyncio.to_thread(advance_mark, self._store, removed, REMOVAL_MARK_FILE)
            self._marked = removed
