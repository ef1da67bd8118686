"""Dumps a consistent state of both databases, and cuts the table files into fixed-size pieces for a snapshot.

A thread reads the databases and blocks while the event loop stores the previous piece, so memory use is bounded.
"""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Awaitable, Callable
from typing import Final

from anvil_durability.backup.deployment import regional_database_id
from anvil_durability.backup.manifest import Manifest
from anvil_durability.backup.progress import BackupProgress
from anvil_durability.backup.rows.snapshot import consistent_snapshot
from anvil_durability.backup.rows.table_files import write_tables
from anvil_durability.backup.targets.base import BackupFailed
from anvil_durability.databases.configured_urls import urls_by_alias
from anvil_durability.databases.db_router import GLOBAL_ALIAS
from anvil_durability.options import DurabilityOptions
from anvil_durability.snapshots.contents import snapshot_tables
from anvil_durability.snapshots.descriptor import ListedStore
from anvil_durability.snapshots.layout import SnapshotLayout
from dataplane.contracts.storage import StoreState

Dump = tuple[Manifest, tuple[ListedStore, ...]]

_STORES: Final = """
    SELECT s.store_id, n.node_id, n.hostname
    FROM control_store s JOIN control_node n ON n.id = s.node_id JOIN control_region r ON r.id = s.region_id
    WHERE r.name = %s AND s.state <> %s ORDER BY s.number
    """


async def dump(
    options: DurabilityOptions, version: str, layout: SnapshotLayout, store_piece: Callable[[bytes], Awaitable[None]]
) -> Dump:
    """Pass each piece to `store_piece`, in order, and return the manifest and the stores of the region."""
    cutter = _PieceCutter(asyncio.get_running_loop(), layout.piece_bytes)
    reading = asyncio.ensure_future(asyncio.to_thread(_read_databases, options, version, layout.name, cutter))
    reading.add_done_callback(lambda _: cutter.pieces.put_nowait(None))
    try:
        while (piece := await cutter.pieces.get()) is not None:
            await store_piece(piece)
            cutter.room.release()
        return await reading
    finally:
        cutter.cancel()
        # The thread ends at its next write, and its error is then only a consequence of ours.
        reading.add_done_callback(lambda done: done.cancelled() or done.exception())


def _read_databases(options: DurabilityOptions, version: str, name: str, cutter: _PieceCutter) -> Dump:
    regional_database_id(options)  # It must exist by now, so that a recovered cluster still owns its backups.
    tables = snapshot_tables()
    with consistent_snapshot(urls_by_alias(options), tables) as instant:
        rows = instant.connections[GLOBAL_ALIAS].execute(_STORES, [options.region, StoreState.REMOVED.value])
        stores = tuple(ListedStore(*row) for row in rows)
        manifest = write_tables(
            options, instant, cutter, name, version=version, tables=tables, progress=BackupProgress()
        )
    cutter.flush()
    return manifest, stores


class _PieceCutter:
    """A file sink that concatenates all files. It is also the open file, because only one is written at a time."""

    def __init__(self, loop: asyncio.AbstractEventLoop, piece_bytes: int) -> None:
        self.pieces: asyncio.Queue[bytes | None] = asyncio.Queue()
        self.room = threading.Semaphore(1)
        self._loop = loop
        self._piece_bytes = piece_bytes
        self._buffer = bytearray()
        self._cancelled = False

    def create(self, name: str) -> _PieceCutter:
        return self

    def write(self, data: bytes) -> None:
        self._raise_if_cancelled()
        self._buffer += data
        while len(self._buffer) >= self._piece_bytes:
            self._emit_piece()

    def commit(self) -> None:
        """Do nothing: the next file continues in the same piece."""

    def abandon(self) -> None:
        """Do nothing: a failed snapshot is deleted as a whole."""

    def flush(self) -> None:
        if self._buffer:
            self._emit_piece()

    def cancel(self) -> None:
        self._cancelled = True
        self.room.release()

    def _emit_piece(self) -> None:
        self.room.acquire()
        self._raise_if_cancelled()
        piece = bytes(self._buffer[: self._piece_bytes])
        del self._buffer[: self._piece_bytes]
        self._loop.call_soon_threadsafe(self.pieces.put_nowait, piece)

    def _raise_if_cancelled(self) -> None:
        if self._cancelled:
            raise BackupFailed("the snapshot was cancelled")
