"""Lists a bucket as it is now or as it was at a past time, within a budget that keeps a console request short."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime
from http import HTTPStatus
from typing import Final, NamedTuple

from anvil.s3.protocol import UNKNOWN_TIME, objects_query, versions_query
from control.object_access.client import DELIMITER, BucketClient, GatewayError

SCAN_LIMIT: Final = 10_000
"""The number of listing entries that one page of the console may examine."""
MAX_PAGE_SIZE: Final = 1_000
SORT_COLUMNS: Final = ("name", "size", "modified")
_PROBE_SIZE: Final = 50
"""The number of versions examined to decide whether a folder existed at a past time."""


class Entry(NamedTuple):
    key: str
    size: int = 0
    modified: datetime = UNKNOWN_TIME
    version: str = ""
    """The version ID, or an empty string for the current version."""
    is_folder: bool = False
    storage_class: str = ""
    """The class of a current object, unless it is STANDARD."""


class Cursor(NamedTuple):
    """A position in a listing. Without a version, the listing continues after all versions of the key."""

    key: str = ""
    version: str = ""


START: Final = Cursor()


class ScanLimitReached(Exception):
    """A scan used up its budget. Another scan can continue from `cursor`."""

    def __init__(self, cursor: Cursor) -> None:
        super().__init__(f"The listing stopped after {cursor.key!r}.")
        self.cursor = cursor


class EntryPage(NamedTuple):
    entries: list[Entry]
    next: Cursor | None = None
    is_limited: bool = False
    """Whether the page ended because the budget was used up."""


@dataclass(slots=True)
class Scanner:
    objects: BucketClient
    at: datetime | None = None
    """The past time to show, or None for the present."""
    budget: float = math.inf
    """The number of entries that may still be examined. All scans of this instance share it."""
    page_size: int = MAX_PAGE_SIZE

    def scan(self, prefix: str, after: Cursor = START, *, recursive: bool = False) -> Iterator[Entry]:
        """Yield the entries under `prefix` in key order. Raises `ScanLimitReached` and `GatewayError`."""
        delimiter = "" if recursive else DELIMITER
        if self.at is None:
            return self._scan_present(prefix, after, delimiter)
        return self._scan_past(prefix, after, delimiter, self.at)

    def _scan_present(self, prefix: str, after: Cursor, delimiter: str) -> Iterator[Entry]:
        token = ""
        while True:
            self._check_budget(after)
            query = objects_query(
                prefix or None, delimiter=delimiter, limit=self.page_size, token=token, after="" if token else after.key
            )
            page = self.objects.list_objects(query)
            entries = [
                Entry(
                    each.key,
                    each.size,
                    each.modified,
                    storage_class="" if each.storage_class == "STANDARD" else each.storage_class,
                )
                for each in page.objects
            ]
            entries += [Entry(key, is_folder=True) for key in page.folders if key != after.key]
            entries.sort()
            self.budget -= len(entries) or 1
            yield from entries
            if not (token := page.next_token):
                return
            if entries:
                after = Cursor(entries[-1].key)

    def _scan_past(self, prefix: str, after: Cursor, delimiter: str, at: datetime) -> Iterator[Entry]:
        while True:
            self._check_budget(after)
            query = versions_query(prefix or None, delimiter=delimiter, limit=self.page_size, after=after)
            page = self.objects.list_versions(query)
            # Versions are listed newest first, so the reversed order leaves the newest match of each key.
            newest = {each.key: each for each in reversed(page.versions) if each.modified <= at}
            entries = [
                Entry(key, each.size, each.modified, each.id) for key, each in newest.items() if not each.is_marker
            ]
            entries += [Entry(key, is_folder=True) for key in page.folders if key != after.key]
            for entry in sorted(entries):
                self._check_budget(after)
                if not entry.is_folder or self._may_have_existed(entry.key):
                    yield entry
                after = Cursor(entry.key)
            self.budget -= len(page.versions)
            if not page.next_key:
                return
            after = Cursor(page.next_key, "" if page.next_key in newest else page.next_version)

    def _may_have_existed(self, folder: str) -> bool:
        """Return False only if the folder certainly held no object at the past time."""
        self.budget -= _PROBE_SIZE
        try:
            return any(Scanner(self.objects, self.at, _PROBE_SIZE, _PROBE_SIZE).scan(folder, recursive=True))
        except ScanLimitReached:
            return True
        except GatewayError as error:
            if error.status != HTTPStatus.FORBIDDEN:
                raise
            return True

    def _check_budget(self, position: Cursor) -> None:
        if self.budget <= 0:
            raise ScanLimitReached(position)


def take(entries: Iterable[Entry], limit: int) -> EntryPage:
    """Return up to `limit` entries of a scan, and the cursor that continues it. `limit` must be positive."""
    taken: list[Entry] = []
    try:
        for entry in entries:
            if len(taken) == limit:
                return EntryPage(taken, Cursor(taken[-1].key))
            taken.append(entry)
    except ScanLimitReached as stop:
        return EntryPage(taken, stop.cursor, is_limited=True)
    return EntryPage(taken)


def sort_entries(entries: Iterable[Entry], order: str) -> list[Entry]:
    """Sort entries by one of `SORT_COLUMNS`, descending if it has a leading minus. Folders come first."""
    column = order.removeprefix("-")
    field = "key" if column == "name" else column
    ordered = sorted(entries, key=lambda entry: getattr(entry, field), reverse=column != order)
    return sorted(ordered, key=lambda entry: not entry.is_folder)


def parent_folder(key: str) -> str:
    """Return the prefix of the folder that contains an object or folder."""
    return key[: key.removesuffix(DELIMITER).rfind(DELIMITER) + 1]
