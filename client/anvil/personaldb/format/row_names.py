"""What grants, policies and relationships call a row: `GROUP/TABLE/KEY`, as an object below the group's name. Pure.

The columns of a primary key follow each other in the table's order, so that `notes/ann/*` are the rows whose first is
`ann`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

MAX_ROWS: Final = 10_000
"""That are judged one by one: of a changeset, or shared with a reader."""
MAX_NAME_BYTES: Final = 1_024


def row_name(table: str, key: Sequence[Any]) -> str:
    """Below the group's. Only the last column keeps its slashes: `ann/x` must not pass for something of `ann`."""
    *first, last = (value.hex() if isinstance(value, bytes) else str(value) for value in key)
    return "/".join([table, *(text.replace("%", "%25").replace("/", "%2F") for text in first), last])


@dataclass(frozen=True, slots=True)
class Shared:
    """Some rows of a group."""

    folders: frozenset[str]
    """All whose names begin with one of these, which end in a slash; "" stands for all."""
    rows: frozenset[str]

    def __contains__(self, name: str) -> bool:
        ends = (place + 1 for place, letter in enumerate(name) if letter == "/")
        return name in self.rows or any(name[:end] in self.folders for end in (0, *ends))
