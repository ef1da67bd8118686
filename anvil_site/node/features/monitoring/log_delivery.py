"""Copies this node's log lines to the regional database, so that the console on any node can show them."""

from __future__ import annotations

import asyncio
import json
import logging
from datetime import datetime
from pathlib import Path
from typing import Any, Final

from anvil_site.observability.log_files import has_files, read_rotated_lines, rotate_files
from dataplane.errors import DomainError
from dataplane.metadata.statistics.log_rows import LogLine, LogRows
from dataplane.tasks.registry import PeriodicJob

INTERVAL_SECONDS: Final = 2.0
BATCH_SIZE: Final = 1000
_LEVELS: Final = logging.getLevelNamesMapping()
_STANDARD_FIELDS: Final = ("timestamp", "process", "level", "message", "pid")


class NodeLogShipper:
    """The per-node job that delivers spooled log lines. It runs no queries while nothing is logged."""

    def __init__(self, rows: LogRows, node: str, directory: Path) -> None:
        self._rows = rows
        self._node = node
        self._directory = directory
        self._delivered = 0
        """The number of lines set aside that are already stored. A retry skips them."""

    def periodic_job(self) -> PeriodicJob:
        return PeriodicJob("log-lines", self.run, INTERVAL_SECONDS, is_aligned=True)

    async def run(self) -> None:
        """Store the lines that the previous run set aside. A crash just afterwards can cause duplicates."""
        if not await asyncio.to_thread(has_files, self._directory):
            return
        lines = await asyncio.to_thread(
            lambda: [line for raw in read_rotated_lines(self._directory) if (line := parse_log_line(raw))]
        )
        try:
            for start in range(self._delivered, len(lines), BATCH_SIZE):
                await self._rows.add(self._node, lines[start : start + BATCH_SIZE])
                self._delivered = min(start + BATCH_SIZE, len(lines))
            await self._rows.clean(self._node, lines)
        except DomainError:
            return  # Keep the files until the database is back. Other jobs log the outage.
        self._delivered = 0
        await asyncio.to_thread(rotate_files, self._directory)


def parse_log_line(raw: bytes) -> LogLine | None:
    """Parse a JSON log line. Return None if it is malformed, such as when a crash or full drive truncated it."""
    try:
        found: dict[str, Any] = json.loads(raw.replace(b"\\u0000", b"\\ufffd"))
        return LogLine(
            datetime.fromisoformat(found["timestamp"]),
            str(found["process"]),
            _LEVELS.get(str(found["level"]).upper(), logging.INFO),
            str(found["message"]),
            {name: value for name, value in found.items() if name not in _STANDARD_FIELDS},
        )
    except ValueError, KeyError, TypeError, AttributeError:
        return None
