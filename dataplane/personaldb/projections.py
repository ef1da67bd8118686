"""Generates projections: read-only SQLite files with selected tables, columns and rows of a group.

A definition is `{KEY: {TABLE: {"columns": [...], "where": {COLUMN: VALUE}}}}`. The object KEY in the group's bucket is
kept up to date with the table's rows that have these values. By default all columns and rows are included. In place of
a column, `"$reader": USER` selects the rows that relationships let this user read.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Awaitable, Callable, Iterable
from typing import Any, Final

from anvil.personaldb.format.entries import PROJECTION
from dataplane.contracts.json_errors import describe_json_error
from dataplane.contracts.objects import ObjectVersion
from dataplane.errors import InvalidArgument
from dataplane.personaldb.postgres.group_rows import GroupRows, PersonalDbGroup
from dataplane.personaldb.stored_history import ReadPayload, load_history
from dataplane.runtime.sandbox.fork_server import ForkServer
from dataplane.runtime.sandbox.task_protocol import TaskLimits, run_task

MAX_PROJECTIONS: Final = 20
MAX_FILE_BYTES: Final = 64 << 20
CONTENT_TYPE: Final = "application/vnd.sqlite3"
_MARK: Final = "anvil-projection"
_CHANGE_COUNTER: Final = slice(24, 28)
_LIMITS: Final = TaskLimits(memory_bytes=1 << 30, cpu_seconds=30)

ProjectionDefinition = dict[str, Any]
ProjectionReaders = dict[str, tuple[list[str], ...]]
"""The folders and rows that each reader may read, as in `row_names.SharedRows`."""
WriteProjection = Callable[[str, bytes], Awaitable[None]]


def read_definition(text: bytes) -> ProjectionDefinition:
    """Parse a projection definition from JSON. Raises `InvalidArgument` if it is invalid."""
    try:
        found = json.loads(text)
        for tables in found.values():
            for selection in tables.values():
                if selection.keys() - {"columns", "where"} or not tables:
                    raise ValueError
                [*map(str.encode, selection.get("columns", []))]
                if not all(
                    isinstance(value, str | int | float | None) for value in selection.get("where", {}).values()
                ):
                    raise ValueError
    except json.JSONDecodeError as error:
        reason = f"it must be JSON, but has an error at {describe_json_error(error)}"
        raise InvalidArgument("body", text[:80].decode(errors="replace"), reason) from error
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


def file_metadata(group: PersonalDbGroup, key: str) -> dict[str, str]:
    """Return the metadata that marks a group's projection file. It depends on the key, so a copy is not marked."""
    return {_MARK: hashlib.sha256(f"{group.uid}/{key}".encode()).hexdigest()[:32]}


def is_file_of(group: PersonalDbGroup, version: ObjectVersion) -> bool:
    return file_metadata(group, version.key).items() <= version.user_metadata.items()


def may_be_unmarked_file(version: ObjectVersion) -> bool:
    """Return whether an object has the attributes of a projection file that an earlier release wrote."""
    has_type = version.headers.content_type == CONTENT_TYPE
    return has_type and not version.user_metadata and version.size <= MAX_FILE_BYTES


def is_generated(data: bytes, tables: Iterable[str]) -> bool:
    """Return whether a SQLite file looks like a projection of these tables.

    Projections are built in memory, where SQLite counts no commits. Only the addition of a full-text table is counted.
    """
    return data[_CHANGE_COUNTER] == bytes(4) or any(f"{name}CREATE VIRTUAL TABLE".encode() in data for name in tables)


class ProjectionBuilder:
    def __init__(self, rows: GroupRows) -> None:
        self._rows = rows
        self._fork_server = ForkServer("dataplane.personaldb.decoding")

    async def close(self) -> None:
        await self._fork_server.close()

    async def write(
        self,
        group: PersonalDbGroup,
        definition: ProjectionDefinition,
        readers: ProjectionReaders,
        read: ReadPayload,
        write: WriteProjection,
    ) -> None:
        """Write all projection files for the group's current state.

        Raises `InvalidArgument` if one cannot be generated. Errors from `read` and `write` propagate.
        """
        history = await load_history(self._rows, group)
        for key, selection in definition.items():
            task = {"kind": PROJECTION, "parts": history.parts, "wanted": selection, "readers": readers}
            response = await run_task(
                self._fork_server, task, history.size, history.pieces(read), limits=_LIMITS, most=MAX_FILE_BYTES
            )
            if response[:1] != b"Y":
                reason = response[1:].decode(errors="replace") or (
                    f"to make it takes more than {_LIMITS}, or it has more than {MAX_FILE_BYTES >> 20} MiB"
                )
                raise InvalidArgument("projection", key, reason)
            await write(key, response[1:])
