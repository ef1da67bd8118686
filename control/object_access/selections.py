"""The objects and folders that a user has selected for a download or deletion."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Final

from control.object_access.client import DELIMITER
from control.object_access.listings import START, Cursor, Entry, Scanner, parent_folder

MAX_ITEMS: Final = 1_000


@dataclass(frozen=True, slots=True)
class Selection:
    items: tuple[Entry, ...]
    """The items in key order. None is inside another."""

    @property
    def base(self) -> str:
        """The innermost folder that contains all items."""
        base = parent_folder(self.items[0].key)
        while not self.items[-1].key.startswith(base):
            base = parent_folder(base)
        return base

    def contains(self, key: str) -> bool:
        return any(key.startswith(item.key) if item.is_folder else key == item.key for item in self.items)

    def scan(self, scanner: Scanner, after: Cursor = START) -> Iterator[Entry]:
        """Yield the selected objects and all objects in the selected folders, in key order."""
        for item in self.items:
            if item.is_folder and after.key.startswith(item.key):
                yield from scanner.scan(item.key, after, recursive=True)
            elif item.key > after.key:
                yield from scanner.scan(item.key, recursive=True) if item.is_folder else [item]


def parse_selection(items: Any) -> Selection:
    """Parse a JSON list of `{"folder": PREFIX}` and `{"key": KEY, "version": ID}`. Raises `ValueError`."""
    if not isinstance(items, list) or not 1 <= len(items) <= MAX_ITEMS:
        raise ValueError(f"Select 1 to {MAX_ITEMS} objects or folders.")
    kept: list[Entry] = []
    for item in sorted(map(_parse_item, items), key=lambda each: (each.key, not each.is_folder)):
        if not kept or not (item.key.startswith(kept[-1].key) if kept[-1].is_folder else item.key == kept[-1].key):
            kept.append(item)
    return Selection(tuple(kept))


def _parse_item(item: Any) -> Entry:
    match item:
        case {"folder": str(prefix)} if not prefix or prefix.endswith(DELIMITER):
            entry = Entry(prefix, is_folder=True)
        case {"key": str(key)} if key:
            entry = Entry(key, version=str(item.get("version", "")))
        case _:
            raise ValueError("Each selected item must be a key, or a folder that ends with a slash.")
    (entry.key + entry.version).encode()  # This rejects the lone surrogates that JSON allows.
    return entry
