"""File operations with a deadline, for processes that must go on while a drive hangs.

A system call on a hung drive cannot be interrupted, so each call runs in a daemon thread that is abandoned at the
deadline. Until that thread returns, further calls for the same path fail at once. This bounds the number of threads
and keeps a late write from overtaking a newer one.
"""

from __future__ import annotations

import errno
import os
import time
from collections.abc import Callable, Iterable
from concurrent.futures import Future, wait
from pathlib import Path
from typing import Any

from dataplane.runtime.daemon_thread import start_in_daemon

TIMEOUT_SECONDS = 5.0
START_TIMEOUT_SECONDS = 30.0
"""The timeout at startup, when drives may have to spin up first."""
_PROBE_FILE = ".write-probe"

_abandoned: dict[Future[Any], Path] = {}
"""The calls that have missed their deadline and still run."""


class DriveTimeout(OSError):
    """The drive did not respond in time."""

    def __init__(self) -> None:
        super().__init__(errno.ETIMEDOUT, "the drive does not respond")


class DriveCall[T]:
    """A call of `function(path)` that starts immediately in a background thread."""

    def __init__(self, path: Path, function: Callable[[Path], T]) -> None:
        self._path = path
        is_free = path not in _abandoned.copy().values()
        self._future = start_in_daemon("drive-call", lambda: function(path)) if is_free else None

    def is_done(self, timeout_seconds: float) -> bool:
        """Wait for the call, without abandoning it if it takes longer."""
        return self._future is None or bool(wait([self._future], max(0.0, timeout_seconds)).done)

    def outcome(self, timeout_seconds: float) -> T | OSError:
        """Wait for the result or the OSError of the call. Other exceptions are raised."""
        if self._future is None:
            return DriveTimeout()
        if not self.is_done(timeout_seconds):
            _abandoned[self._future] = self._path
            self._future.add_done_callback(lambda future: _abandoned.pop(future, None))
            return DriveTimeout()
        try:
            return self._future.result()
        except OSError as error:
            return error


def call_on_drives[T](
    paths: Iterable[Path], function: Callable[[Path], T], timeout_seconds: float = TIMEOUT_SECONDS
) -> dict[Path, T | OSError]:
    """Call `function` for all paths in parallel, and return each result or OSError by path."""
    deadline = time.monotonic() + timeout_seconds
    calls = {path: DriveCall(path, function) for path in paths}
    return {path: call.outcome(deadline - time.monotonic()) for path, call in calls.items()}


def call_on_drive[T](path: Path, function: Callable[[Path], T], timeout_seconds: float = TIMEOUT_SECONDS) -> T:
    """Return `function(path)`. Raises its OSError, or `DriveTimeout`."""
    outcome = DriveCall(path, function).outcome(timeout_seconds)
    if isinstance(outcome, OSError):
        raise outcome
    return outcome


def probe_writes(path: Path) -> None:
    """Write and sync a small file in the directory. Raises OSError, unless the drive is merely full."""
    try:
        descriptor = os.open(path / _PROBE_FILE, os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW, 0o600)
        try:
            os.write(descriptor, b"\0")
            os.fdatasync(descriptor)
        finally:
            os.close(descriptor)
            (path / _PROBE_FILE).unlink(missing_ok=True)
    except OSError as error:
        if error.errno not in (errno.ENOSPC, errno.EDQUOT):
            raise


def free_bytes(path: Path) -> int:
    """Return the space that an unprivileged account can still use on the drive. Raises OSError."""
    space = os.statvfs(path)
    return space.f_bavail * space.f_frsize


def describe_os_error(error: OSError) -> str:
    """Return the reason of a failed call, for use inside a sentence."""
    reason = error.strerror or str(error)
    return reason[0].lower() + reason[1:] if error.strerror else reason
