"""Runs etcd or Patroni under the database's account, with a bounded log and a backoff between restarts."""

from __future__ import annotations

import contextlib
import logging
import os
import signal
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

from anvil_durability.child_process import can_traverse, make_preexec_fn, unprivileged_account
from anvil_durability.databases.binaries import find_binaries, program_environment
from dataplane.runtime.backoff import Backoff

logger = logging.getLogger("anvil_durability.cluster.database.program")

_BACKOFF = Backoff(first_seconds=0.5, factor=2.0, max_seconds=10.0)
_HEALTHY_AFTER_SECONDS = 30.0
_LOG_LIMIT_BYTES = 4 << 20


class Program:
    """A child process. Call `start` from the main thread, because the child ends with the thread that started it."""

    def __init__(self, name: str, directory: Path, death_signal: signal.Signals) -> None:
        self.failures = 0
        """The number of consecutive exits that came soon after a start."""
        self._name = name
        self._log = directory / f"{name.lower()}.log"
        self._death_signal = death_signal
        self._process: subprocess.Popen[bytes] | None = None
        self._started_at = self._restart_at = self._delay_seconds = 0.0

    @property
    def pid(self) -> int | None:
        return None if self._process is None else self._process.pid

    @property
    def is_due(self) -> bool:
        return self._process is None and time.monotonic() >= self._restart_at

    @property
    def uptime_seconds(self) -> float:
        return time.monotonic() - self._started_at

    @property
    def problem(self) -> str:
        return f"{self._name} exits repeatedly; see {self._log}." if self.failures > 1 else ""

    def start(self, command: Sequence[str], environment: Mapping[str, str], inherited: Sequence[int] = ()) -> None:
        account, needed = (
            unprivileged_account(),
            (self._log, Path(command[0]), Path(sys.prefix, "lib"), find_binaries()),
        )
        search = account is not None and not all(can_traverse(path, account) for path in needed)
        with open(self._log, "ab", opener=_open_private) as log:
            self._process = subprocess.Popen(  # noqa: S603 - the command is built from the node's own configuration
                command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env={**program_environment(), **environment},
                cwd=self._log.parent,
                pass_fds=inherited,
                start_new_session=True,
                preexec_fn=make_preexec_fn(self._death_signal, account, search_all_paths=search),  # noqa: PLW1509
            )
        self._started_at = time.monotonic()
        logger.info("Process started", extra={"child": self._name, "child_pid": self.pid})

    def has_exited(self) -> bool:
        """Return whether the process has exited since the last call, and schedule its restart if so."""
        if self._process is None:
            return False
        if self.uptime_seconds >= _HEALTHY_AFTER_SECONDS:
            self.failures, self._delay_seconds = 0, 0.0
        if (status := self._process.poll()) is None:
            with contextlib.suppress(OSError):
                self._rotate_log()
            return False
        logger.error("Database process exited", extra={"child": self._name, "status": status, "path": str(self._log)})
        self._process, self._restart_at = None, time.monotonic() + self._delay_seconds
        self.failures, self._delay_seconds = self.failures + 1, _BACKOFF.next_seconds(self._delay_seconds)
        return True

    def send(self, number: signal.Signals) -> None:
        if self._process is not None:
            self._process.send_signal(number)

    def stop(self, timeout_seconds: float) -> None:
        """Ask the process to stop, and kill it after the timeout."""
        for number, seconds in ((signal.SIGTERM, timeout_seconds), (signal.SIGKILL, 1.0)):
            if self._process is not None and seconds:
                self._process.send_signal(number)
                with contextlib.suppress(subprocess.TimeoutExpired):
                    self._process.wait(seconds)
        self._process, self.failures = None, 0

    def _rotate_log(self) -> None:
        """Copy and truncate the log, because the process keeps it open."""
        if self._log.stat().st_size > _LOG_LIMIT_BYTES:
            with open(self._log, "r+b", opener=_open_private) as log:
                log.seek(-_LOG_LIMIT_BYTES, os.SEEK_END)
                tail = log.read(_LOG_LIMIT_BYTES)
                log.truncate(0)
            with open(self._log.with_suffix(".log.1"), "wb", opener=_open_private) as previous:
                previous.write(tail)


def _open_private(path: str, flags: int) -> int:
    return os.open(path, flags | os.O_NOFOLLOW, 0o600)
