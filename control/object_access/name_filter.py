"""Finds objects and folders by any part of their name, using only listings.

The search API matches the words of current objects that the caller may read. This filter also covers folders, parts of
numbers, past times, and identities that may only list.
"""

from __future__ import annotations

from collections.abc import Iterator
from enum import StrEnum
from fnmatch import fnmatchcase
from http import HTTPStatus
from typing import Final

from control.object_access.client import DELIMITER, GatewayError
from control.object_access.listings import START, Cursor, Entry, EntryPage, ScanLimitReached, Scanner, parent_folder
from dataplane.search.model.folding import fold

_MAX_PREFIX_BYTES: Final = 1024


class Stage(StrEnum):
    """The stages of a search, in order. Each one skips the matches of the earlier ones."""

    PREFIX = "prefix"
    """Names in the open folder that start with the text. This is fast in a folder of any size."""
    FOLDER = "folder"
    """The other names in the open folder, up to its first subfolder. If it has none, the search ends here."""
    REST_OF_FOLDER = "rest"
    SUBFOLDERS = "subfolders"


_NEXT_STAGE: Final = {Stage.PREFIX: Stage.FOLDER, Stage.REST_OF_FOLDER: Stage.SUBFOLDERS}


class NameFilter:
    """A search for `text` in and below the folder `prefix`. After `page`, `stage` is the stage of the next page."""

    def __init__(self, scanner: Scanner, prefix: str, text: str, stage: Stage = Stage.PREFIX) -> None:
        self.stage = stage
        self.subfolders_denied = False
        self._scanner = scanner
        self._prefix = prefix
        self._typed_prefix = prefix + text
        self._words = set(fold(text).replace(DELIMITER, " ").split())
        self._use_prefix = "\0" not in text and len(self._typed_prefix.encode()) <= _MAX_PREFIX_BYTES

    def page(self, after: Cursor, limit: int) -> EntryPage:
        """Return about `limit` matches. The matches on the path of one key are never split between pages."""
        found: list[Entry] = []
        while True:
            try:
                for key, matches in self._scan_stage(after):
                    if matches and len(found) >= limit:
                        return EntryPage(found, after)
                    found += matches
                    after = Cursor(key)
            except ScanLimitReached as stop:
                return EntryPage(found, stop.cursor, is_limited=True)
            except GatewayError as error:
                # A policy can allow a listing only for an exact prefix, or only with a delimiter.
                if error.status != HTTPStatus.FORBIDDEN or self.stage in (Stage.FOLDER, Stage.REST_OF_FOLDER):
                    raise
                self._use_prefix = False
                self.subfolders_denied = self.stage is Stage.SUBFOLDERS
            if self.stage not in _NEXT_STAGE:
                return EntryPage(found)
            self.stage, after = _NEXT_STAGE[self.stage], START

    def _scan_stage(self, after: Cursor) -> Iterator[tuple[str, list[Entry]]]:
        """Yield each key that the current stage examines, with its matches."""
        if self.stage is Stage.PREFIX and self._use_prefix:
            for entry in self._scanner.scan(self._typed_prefix, after):
                yield entry.key, [] if _is_folder_marker(entry) else [entry]
        elif self.stage in (Stage.FOLDER, Stage.REST_OF_FOLDER):
            for entry in self._scanner.scan(self._prefix, after):
                if entry.is_folder:
                    self.stage = Stage.REST_OF_FOLDER
                yield entry.key, [entry] if self._is_new_match(entry.key) else []
        elif self.stage is Stage.SUBFOLDERS:
            # At a past time, the cursor can be a key that did not exist, whose folders were not reported.
            previous = "" if self._scanner.at else after.key
            for entry in self._scanner.scan(self._prefix, after, recursive=True):
                yield entry.key, [each for each in self._nested_path(entry, previous) if self._is_new_match(each.key)]
                previous = entry.key

    def _nested_path(self, entry: Entry, previous: str) -> list[Entry]:
        """Return the object and its folders that `previous` is not in, except for children of the open folder."""
        path = []
        if _is_folder_marker(entry):
            entry = Entry(entry.key, is_folder=True)
        while len(parent := parent_folder(entry.key)) > len(self._prefix) and not previous.startswith(entry.key):
            path.append(entry)
            entry = Entry(parent, is_folder=True)
        return path[::-1]

    def _is_new_match(self, key: str) -> bool:
        """Return whether all words are in the path and one is in the name, unless the first stage found the key."""
        if self._use_prefix and key.startswith(self._typed_prefix):
            rest = key[len(self._typed_prefix) :]
            if DELIMITER not in rest[:-1] and (rest or not key.endswith(DELIMITER)):
                return False
        path = fold(key[len(self._prefix) :]).removesuffix(DELIMITER)
        name = path.rpartition(DELIMITER)[2]
        missing = [word for word in self._words if not _name_matches(name, word)]
        return bool(path) and len(missing) < len(self._words) and all(word in path for word in missing)


def _is_folder_marker(entry: Entry) -> bool:
    return not entry.is_folder and entry.key.endswith(DELIMITER)


def _name_matches(name: str, word: str) -> bool:
    return word in name or ("*" in word and fnmatchcase(name, word))
