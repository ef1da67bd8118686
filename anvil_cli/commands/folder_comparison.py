"""Decides for `sync` and `diff` whether two entries are equal, and remembers it until either of them changes.

A modification time never proves equality, because `mv`, `tar` and restores give old times to new content.
"""

from __future__ import annotations

import enum
import os
import time
from argparse import Namespace
from typing import Self

from anvil_cli.commands.comparison_cache import ComparisonCache
from anvil_cli.commands.content_compare import has_etag, resolve_link, same_content
from anvil_cli.s3.locations import LocalLocation, Location, RemoteLocation
from anvil_cli.session import CommandSession
from anvil_cli.spool import ListingSpool
from anvil_cli.transfers.fingerprints import TIMESTAMP_GRANULARITY_SECONDS
from anvil_cli.transfers.local_files import file_entry
from anvil_cli.transfers.upload import UploadResult
from anvil_cli.tree_diff import TreeEntry


class ComparisonMode(enum.Enum):
    CONTENT = enum.auto()
    CONTENT_AGAIN = enum.auto()
    """Compare contents without trusting the results of earlier runs."""
    SIZE = enum.auto()

    @classmethod
    def of(cls, arguments: Namespace) -> ComparisonMode:
        return cls.SIZE if arguments.size_only else cls.CONTENT_AGAIN if arguments.checksum else cls.CONTENT


class FolderComparison:
    """Compares the entries of two folders. Enter it before listing them. Any thread may call its methods."""

    def __init__(self, session: CommandSession, source: Location, target: Location, mode: ComparisonMode) -> None:
        self._session, self._source, self._target, self._mode = session, source, target, mode
        addresses = [self._address(source), self._address(target)]
        self._is_reversed = addresses != sorted(addresses)  # Both directions share one cache.
        self._cache = ComparisonCache(session.cache_folder / "comparisons", sorted(addresses))
        self._settled_before = time.time() - TIMESTAMP_GRANULARITY_SECONDS
        """A file with a later time could change again without getting another."""

    def __enter__(self) -> Self:
        self._cache.open()
        return self

    def __exit__(self, *_: object) -> None:
        self._cache.close()

    def listed_difference(self, source: TreeEntry, target: TreeEntry) -> str | None:
        """Return the result of `difference` if it needs no request and no reading, and otherwise None."""
        sides = ((self._source, source), (self._target, target))
        if any(isinstance(folder, RemoteLocation) and entry.may_be_link for folder, entry in sides):
            return None
        return self._known_difference(source, target)

    def difference(self, source: TreeEntry, target: TreeEntry) -> str:
        """Return `size`, `content`, or an empty string for equal entries. Raises `NotComparable`."""
        source = resolve_link(self._session, (self._source, source)) or source
        target = resolve_link(self._session, (self._target, target)) or target
        if (known := self._known_difference(source, target)) is not None:
            return known
        if not same_content(self._session, (self._source, source), (self._target, target)):
            self._cache.put(source.name, "")
            return "content"
        if self._is_stable(self._source, source) and self._is_stable(self._target, target):
            self._cache.put(source.name, self._states(source, target))
        return ""

    def record_copy(self, source: TreeEntry, written: UploadResult | None) -> None:
        """Remember that `source` was copied to the object `written`, or else to a file."""
        if written is None:
            # A write after the download would replace the object's time, which the file was given.
            target = _current_entry(self._target, source.name)
            if target is None or target.modified > self._settled_before:
                return
            if abs(target.modified - source.modified) > TIMESTAMP_GRANULARITY_SECONDS:
                return
        elif not has_etag(target := TreeEntry(source.name, written.size, 0, written.etag)):
            return
        if self._is_stable(self._source, source):
            self._cache.put(source.name, self._states(source, target), source.modified)

    def was_copied(self, source: TreeEntry, target: TreeEntry) -> bool:
        """Return whether an earlier run made `target` from `source`, which has not been written since."""
        return self._cache.get(source.name) == (self._states(source, target), source.modified)

    def forget_others(self, names: ListingSpool) -> None:
        self._cache.prune(names)

    def _known_difference(self, source: TreeEntry, target: TreeEntry) -> str | None:
        if source.size != target.size:
            return "size"
        if not source.size or self._mode is ComparisonMode.SIZE:
            return ""
        are_objects = isinstance(self._source, RemoteLocation) and isinstance(self._target, RemoteLocation)
        if are_objects and source.etag == target.etag and has_etag(source):
            return ""
        if self._mode is ComparisonMode.CONTENT and self._cache.get(source.name)[0] == self._states(source, target):
            return ""
        return None

    def _is_stable(self, folder: Location, entry: TreeEntry) -> bool:
        """Return whether the entry describes the content that was just read, and will change when that does."""
        if isinstance(folder, RemoteLocation):
            return has_etag(entry)
        current = _current_entry(folder, entry.name)
        return (
            current is not None and _state(current) == _state(entry) and entry.changed_ns < self._settled_before * 1e9
        )

    def _states(self, source: TreeEntry, target: TreeEntry) -> str:
        first, second = (target, source) if self._is_reversed else (source, target)
        return f"{_state(first)} {_state(second)}"

    def _address(self, folder: Location) -> str:
        if isinstance(folder, LocalLocation):
            return os.path.realpath(folder.path)
        return f"{self._session.store(folder).connection.endpoint.url}/{folder.folder().place}"


def _state(entry: TreeEntry) -> str:
    return f"{entry.size}:{entry.etag}:{entry.changed_ns}"


def _current_entry(folder: Location, name: str) -> TreeEntry | None:
    try:
        return file_entry(name, os.stat(f"{folder}/{name}"))  # noqa: PTH116 - pathlib takes longer than the call
    except OSError:
        return None
