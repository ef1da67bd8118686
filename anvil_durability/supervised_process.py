"""Starts, restarts and stops the child processes of a node."""

from __future__ import annotations

import contextlib
import logging
import signal
import subprocess
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import IO, Protocol

from anvil.s3.backoff import Backoff
from anvil_durability.child_process import UnixAccount, make_preexec_fn
from dataplane.runtime.system_limits.shortages import shortage_of

logger = logging.getLogger("anvil_durability.supervised_process")

StopSteps = Iterable[tuple[signal.Signals, float]]
"""The signals to send in turn, each with the number of seconds to wait for the process to exit."""


class ProcessHandle(Protocol):
    """The part of `subprocess.Popen` that supervision needs."""

    pid: int

    def poll(self) -> int | None: ...

    def wait(self, timeout: float) -> int: ...

    def send_signal(self, number: int, /) -> None: ...


def start_process(
    command: Sequence[str | Path],
    environment: Mapping[str, str],
    death_signal: signal.Signals,
    *,
    account: UnixAccount | None = None,
    search_all_paths: bool = False,
    directory: Path | None = None,
    inherited: Sequence[int] = (),
    stdin: int = subprocess.DEVNULL,
    stdout: IO[bytes] | int | None = None,
    stderr: IO[bytes] | int | None = None,
) -> subprocess.Popen[bytes]:
    """Start a child that receives `death_signal` when the calling thread ends. See `make_preexec_fn`.

    The child has its own session, so Ctrl-C reaches only the supervisor, which stops its children in order.
    """
    return subprocess.Popen(  # noqa: S603 - callers run only the node's own programs
        command,
        stdin=stdin,
        stdout=stdout,
        stderr=stderr,
        env=environment,
        cwd=directory,
        pass_fds=inherited,
        start_new_session=True,
        preexec_fn=make_preexec_fn(death_signal, account, search_all_paths=search_all_paths),  # noqa: PLW1509
    )


def stop_process(process: ProcessHandle, steps: StopSteps) -> None:
    """Signal a process until it exits. One that is blocked on a hung drive outlives the last step, even SIGKILL."""
    for number, seconds in steps:
        process.send_signal(number)
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(seconds)
            return


class SupervisedProcess:
    """A child process that its owner polls with `exited()` and starts again when it is due.

    The first restart is immediate. Later ones follow the backoff, until the process has run for
    `healthy_after_seconds`. A subclass starts the process, assigns `_process` and calls `_record_start()`.
    """

    def __init__(self, backoff: Backoff, healthy_after_seconds: float) -> None:
        self.failures = 0
        """The number of consecutive exits that came soon after a start."""
        self.restart_at: float | None = None
        """The monotonic time at which the process should be restarted, or None unless it has exited."""
        self._backoff = backoff
        self._healthy_after_seconds = healthy_after_seconds
        self._process: ProcessHandle | None = None
        self._started_at = self._delay_seconds = 0.0

    @property
    def pid(self) -> int | None:
        return None if self._process is None else self._process.pid

    @property
    def is_due(self) -> bool:
        return self._process is None and time.monotonic() >= (self.restart_at or 0.0)

    @property
    def uptime_seconds(self) -> float:
        return time.monotonic() - self._started_at

    def exited(self) -> int | None:
        """If the process has exited since the last call, schedule its restart and return its exit status."""
        if self._process is None:
            return None
        if self.uptime_seconds >= self._healthy_after_seconds:
            self.failures, self._delay_seconds = 0, 0.0
        if (status := self._exit_status(self._process)) is not None:
            self._forget_process()
            self._schedule_restart()
        return status

    @contextlib.contextmanager
    def retrying_after_shortage(self, name: str) -> Iterator[None]:
        """Schedule another attempt if the restart in the block fails for lack of processes or open files."""
        try:
            yield
        except (OSError, RuntimeError) as error:
            if self._process is not None or (shortage := shortage_of(error)) is None:
                raise
            reason = f"{shortage.message} {shortage.value}"
            logger.error("Cannot restart a process yet", extra={"child": name, "reason": reason})
            self._schedule_restart()

    def _schedule_restart(self) -> None:
        self.restart_at = time.monotonic() + self._delay_seconds
        self.failures, self._delay_seconds = self.failures + 1, self._backoff.next_seconds(self._delay_seconds)

    def send(self, number: signal.Signals) -> None:
        if self._process is not None:
            self._process.send_signal(number)

    def _record_start(self) -> None:
        self._started_at, self.restart_at = time.monotonic(), None

    def _stop(self, steps: StopSteps) -> None:
        """Stop the process and no longer track it. This does not count as a failure."""
        if self._process is not None:
            stop_process(self._process, steps)
            self._forget_process()
        self.failures = 0

    def _exit_status(self, process: ProcessHandle) -> int | None:
        return process.poll()

    def _forget_process(self) -> None:
        self._process = None
