"""Shares directory fsyncs between threads that change the same directory.

A rename is durable once its directory has been synced. Writers that arrive during a sync wait for the next one and
share it, since a sync covers all changes made before it began.

A later sync never makes up for a failed one. The kernel reports a lost write only once, on descriptors that were open
at the time, and then treats the data as clean. The directory is therefore opened before it is changed, and a failure is
reported to every writer whose change may have been lost.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Iterator
from contextlib import contextmanager


class _SyncState:
    """The sync state of one directory: the numbers of started and finished syncs, and of the last that failed."""

    __slots__ = ("descriptor", "failed", "failure", "finished", "running", "started", "users")

    def __init__(self, descriptor: int) -> None:
        self.descriptor = descriptor
        self.started = 0
        self.finished = 0
        self.failed = 0
        self.failure: OSError | None = None
        self.running = False
        self.users = 0


class DirectoryChange:
    """A handle for a directory change in progress."""

    __slots__ = ("_entered", "_owner", "_state")

    def __init__(self, owner: DirectorySync, state: _SyncState) -> None:
        self._owner = owner
        self._state = state
        self._entered = state.finished

    @property
    def descriptor(self) -> int:
        """The directory's file descriptor. `sync` covers changes made through it, even if its path has been reused."""
        return self._state.descriptor

    def sync(self) -> None:
        """Wait for a sync that starts after this call. Raises OSError if any sync has failed since the change began."""
        self._owner._wait_or_run(self._state, self._entered)


class DirectorySync:
    """Coordinates directory syncs. It is thread-safe, and holds a directory open only while it is being changed."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._states: dict[str, _SyncState] = {}

    @contextmanager
    def changing(self, path: str) -> Iterator[DirectoryChange]:
        """Open a directory and yield a `DirectoryChange`. Modify the directory through its descriptor, then call its
        `sync`.

        Raises OSError if the directory does not exist. If it turns out to have been removed, call `forget` before
        retrying.
        """
        with self._changed:
            state = self._states.get(path)
            if state is None:
                state = self._states[path] = _SyncState(os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC))
            state.users += 1
            change = DirectoryChange(self, state)
        try:
            yield change
        finally:
            with self._changed:
                state.users -= 1
                last = state.users == 0
                if last and self._states.get(path) is state:
                    del self._states[path]
            if last:
                os.close(state.descriptor)

    def forget(self, path: str) -> None:
        """Invalidate the descriptor of a removed directory, so that the next caller opens the path again."""
        with self._changed:
            self._states.pop(path, None)

    def sync(self, path: str) -> None:
        """Make all earlier changes to a directory durable."""
        with self.changing(path) as change:
            change.sync()

    def _wait_or_run(self, state: _SyncState, entered: int) -> None:
        with self._changed:
            needed = state.started + 1
        while True:
            with self._changed:
                self._changed.wait_for(lambda: state.finished >= needed or not state.running)
                if state.failed > entered:
                    assert state.failure is not None
                    raise OSError(state.failure.errno, state.failure.strerror) from state.failure
                if state.finished >= needed:
                    return
                state.running = True
                state.started += 1
                current = state.started
            failure: OSError | None = None
            try:
                os.fsync(state.descriptor)
            except OSError as error:
                failure = error
            with self._changed:
                state.running = False
                state.finished = current
                if failure is not None:
                    state.failed, state.failure = current, failure
                self._changed.notify_all()
