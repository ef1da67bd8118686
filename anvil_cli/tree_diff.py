"""Compares two listings of files or objects for `sync` and `diff`.

Both must be sorted by the code points of their names, as a `ListingSpool` is.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import NamedTuple


class TreeEntry(NamedTuple):
    name: str
    """The name relative to the folder or prefix."""
    size: int
    modified: float
    etag: str = ""
    """The object's ETag or, for a file, a string that changes when the file does."""
    may_be_link: bool = False
    """True for a symbolic link, and for an empty object, which is how Anvil lists a link."""
    version: str = ""
    """The version ID, if the entry comes from a listing of a past time."""
    changed_ns: int = 0
    """A file's status change time. Unlike `modified`, programs cannot set it."""

    @property
    def is_folder_marker(self) -> bool:
        return not self.size and self.name.endswith("/")


class EntryPair(NamedTuple):
    """The source and target entries with the same name. A side that lacks the name is None."""

    source: TreeEntry | None
    target: TreeEntry | None

    @property
    def name(self) -> str:
        found = self.source or self.target
        assert found is not None
        return found.name


def pair_entries(sources: Iterable[TreeEntry], targets: Iterable[TreeEntry]) -> Iterator[EntryPair]:
    left, right = iter(sources), iter(targets)
    source, target = next(left, None), next(right, None)
    while source is not None or target is not None:
        if target is None or (source is not None and source.name < target.name):
            yield EntryPair(source, None)
            source = next(left, None)
        elif source is None or target.name < source.name:
            yield EntryPair(None, target)
            target = next(right, None)
        else:
            yield EntryPair(source, target)
            source, target = next(left, None), next(right, None)


def is_newer(source: TreeEntry, target: TreeEntry) -> bool:
    """Compare modification times in whole seconds, because stores truncate them differently."""
    return int(source.modified) > int(target.modified)
