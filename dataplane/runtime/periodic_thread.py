"""Repeats blocking work in a thread, and counts its runs for `anvil_job_runs_total`."""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable
from enum import StrEnum

from dataplane.runtime.run_counts import count_run


class RunOutcome(StrEnum):
    DONE = "done"
    FAILED = "failed"
    SKIPPED = "skipped"
    """There was nothing to do. Such a run is not counted."""


class PeriodicThread:
    """A daemon thread, which cannot hold up a shutdown if a drive or the database does not respond."""

    def __init__(
        self,
        name: str,
        run: Callable[[], RunOutcome],
        interval_seconds: float,
        *,
        logger: logging.Logger,
        failure_message: str,
        on_stop: Callable[[], object] | None = None,
        count: Callable[[str, str], None] = count_run,
    ) -> None:
        """Define the job `name`. An exception from `run` is logged with `failure_message` and does not end the loop.

        The thread calls `on_stop` before it ends. `count` receives the name and outcome of each run. Its default
        publishes only the supervisor's counts, so other processes must pass their own.
        """
        self.interval_seconds = interval_seconds
        """The pause between two runs. A run may change it."""
        self._name = name
        self._run = run
        self._logger = logger
        self._failure_message = failure_message
        self._on_stop = on_stop
        self._count = count
        self._stopping = threading.Event()
        self._thread: threading.Thread | None = None

    @property
    def is_stopping(self) -> bool:
        return self._stopping.is_set()

    def start(self, *, immediately: bool = False) -> None:
        """Start the thread. The first run follows one interval, unless `immediately` is set."""
        pause_seconds = 0.0 if immediately else self.interval_seconds
        self._thread = threading.Thread(target=self._repeat, args=(pause_seconds,), name=self._name, daemon=True)
        self._thread.start()

    def stop(self, wait_seconds: float = 0.0) -> None:
        """Ask the thread to end after its current run, and wait for that for at most `wait_seconds`."""
        self._stopping.set()
        if wait_seconds and self._thread is not None:
            self._thread.join(wait_seconds)

    def _repeat(self, pause_seconds: float) -> None:
        while not self._stopping.wait(pause_seconds):
            try:
                outcome = self._run()
            except Exception:
                self._logger.exception(self._failure_message)
                outcome = RunOutcome.FAILED
            if outcome is not RunOutcome.SKIPPED:
                self._count(self._name, outcome.value)
            pause_seconds = self.interval_seconds
        if self._on_stop is not None:
            self._on_stop()
