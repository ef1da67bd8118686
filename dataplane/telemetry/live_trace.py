"""Filters and buffers requests for live tracing."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import ip_address, ip_network
from typing import Any, Final

MAX_BUFFERED: Final = 200
"""The maximum number of requests that a process buffers for a watcher.

Buffers are flushed every half second. Requests over the limit are only counted.
"""


@dataclass(frozen=True, slots=True)
class TraceFilter:
    """The filter of a live trace. An empty or zero field matches every request."""

    method: str = ""
    """An HTTP method such as GET, or an operation such as GetObject."""
    bucket: str = ""
    status: str = ""
    """A status code such as 404, or a prefix such as 4."""
    slower_ms: int = 0
    errors: bool = False
    client: str = ""
    """An IP network in CIDR notation."""
    access_key: str = ""
    app: str = ""
    """The name of an app, optionally with its tenant as TENANT/NAME."""
    app_keys: Sequence[str] = ()
    """The app's access keys, which identify its requests if they fail authentication."""

    def matches(self, line: Mapping[str, Any]) -> bool:
        """Return whether an access log entry passes the filter."""
        status = line["status"]
        return (
            (not self.method or self.method.lower() in (line["method"].lower(), line["operation"].lower()))
            and (not self.bucket or self.bucket == line["bucket"])
            and status.startswith(self.status)
            and line["duration_ms"] >= self.slower_ms
            and (not self.errors or status >= "4")
            and (not self.access_key or self.access_key == line["access_key"])
            and (not self.app or self._matches_app(line))
            and (not self.client or self._matches_client(line["client"]))
        )

    def _matches_app(self, line: Mapping[str, Any]) -> bool:
        if line["app"] is None:
            return line["access_key"] in self.app_keys
        return self.app in (line["app"], f"{line['tenant']}/{line['app']}")

    def _matches_client(self, address: str) -> bool:
        try:
            return ip_address(address) in ip_network(self.client)
        except ValueError:  # The request did not arrive over IP.
            return False


@dataclass(slots=True)
class TraceBuffer:
    """The requests buffered for one watcher."""

    lines: list[Mapping[str, Any]] = field(default_factory=list)
    left_out: int = 0


class LiveTrace:
    """The active trace filters and their buffers in one worker."""

    def __init__(self) -> None:
        self.watched: Mapping[int, TraceFilter] = {}
        self._waiting: dict[int, TraceBuffer] = {}

    def note(self, line: Mapping[str, Any]) -> None:
        for watcher, trace_filter in self.watched.items():
            if not trace_filter.matches(line):
                continue
            buffer = self._waiting.setdefault(watcher, TraceBuffer())
            if len(buffer.lines) < MAX_BUFFERED:
                buffer.lines.append(line)
            else:
                buffer.left_out += 1

    def take(self) -> Mapping[int, TraceBuffer]:
        taken, self._waiting = self._waiting, {}
        return taken
