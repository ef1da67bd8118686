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
_PLACEHOLDER = b"# This timeline was skipped.\n"


class TimelineFiles:
    """The history files in a node's WAL directory. Methods raise OSError."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory

    def newest(self) -> int:
        matches = (_HISTORY_NAME.fullmatch(path.name) for path in self._directory.iterdir())
        return max((int(match[1], 16) for match in matches if match), default=1)

    def skip_to(self, timeline: int) -> None:
        """Make the next promotion begin this timeline."""
        for skipped in range(self.newest() + 1, timeline):
            write_private(self._path(skipped), _PLACEHOLDER, inherit_owner=True)

    def undo_skipping(self) -> None:
        """Delete the placeholders that no real timeline follows, because they keep a server from starting.

        A promotion that did not happen leaves them, and so does a standby that stops while it fetches the files.
        """
        while (path := self._path(self.newest())).exists() and path.read_bytes() == _PLACEHOLDER:
            path.unlink()

    def follows_gap(self, timeline: int) -> bool:
        """Return whether the timeline's parent has another number than the preceding one."""
        entries = self._path(timeline).read_bytes().splitlines() if self._path(timeline).exists() else []
        parents = [int(match[0]) for entry in entries if (match := re.match(rb"\d+", entry))]
        return bool(parents) and parents[-1] != timeline - 1

    def _path(self, timeline: int) -> Path:
        return self._directory / f"{timeline:08X}.history"
