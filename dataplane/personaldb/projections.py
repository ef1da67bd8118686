"""`Projections`: read-only SQLite files with some tables, columns and rows of a group, kept up to date beside it.

A definition is `{KEY: {TABLE: {"columns": [...], "where": {COLUMN: VALUE}}}}`: the object KEY of the group's bucket
gets the table's rows in which the columns have these values; all columns and rows where nothing else is said. In place
of a column, `"$reader": USER` stands for the rows that relationships let this user read. Must not know: who may define
it, how objects are stored.
"""

from __future__ import annotations

import json
from collections.abc import Awaitable, Callable
from typing import Any, Final

from anvil.personaldb.format.entries import PROJECTION
from dataplane.errors import InvalidArgument
from dataplane.forks.answers import Limits, ask
from dataplane.forks.nursery import Nursery
from dataplane.metadata.personaldb.group_rows import Group, GroupRows
from dataplane.personaldb.stored_history import Read, load_history

MAX_PROJECTIONS: Final = 20
MAX_FILE_BYTES: Final = 64 << 20
CONTENT_TYPE: Final = "application/vnd.sqlite3"
_LIMITS: Final = Limits(memory_bytes=1 << 30, cpu_seconds=30)

Definition = dict[str, Any]
Readers = dict[str, tuple[list[str], list[str]]]
"""The folders and rows that each may read, as `row_names.Shared` has them."""
Write = Callable[[str, bytes], Awaitable[None]]


def read_definition(text: bytes) -> Definition:
    """Raises `InvalidArgument`."""
    try:
        found = json.loads(text)
        for tables in found.values():
            for wanted in tables.values():
                if wanted.keys() - {"columns", "where"} or not tables:
                    raise ValueError
                [*map(str.encode, wanted.get("columns", []))]
                if not all(isinstance(value, str | int | float | None) for value in wanted.get("where", {}).values()):
                    raise ValueError
    except (ValueError, TypeError, AttributeError, RecursionError) as error:
        raise InvalidArgument(
            "body",
            text[:80].decode(errors="replace"),
            'it must be JSON like {"KEY": {"TABLE": {"columns": ["id"], "where": {"owner": "ann"}}}}. A table has only '
            'the fields "columns" and "where", and "$reader" belongs inside "where"',
        ) from error
    if len(found) > MAX_PROJECTIONS:
        raise InvalidArgument("body", f"{len(found)} files", f"a group has {MAX_PROJECTIONS} projections at the most")
    return dict(found)


class Projections:
    def __init__(self, rows: GroupRows) -> None:
        self._rows = rows
        self._nursery = Nursery("dataplane.personaldb.decoding")

    async def close(self) -> None:
        await self._nursery.close()

    async def write(self, group: Group, definition: Definition, readers: Readers, read: Read, write: Write) -> None:
        """All files, as the group is now. Raises `InvalidArgument`, and what `read` and `write` do."""
        history = await load_history(self._rows, group)
        for key, wanted in definition.items():
            task = {"kind": PROJECTION, "parts": history.parts, "wanted": wanted, "readers": readers}
            answer = await ask(
                self._nursery, task, history.size, history.pieces(read), limits=_LIMITS, most=MAX_FILE_BYTES
            )
            if answer[:1] != b"Y":
                reason = answer[1:].decode(errors="replace") or (
                    f"to make it takes more than {_LIMITS}, or it has more than {MAX_FILE_BYTES >> 20} MiB"
                )
                raise InvalidArgument("projection", key, reason)
            await write(key, answer[1:])
