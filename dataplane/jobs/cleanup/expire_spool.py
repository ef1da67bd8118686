"""Removes temporary shard files left by crashes, once they are too old to belong to an active write."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
from collections.abc import Mapping
from pathlib import Path

from dataplane.runtime.clock import SYSTEM_CLOCK, Clock
from dataplane.shards.store.layout import TEMPORARY_DIRECTORY
from dataplane.shards.store.pinned_directory import pin_store
from dataplane.tasks.registry import PeriodicJob

logger = logging.getLogger("dataplane.jobs.cleanup.expire_spool")

EXPIRE_AFTER_SECONDS = 6 * 3600.0
"""The time after its last write at which a file is removed. Even the slowest client sends segments far more often."""

INTERVAL_SECONDS = 3600.0
TIMEOUT_SECONDS = 300.0
"""The time that a run waits for its stores. A hung store is skipped until its pending scan returns."""


class SpoolCleanupJob:
    """A job that cleans the `tmp` directories of all stores concurrently.

    An unavailable store is retried on the next run, and a hung drive does not delay the others.
    """

    def __init__(
        self,
        store_ids: Mapping[Path, str],
        *,
        expire_after_seconds: float = EXPIRE_AFTER_SECONDS,
        timeout_seconds: float = TIMEOUT_SECONDS,
        clock: Clock = SYSTEM_CLOCK,
    ) -> None:
        self._store_ids = store_ids
        self._expire_after_seconds = expire_after_seconds
        self._timeout_seconds = timeout_seconds
        self._clock = clock
        self._initial_clock_offset = self._clock_offset()
        self._running: dict[Path, asyncio.Task[None]] = {}

    def periodic_job(self) -> PeriodicJob:
        return PeriodicJob("expire-spool", self.run, INTERVAL_SECONDS)

    async def run(self) -> None:
        # Compensate for forward jumps of the wall clock, which make files that are still being written look old.
        jumped_seconds = max(0.0, self._clock_offset() - self._initial_clock_offset)
        deadline = self._clock.now().timestamp() - jumped_seconds - self._expire_after_seconds
        for path, store_id in self._store_ids.items():
            if path not in self._running:
                self._running[path] = asyncio.create_task(_expire(path, store_id, deadline))
        if not self._running:
            return
        done, hanging = await asyncio.wait(self._running.values(), timeout=self._timeout_seconds)
        self._running = {path: task for path, task in self._running.items() if task in hanging}
        for path in self._running:
            logger.warning("Cannot list the temporary files of a store", extra={"store": str(path)})
        for task in done:
            task.result()

    def _clock_offset(self) -> float:
        return self._clock.now().timestamp() - self._clock.monotonic()


async def _expire(store: Path, store_id: str, deadline: float) -> None:
    def remove() -> int:
        with contextlib.suppress(OSError), pin_store(store, store_id) as pinned:  # The probes report a lost store.
            return _remove_older(pinned / TEMPORARY_DIRECTORY, deadline)
        return 0

    removed = await asyncio.to_thread(remove)
    if removed:
        logger.info("Temporary files of an earlier run removed", extra={"store": str(store), "files": removed})


def _remove_older(directory: Path, deadline: float) -> int:
    """Remove files last modified before `deadline` and return their number. Missing files and stores are ignored."""
    removed = 0
    for folder, _, names in os.walk(directory, onerror=_log_error):
        for name in names:
            file = Path(folder, name)
            try:
                if file.lstat().st_mtime < deadline:
                    file.unlink()
                    removed += 1
            except OSError as error:
                _log_error(error)
    return removed


def _log_error(error: OSError) -> None:
    if not isinstance(error, FileNotFoundError):
        logger.warning("Cannot remove a temporary file", extra={"reason": str(error)})
