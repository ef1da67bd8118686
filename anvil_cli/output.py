"""Prints command output as text or JSON, and shows transfer progress on a terminal.

Results go to standard output and everything else to standard error. The progress bar is one formatted line, which
does not justify the start-up time of a library.
"""

from __future__ import annotations

import json
import math
import sys
import threading
import time
from datetime import UTC, datetime
from typing import Final

from anvil_cli.names import escape_unprintable
from dataplane.runtime.sizes import format_size

_REDRAW_SECONDS: Final = 0.1
_BAR_WIDTH: Final = 24


def readable_size(count: float) -> str:
    """Format a size with at most three digits before the decimal point, so that columns stay aligned."""
    return format_size(count, threshold=999.5)


def counted(count: int, noun: str) -> str:
    return f"{count:,} {noun}{'' if count == 1 else 's'}"


def iso_time(seconds: float) -> str:
    return datetime.fromtimestamp(seconds, UTC).isoformat().replace("+00:00", "Z")


def progress_bar(done: int, total: int | None, seconds: float) -> str:
    """Format the progress line. `total` is None while more work is still being discovered."""
    rate = done / seconds if seconds else 0.0
    if total is None:
        return f"{readable_size(done)}, {readable_size(rate)}/s"
    share = min(1.0, done / total) if total else 1.0
    filled = "#" * int(share * _BAR_WIDTH)
    left = f", {(total - done) / rate:.0f} s left" if rate and total > done >= total / 1000 else ""
    return f"[{filled:-<{_BAR_WIDTH}}] {share:4.0%} of {readable_size(total)}, {readable_size(rate)}/s{left}"


def _json_line(fields: object) -> str:
    """Serialize to one line of JSON. Non-ASCII text is escaped only if the line contains unprintable characters."""
    line = json.dumps(fields, ensure_ascii=False)
    return line if line.isprintable() else json.dumps(fields)


class CommandOutput:
    """A thread-safe writer for a command's results, notices and progress bar."""

    def __init__(self, *, as_json: bool, quiet: bool = False) -> None:
        self._as_json, self._quiet = as_json, quiet
        self._has_bar = sys.stderr.isatty() and not as_json and not quiet
        self._lock = threading.Lock()
        self._done, self._total, self._is_total_final = 0, 0, False
        self._started_at = time.monotonic()
        self._drawn_at = 0.0
        self._logged_at, self._log_seconds = self._started_at, math.inf
        self.has_failed = False

    def log_progress(self, seconds: float) -> None:
        """Print the progress as a line at this interval when no progress bar is shown."""
        self._log_seconds = seconds

    def result(self, line: str, **fields: object) -> None:
        """Print `line`, or `fields` in JSON mode. Names in `line` must already be escaped with `escape_unprintable`."""
        with self._lock:
            self._clear()
            sys.stdout.write((_json_line(fields) if self._as_json else line) + "\n")

    def done(self, line: str, **fields: object) -> None:
        """Print the confirmation of a completed action, unless `--quiet` is set."""
        if not self._quiet:
            self.result(line, **fields)

    def notice(self, text: str) -> None:
        with self._lock:
            self._clear()
            sys.stderr.write(f"anvil: {escape_unprintable(text)}\n")

    def left_out(self, text: str, is_fault: bool) -> None:
        self.has_failed |= is_fault
        self.notice(text)

    def failure(self, name: str, reason: object) -> None:
        self.has_failed = True
        if self._as_json:
            self.result("", name=name, status="failed", error=str(reason))
        self.notice(f"{escape_unprintable(name)}: {reason}")

    def expect(self, count: int) -> None:
        with self._lock:
            self._total += count

    def finalize_total(self) -> None:
        self._is_total_final = True

    def advance(self, count: int) -> None:
        with self._lock:
            self._done += count
            now = time.monotonic()
            if self._has_bar and now - self._drawn_at >= _REDRAW_SECONDS:
                self._drawn_at = now
                total = self._total if self._is_total_final else None
                sys.stderr.write("\r\x1b[K" + progress_bar(self._done, total, now - self._started_at))
                sys.stderr.flush()
            elif not self._has_bar and now - self._logged_at >= self._log_seconds:
                self._logged_at = now
                sys.stderr.write(f"anvil: {progress_bar(self._done, self._total, now - self._started_at)}\n")

    @property
    def done_bytes(self) -> int:
        return self._done

    def close(self) -> None:
        with self._lock:
            self._clear()
        sys.stdout.flush()

    def _clear(self) -> None:
        if self._has_bar and self._drawn_at:
            sys.stderr.write("\r\x1b[K")
            self._drawn_at = 0.0
