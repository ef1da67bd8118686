"""Describes how and where a server that the benchmark started stores object data."""

from __future__ import annotations

import contextlib
from dataclasses import dataclass
from pathlib import Path

from dataplane.shards.snapshot_ids import MARKER as SNAPSHOT_PREFIX


@dataclass(frozen=True, slots=True)
class Guarantees:
    encrypted: bool
    expansion: float | None
    """Stored bytes per object byte: 1.5 for 4+2, and 3 for three copies. None means that no value is claimed."""
    synced: bool | None
    """Whether object data is synced during a PUT. None means unknown."""


@dataclass(frozen=True, slots=True)
class Storage:
    folder: Path
    pattern: str
    """A glob pattern for the files below `folder` that hold object data."""
    claimed: Guarantees
    description: str
    shared_files: bool = False
    """Whether the objects of a bucket share their files, which the server removes when the bucket is deleted."""

    def files(self) -> dict[Path, int]:
        """Return the size of each data file. The shards of Anvil's metadata snapshots are not included."""
        sizes = {}
        for path in self.folder.glob(self.pattern):
            with contextlib.suppress(FileNotFoundError):  # The server has removed or renamed the file.
                if path.is_file() and not path.name.startswith(SNAPSHOT_PREFIX):
                    sizes[path] = path.stat().st_size
        return sizes

    def remove_files_since(self, timestamp: float) -> None:
        """Remove the data files that were written after `timestamp`. Their objects must have been deleted."""
        for path in self.files():
            with contextlib.suppress(FileNotFoundError):
                if path.stat().st_mtime >= timestamp:
                    path.unlink()
