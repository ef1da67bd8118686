"""Finds the copies of the cluster's database on a node's drives, and determines how recent they are."""

from __future__ import annotations

import contextlib
import dataclasses
import json
from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from anvil_durability.cluster.database.state import DatabaseFiles, DatabaseState
from anvil_durability.cluster.membership import require_membership
from anvil_durability.databases import wal
from anvil_durability.databases.inventory import PartialCopy, check_stopped_files
from anvil_durability.databases.mirrors.directory import MirrorDirectory
from anvil_durability.databases.postgres import server_pid
from anvil_durability.drive_calls import START_TIMEOUT_SECONDS, call_on_drives
from anvil_durability.storage_layout import StorageLayout

MAX_LAG_SECONDS = 10.0
"""The lag above which a standby or mirror no longer counts as a copy."""


@dataclasses.dataclass(frozen=True, slots=True)
class LocalCopies:
    """The stores that hold the node's database and its mirror. The supervisor publishes this for the agent."""

    store: str = ""
    mirror_store: str = ""
    mirror_position: int = 0
    problems: Sequence[str] = ()
    damage: str = ""
    """The damage that a scrub has found in the database."""

    @classmethod
    def read(cls, layout: StorageLayout) -> LocalCopies:
        try:
            return cls(**json.loads(DatabaseFiles(layout).copies.read_bytes()))
        except OSError, ValueError:
            return cls()

    def write(self, layout: StorageLayout) -> None:
        path = DatabaseFiles(layout).copies
        path.with_suffix(".new").write_text(json.dumps(dataclasses.asdict(self)))
        path.with_suffix(".new").replace(path)


class LagWindow:
    """The primary's recent WAL positions."""

    def __init__(self) -> None:
        self._samples: deque[tuple[float, int]] = deque()

    def advance(self, now: float, position: int) -> int:
        """Add a sample, and return a position that includes every commit older than `MAX_LAG_SECONDS`."""
        self._samples.append((now, position))
        while self._samples[0][0] < now - MAX_LAG_SECONDS:
            self._samples.popleft()
        return self._samples[0][1]


class WalEnd(NamedTuple):
    """The end of a copy's WAL. A later timeline has all acknowledged commits of an earlier one, so it sorts higher."""

    timeline: int = 0
    position: int = 0


@dataclasses.dataclass(frozen=True, slots=True)
class DatabaseCopy:
    end: WalEnd
    written_at: float
    mirror: MirrorDirectory | None = None
    """The mirror, or None for the node's data directory."""

    @classmethod
    def ending_at(cls, segments: Mapping[int, Path], end: int, mirror: MirrorDirectory | None) -> DatabaseCopy:
        last = segments[(end - 1) // wal.SEGMENT_BYTES]
        return cls(WalEnd(wal.timeline_of(last), end), last.stat().st_mtime, mirror)


def lineage_of(layout: StorageLayout) -> str:
    """Return the name of the cluster and the database's generation. WAL positions are comparable only within it."""
    return f"{require_membership(layout).cluster_id}-{DatabaseState.load(layout).scope}"


def mirrors_in(store: Path, lineage: str) -> list[MirrorDirectory]:
    """Return the store's mirrors that belong to the lineage and have a base backup, newest first. Raises OSError."""
    found = [each for each in MirrorDirectory.all_in(store) if each.lineage() == lineage and each.base_backups()]
    return sorted(found, key=lambda mirror: mirror.base_backups()[0].start, reverse=True)


def newest_copy(layout: StorageLayout, stores: Iterable[Path]) -> DatabaseCopy | None:
    """Return the node's most recent copy, preferring its data directory. Raises OSError or `StorageError`."""
    lineage, data, copies = lineage_of(layout), DatabaseFiles(layout).data, []
    if (control := wal.read_control_data(data)) is not None:
        with contextlib.suppress(FileNotFoundError, PartialCopy):
            if server_pid(layout.postgres) is None:
                check_stopped_files(data)
            segments = wal.segments_in(data / "pg_wal")
            if end := wal.valid_end(segments, control.redo_position):
                copies.append(DatabaseCopy.ending_at(segments, end, None))

    def inspect(store: Path) -> list[DatabaseCopy]:
        ends = {mirror: mirror.received_end() for mirror in mirrors_in(store, lineage)}
        return [DatabaseCopy.ending_at(wal.segments_in(each.wal), end, each) for each, end in ends.items() if end]

    for found in call_on_drives(stores, inspect, START_TIMEOUT_SECONDS).values():
        copies += [] if isinstance(found, OSError) else found
    return max(copies, key=lambda copy: copy.end, default=None)
