"""Returns the space of deleted rows and removed WAL while a drive of the embedded database is nearly full."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import shutil
import threading
import time
from pathlib import Path

import psycopg

from anvil_durability.databases.removed_wal import RemovedSegments
from anvil_durability.databases.table_shrinking import TableShrinker
from anvil_durability.storage_layout import StorageLayout
from anvil_site.node.drives.reserved_space import MIN_BYTES, database_reserve
from dataplane.runtime.daemon_thread import start_in_daemon
from dataplane.tasks.registry import IDLE_INTERVAL_SECONDS, PeriodicJob
from dataplane.transport.base import StoreSpace
from dataplane.transport.local import LocalTransport

logger = logging.getLogger("anvil_site.node.drives.database_shrinking")

NAME = "shrink-database"
INTERVAL_SECONDS = 10.0
WAL_INTERVAL_SECONDS = 2.0
NEARLY_FULL_DIVISOR = 10
"""A drive is nearly full if less than this fraction of it, or `MIN_BYTES`, is free beyond its reserve."""
REST_FACTOR = 2
"""The pause after a run, as a multiple of its duration."""


class DatabaseShrinking:
    """The jobs of a node with an embedded database on `root`. `url` leads to the primary's regional database."""

    def __init__(self, url: str, root: Path, stores: LocalTransport) -> None:
        self._root = root
        self._stores = stores
        self._shrinker = TableShrinker(url, self._may_continue)
        self._segments = RemovedSegments(StorageLayout(root).postgres / "data" / "pg_wal")
        self._is_cancelled = threading.Event()
        self._rests_until = 0.0

    def periodic_jobs(self) -> list[PeriodicJob]:
        return [
            PeriodicJob(NAME, self._shrink, INTERVAL_SECONDS, IDLE_INTERVAL_SECONDS),
            PeriodicJob("free-removed-wal", self._free_removed_wal, WAL_INTERVAL_SECONDS, IDLE_INTERVAL_SECONDS),
        ]

    def _is_nearly_full(self) -> bool:
        """Return whether any of the node's drives is. The others count too, because they hold the mirrors."""
        return any(
            isinstance(space, StoreSpace)
            and space.free_bytes < max(space.total_bytes // NEARLY_FULL_DIVISOR, MIN_BYTES)
            for space in self._stores.known_spaces().values()
        )

    async def _free_removed_wal(self) -> None:
        if not self._is_nearly_full():
            self._segments.close()
            return
        with contextlib.suppress(OSError):  # The store's monitor reports a failed drive.
            await asyncio.wrap_future(start_in_daemon(NAME, self._segments.sweep))

    async def _shrink(self) -> None:
        if (began := time.monotonic()) < self._rests_until or not self._is_nearly_full():
            return
        self._is_cancelled.clear()
        try:
            await asyncio.wrap_future(start_in_daemon(NAME, self._shrinker.run))
        except (psycopg.Error, OSError) as error:
            logger.warning("Cannot return the space of deleted rows", extra={"reason": str(error)})
        finally:
            self._is_cancelled.set()
            self._rests_until = time.monotonic() + REST_FACTOR * (time.monotonic() - began)

    def _may_continue(self) -> bool:
        usage = shutil.disk_usage(self._root)
        return not self._is_cancelled.is_set() and usage.free >= database_reserve(usage.total) // 8
