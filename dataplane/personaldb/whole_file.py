"""Rebuilds a group's SQLite file from its entries, as a new device would receive it."""

from __future__ import annotations

from importlib.util import find_spec
from typing import Final

from anvil.personaldb.format.entries import WHOLE_FILE
from dataplane.errors import InvalidArgument
from dataplane.personaldb.postgres.group_rows import GroupRows, PersonalDbGroup
from dataplane.personaldb.stored_history import ReadPayload, load_history
from dataplane.runtime.sandbox.fork_server import ForkServer
from dataplane.runtime.sandbox.task_protocol import WALL_SECONDS, TaskLimits, run_task

_BASE_MEMORY_BYTES: Final = 1 << 30
_MEMORY_PER_BYTE: Final = 8
"""The process holds the entries, the database with its indexes, and copies of both."""


async def build_file(sandbox: ForkServer, rows: GroupRows, group: PersonalDbGroup, read: ReadPayload) -> bytes:
    """Return the content of the file. Raises `InvalidArgument` if it cannot be built. Errors from `read` propagate."""
    if find_spec("apsw") is None:
        raise InvalidArgument("group", group.uid, "reading it needs `pip install 'anvil-store[personaldb]'`.")
    history = await load_history(rows, group)
    limits = TaskLimits(_BASE_MEMORY_BYTES + _MEMORY_PER_BYTE * history.size, WALL_SECONDS)
    task = {"kind": WHOLE_FILE, "parts": history.parts}
    response = await run_task(
        sandbox, task, history.size, history.pieces(read), limits=limits, most=limits.memory_bytes
    )
    if response[:1] != b"Y":
        reason = response[1:].decode(errors="replace") or f"to rebuild it takes more than {limits}"
        raise InvalidArgument("group", group.uid, f"{reason}. Take the file from one of its devices.")
    return response[1:]
