"""Keeps a lasting state, such as a missing drive or an unreachable database, from filling the log.

A warning or error that keeps recurring is logged a few times, and then at growing intervals with the field `repeats`,
which counts the lines that were left out. After a minute without it, it counts as new.
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable, Hashable
from dataclasses import dataclass
from typing import Final

from dataplane.runtime.sized_cache import SizedCache

SAME_LINES: Final = 3
"""How often the same line is logged before its repetitions are only counted."""
SIMILAR_LINES: Final = 100
"""How many different lines one statement in the source may log in a minute."""
QUIET_SECONDS: Final = 60.0
MAX_INTERVAL_SECONDS: Final = 3600.0
_TRACKED_BYTES: Final = 2 << 20
_STANDARD_FIELDS: Final = frozenset({*vars(logging.makeLogRecord({})), "message", "asctime", "repeats"})
_REQUEST_FIELDS: Final = frozenset({"request_id", "shard", "segment", "attempt", "operation"})
_OBJECT_FIELDS: Final = frozenset({"blob", "key", "version", "upload"})
"""These fields tell errors apart, because each may be a separate loss, but not warnings."""


@dataclass(slots=True)
class _History:
    allowed: int
    interval_seconds: float
    period_end: float
    seen_at: float
    left_out: int = 0


class RepeatFilter(logging.Filter):
    """A filter for one handler. It passes everything below WARNING."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        super().__init__()
        self._clock = clock
        self._lock = threading.Lock()
        self._histories: SizedCache[_History] = SizedCache(_TRACKED_BYTES)

    def filter(self, record: logging.LogRecord) -> bool:
        if record.levelno < logging.WARNING:
            return True
        statement, content = (record.pathname, record.lineno), _content(record)
        with self._lock:
            now = self._clock()
            same = self._history((statement, content), SAME_LINES, now)
            similar = self._history(statement, SIMILAR_LINES, now)
            if now >= similar.period_end:
                similar.allowed, similar.period_end = SIMILAR_LINES, now + QUIET_SECONDS
            if now >= same.period_end:
                same.interval_seconds = min(2 * same.interval_seconds, MAX_INTERVAL_SECONDS)
                same.allowed, same.period_end = max(1, same.allowed), now + same.interval_seconds
            for history in (same, similar):
                if not history.allowed:
                    history.left_out += 1
                    return False
            if repeats := same.left_out + similar.left_out:
                record.repeats = repeats
            for history in (same, similar):
                history.allowed, history.left_out = history.allowed - 1, 0
            return True

    def _history(self, key: Hashable, allowed: int, now: float) -> _History:
        history = self._histories.get(key)
        if history is None or now - history.seen_at > QUIET_SECONDS:
            history = _History(allowed, QUIET_SECONDS, now + QUIET_SECONDS, now, history.left_out if history else 0)
            self._histories.put(key, history)
        history.seen_at = now
        return history


def _content(record: logging.LogRecord) -> int:
    """Return a hash of what the record says, without the details of a single request."""
    fields = {name: value for name, value in vars(record).items() if name not in _STANDARD_FIELDS}
    ignored = _REQUEST_FIELDS if record.levelno >= logging.ERROR else _REQUEST_FIELDS | _OBJECT_FIELDS
    if record.exc_info and "request_id" in fields:
        ignored = frozenset()  # The client has been told to look for its request's ID.
    kept = [(name, value) for name, value in fields.items() if name not in ignored]
    text = f"{record.msg} {record.args} {kept} {record.exc_info and record.exc_info[1]!r}"
    if "blob" in ignored and "blob" in fields:
        text = text.replace(str(fields["blob"]), "")
    return hash(text)
