"""Compares two listings of files or objects for `sync` and `diff`.

Both must be sorted by the code points of their names, as a `Spool` is.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Entry:
    name: str
    """The name relative to the folder or prefix."""
    size: int
    modified: float
    etag: str = ""
    """The object's ETag or, for a file, a string that changes when the file does."""
    may_be_link: bool = False
    """True for a symbolic link, and for an empty object, which is how Anvil lists a link."""

    @property
    def is_folder_marker(self) -> bool:
        return not self.size and self.name.endswith("/")


@dataclass(frozen=True, slots=True)
class Pair:
    """The source and target entries with the same name. A side that lacks the name is None."""

    source: Entry | None
    target: Entry | None

    @property
    def name(self) -> str:
        found = self.source or self.target
        assert found is not None
        return found.name


def pairs(sources: Iterable[Entry], targets: Iterable[Entry]) -> Iterator[Pair]:
    left, right = iter(sources), iter(targets)
    source, target = next(left, None), next(right, None)
    while source is not None or target is not None:
        if target is None or (source is not None and source.name < target.name):
            yield Pair(source, None)
            source = next(left, None)
        elif source is None or target.name < source.name:
            yield Pair(None, target)
            target = next(right, None)
        else:
            yield Pair(source, target)
            source, target = next(left, None), next(right, None)


def is_newer(source: Entry, target: Entry) -> bool:
    """Return whether the source is newer than the target or differs in size.

    Times are compared in whole seconds, because stores and file systems truncate them differently.
    """
    return source.size != target.size or int(source.modified) > int(target.modified)


def is_same_second(source: Entry, target: Entry) -> bool:
    return int(source.modified) == int(target.modified)
