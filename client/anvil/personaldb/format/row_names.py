"""Names rows for grants, policies and relationships: `GROUP/TABLE/KEY`, like an object below the group.

The columns of a primary key are joined in the table's order, so `notes/ann/*` matches the rows whose first key column
is `ann`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

MAX_ROWS: Final = 10_000
"""The maximum number of rows that are authorized individually, in a changeset or for a reader."""
MAX_NAME_BYTES: Final = 1_024


def row_name(table: str, key: Sequence[Any]) -> str:
    """Return `TABLE/KEY`. Slashes are escaped in all but the last column, so that `ann/x` cannot pass for `ann`."""
    *first, last = (value.hex() if isinstance(value, bytes) else str(value) for value in key)
    return "/".join([table, *(text.replace("%", "%25").replace("/", "%2F") for text in first), last])


@dataclass(frozen=True, slots=True)
class SharedRows:
    """A set of rows of a shared database, given by exact row names and by name prefixes."""

    folders: frozenset[str]
    """Prefixes of row names, each ending in a slash. The empty string matches all rows."""
    rows: frozenset[str]
    excluded_folders: frozenset[str] = frozenset()
    excluded_rows: frozenset[str] = frozenset()
    """The exceptions within `folders`. The longest name decides, and for the same name, being shared does."""

    def __contains__(self, name: str) -> bool:
        ends = (index + 1 for index, letter in enumerate(name) if letter == "/")
        is_shared = False
        for end in (0, *ends):
            is_shared = name[:end] in self.folders or (is_shared and name[:end] not in self.excluded_folders)
        return name in self.rows or (is_shared and name not in self.excluded_rows)
