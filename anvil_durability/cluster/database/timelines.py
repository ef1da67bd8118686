"""Makes a promotion skip the timelines that other nodes have begun.

PostgreSQL takes the first number for which it finds no history file. If a node fails just after its promotion, the next
one may have no such file and begin a different timeline with the same number. Neither PostgreSQL nor Patroni could tell
the two apart, so the copies on the first would never be rewound. A placeholder file makes PostgreSQL skip the number.
"""

from __future__ import annotations

import re
from pathlib import Path

from anvil_durability.durable_files import write_private

_HISTORY_NAME = re.compile(r"([0-9A-F]{8})\.history")


class TimelineFiles:
    """The history files in a node's WAL directory. Methods raise OSError."""

    def __init__(self, directory: Path, node: str) -> None:
        self._directory = directory
        self._placeholder = f"# {node} has skipped this timeline.\n".encode()

    def newest(self) -> int:
        matches = (_HISTORY_NAME.fullmatch(path.name) for path in self._directory.iterdir())
        return max((int(match[1], 16) for match in matches if match), default=1)

    def skip_to(self, timeline: int) -> None:
        """Make the next promotion begin this timeline."""
        for skipped in range(self.newest() + 1, timeline):
            write_private(self._path(skipped), self._placeholder, inherit_owner=True)

    def undo_skipping(self) -> None:
        """Delete the placeholders of a promotion that did not happen. They would keep the server from starting."""
        while (path := self._path(self.newest())).exists() and path.read_bytes() == self._placeholder:
            path.unlink()

    def _path(self, timeline: int) -> Path:
        return self._directory / f"{timeline:08X}.history"
