"""Walks the shard files of a store in a fixed, resumable order: by leaf directory, then by name.

Every call may block and raise OSError. A leaf may have more names than fit in memory, so they are returned in bounded
batches, each of which scans the whole leaf.
"""

from __future__ import annotations

import contextlib
import heapq
import os
import re
import stat
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from uuid import UUID

from dataplane.erasure.profile import MAX_SHARDS
from dataplane.shards.store.identity import IDENTITY_FILE
from dataplane.shards.store.layout import SHARDS_DIRECTORY

_BRANCH = re.compile(r"[0-9a-f]{2}")
_NAME = re.compile(r"([0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12})\.(0|[1-9][0-9]?)")


MAX_LISTED_NAMES = 16_384
"""The maximum number of names per batch, which take about 2 MiB."""


@dataclass(frozen=True, slots=True)
class FoundShard:
    """A file that has a valid shard name and is in the correct leaf directory."""

    name: str
    blob_id: UUID
    index: int


@dataclass(frozen=True, slots=True)
class FileTimes:
    """The times of a file, in Unix seconds."""

    written_at: float
    changed_at: float
    """The ctime, which a rename or a new owner also updates."""


class StoreWalk:
    """Lists, inspects and removes the files of one store directory."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._root = os.fspath(path / SHARDS_DIRECTORY)

    def mark(self) -> str:
        """Return a fingerprint that changes when the store is recreated on a new or emptied drive. Raises OSError."""
        identity, shards = os.stat(self._path / IDENTITY_FILE), os.stat(self._root)
        return f"{identity.st_ino}.{identity.st_mtime_ns}.{shards.st_ino}"

    def leaves(self) -> list[str]:
        """Return the sorted leaf directories, such as `0a/5d`, ignoring foreign entries. There are at most 65,536."""
        found = []
        for branch in self._branches(self._root):
            found += [f"{branch}/{twig}" for twig in self._branches(f"{self._root}/{branch}")]
        return found

    def names(self, leaf: str, after: str, limit: int = MAX_LISTED_NAMES) -> list[str]:
        """Return the next `limit` names of a leaf in order, including non-shard names, or [] if the leaf is gone."""
        try:
            with os.scandir(f"{self._root}/{leaf}") as entries:
                return heapq.nsmallest(limit, (entry.name for entry in entries if entry.name > after))
        except FileNotFoundError:
            return []

    def times(self, leaf: str, names: Sequence[str]) -> dict[str, FileTimes | None]:
        """Return each file's times. Entries that are not regular files map to None, and missing ones are omitted."""
        found = {}
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                status = os.lstat(self._file(leaf, name))
                found[name] = FileTimes(status.st_mtime, status.st_ctime) if stat.S_ISREG(status.st_mode) else None
        return found

    def remove(self, leaf: str, name: str) -> int | None:
        """Delete a file and return its size, or None if it was already gone.

        The deletion is not synced, because the next sweep finds a file that reappears.
        """
        try:
            size = os.lstat(self._file(leaf, name)).st_size
            os.unlink(self._file(leaf, name))
        except FileNotFoundError:
            return None
        return size

    def _file(self, leaf: str, name: str) -> str:
        return f"{self._root}/{leaf}/{name}"

    def _branches(self, directory: str) -> Iterator[str]:
        try:
            with os.scandir(directory) as entries:
                names = [e.name for e in entries if _BRANCH.fullmatch(e.name) and e.is_dir(follow_symlinks=False)]
        except FileNotFoundError, NotADirectoryError:
            return
        yield from sorted(names)


def batched(names: Sequence[str], size: int) -> Iterator[Sequence[str]]:
    for start in range(0, len(names), size):
        yield names[start : start + size]


def parse_shard(leaf: str, name: str) -> FoundShard | None:
    """Parse a file name. Return None if it is not a shard's name or does not belong in this leaf."""
    match = _NAME.fullmatch(name)
    if match is None:
        return None
    index = int(match[2])
    digits = match[1].replace("-", "")
    if index >= MAX_SHARDS or leaf != f"{digits[4:6]}/{digits[6:8]}":
        return None
    return FoundShard(name, UUID(match[1]), index)
