"""Filters and buffers requests for live tracing."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

WAITING_LIMIT: Final = 200
"""The maximum number of requests that a process buffers for a watcher.

Buffers are flushed every half second. Requests over the limit are only counted.
"""


@dataclass(frozen=True, slots=True)
class Wanted:
    """The filter of a live trace. An empty or zero field matches every request."""

    method: str = ""
    """An HTTP method such as GET, or an operation such as GetObject."""
    bucket: str = ""
    status: str = ""
    """A status code such as 404, or a prefix such as 4."""
    slower_ms: int = 0
    errors: bool = False

    def matches(self, line: Mapping[str, Any]) -> bool:
        """Return whether an access log entry passes the filter."""
        status = line["status"]
        return (
            (not self.method or self.method.lower() in (line["method"].lower(), line["operation"].lower()))
            and (not self.bucket or self.bucket == line["bucket"])
            and status.startswith(self.status)
            and line["duration_ms"] >= self.slower_ms
            and (not self.errors or status >= "4")
        )


@dataclass(slots=True)
class Waiting:
    """The requests buffered for one watcher."""

    lines: list[Mapping[str, Any]] = field(default_factory=list)
    left_out: int = 0


class Trace:
    """The active trace filters and their buffers in one worker."""

    def __init__(self) -> None:
        self.watched: Mapping[int, Wanted] = {}
        self._waiting: dict[int, Waiting] = {}

    def note(self, line: Mapping[str, Any]) -> None:
        for watcher, wanted in self.watched.items():
            if not wanted.matches(line):
                continue
            waiting = self._waiting.setdefault(watcher, Waiting())
            if len(waiting.lines) < WAITING_LIMIT:
                waiting.lines.append(line)
            else:
                waiting.left_out += 1

    def take(self) -> Mapping[int, Waiting]:
        taken, self._waiting = self._waiting, {}
        return taken
