"""Mirrors a database node's copy onto another of its drives. This runs in the supervisor."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping
from pathlib import Path

from anvil_durability.cluster.database.copies import LocalCopies, lineage_of, mirrors_in
from anvil_durability.cluster.database.mirror_source import ReplicatedServer
from anvil_durability.cluster.database.state import DatabaseFiles
from anvil_durability.databases.mirrors.directory import MirrorDirectory
from anvil_durability.databases.mirrors.mirror_set import MirrorMaintenance, MirrorSet, MirrorStores
from anvil_durability.drive_calls import DriveCall, call_on_drive, call_on_drives
from anvil_durability.storage_layout import StorageLayout

_SYNC_SECONDS = 0.5


class NodeMirrors:
    """Runs the mirrors while the node is the primary or a streaming standby, and leaves them untouched otherwise."""

    def __init__(
        self, layout: StorageLayout, store_ids: Mapping[Path, str], stores: MirrorStores, upkeep: MirrorMaintenance
    ) -> None:
        self._layout = layout
        self._store_ids = store_ids
        self._stores = stores
        self._upkeep = upkeep
        self._running: MirrorSet | None = None
        self._sync: tuple[DriveCall[None], Path, int] | None = None
        self._synced = "", 0
        """The ID of the store whose mirror was synced last, and the WAL position that is durable there."""
        self._published: LocalCopies | None = None

    def update(self, *, is_replicating: bool) -> None:
        """Start or stop the mirrors, and publish their state for the agent. Raises OSError or `StorageError`."""
        if not is_replicating:
            self.stop()
        elif self._running is None:
            self._start()
        problems: tuple[str, ...] = ()
        if self._running is not None:
            self._sync_newest(self._running.positions())
            problems = self._running.lasting_problems()
        damage = self._running.damage if self._running is not None else ""
        copies = LocalCopies(self._store_ids[self._layout.root], *self._synced, problems, damage)
        if copies != self._published:
            call_on_drive(self._layout.root, lambda _: copies.write(self._layout))
            self._published = copies

    def stop(self) -> None:
        if self._running is not None:
            self._running.stop()
        self._running, self._sync, self._synced = None, None, ("", 0)

    def delete(self) -> None:
        """Delete all mirrors, after the node has given up its database role."""
        for room in self._stores.usable().values():
            for mirror in room.mirrors:
                with contextlib.suppress(OSError):  # The next call tries again.
                    mirror.delete()

    def _start(self) -> None:
        root = self._layout.root
        lineage = call_on_drive(root, lambda _: lineage_of(self._layout))
        others = [path for path in self._store_ids if path != root and self._upkeep.placement.wanted_mirrors(root)]
        found = call_on_drives(others, lambda store: mirrors_in(store, lineage)).values()
        continuing = [mirrors[0] for mirrors in found if not isinstance(mirrors, OSError) and mirrors]
        server = ReplicatedServer(DatabaseFiles(self._layout), lineage)
        self._running = MirrorSet(self._layout, server, continuing, self._stores, self._upkeep, publishes=False)
        self._running.start()

    def _sync_newest(self, positions: Mapping[MirrorDirectory, int]) -> None:
        """Flush the WAL of the most advanced mirror. Its receiver flushes only complete segments."""
        if not positions:
            self._sync, self._synced = None, ("", 0)
            return
        mirror = max(positions, key=positions.__getitem__)
        if self._sync is None or self._sync[1] not in {each.store for each in positions}:
            if (self._store_ids[mirror.store], positions[mirror]) == self._synced:
                return
            self._sync = DriveCall(mirror.store, lambda _: mirror.sync_wal()), mirror.store, positions[mirror]
        call, store, position = self._sync
        if call.is_done(_SYNC_SECONDS):
            self._sync = None
            if call.outcome(0) is None:
                self._synced = self._store_ids[store], position
