"""Starts a child process of the supervisor, waits for it to report readiness, and restarts it with backoff."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import threading
import time
from collections.abc import Mapping, Sequence

from anvil.s3.backoff import Backoff
from anvil_durability.supervised_process import ProcessHandle, SupervisedProcess, start_process
from anvil_site.observability.process_statistics import zombie_status

_RESTART_BACKOFF = Backoff(first_seconds=0.1, factor=2.0, max_seconds=10.0)
_HEALTHY_AFTER_SECONDS = 60.0
"""The uptime after which a child's restart backoff is reset."""
_THREAD_EXIT_SECONDS = 1.0
"""How long the other threads of a child may take to follow its main thread."""
_POLL_SECONDS = 0.005


class _AdoptedProcess:
    """A `ProcessHandle` for a child that another process has forked."""

    def __init__(self, pid: int) -> None:
        self.pid = pid
        self._status: int | None = None

    def poll(self) -> int | None:
        if self._status is None:
            try:
                pid, status = os.waitpid(self.pid, os.WNOHANG)
            except ChildProcessError:  # The preloader was killed too early, so the child exits without serving.
                self._status = 1
            else:
                self._status = os.waitstatus_to_exitcode(status) if pid else None
        return self._status

    def wait(self, timeout: float) -> int:
        deadline = time.monotonic() + timeout
        while (status := self.poll()) is None:
            if time.monotonic() >= deadline:
                raise subprocess.TimeoutExpired(str(self.pid), timeout)
            time.sleep(_POLL_SECONDS)
        return status

    def send_signal(self, number: int, /) -> None:
        if self.poll() is None:
            os.kill(self.pid, number)


class ChildProcess(SupervisedProcess):
    """A worker or the steward.

    After `start()`, call `read_ready()` when `ready_fd` is readable, and poll `exited()`.
    """

    def __init__(
        self, name: str, program: Sequence[str], arguments: Sequence[str] = (), *, inherited: Sequence[int]
    ) -> None:
        """Define a child that runs `program` with `arguments`, `--name NAME --ready-fd N` and the given descriptors."""
        super().__init__(_RESTART_BACKOFF, _HEALTHY_AFTER_SECONDS)
        self.name = name
        self.program = tuple(program)
        self.inherited = tuple(inherited)
        self._arguments = tuple(arguments)
        self._start_fd: int | None = None
        """The socket on which an adopted process waits to be started."""
        self.last_pid = 0
        self.ready_fd: int | None = None
        """A pipe that becomes readable when the child is ready or exits.

        Unregister it from any selector before it is read or closed.
        """
        self.ready = False
        self.was_ready = False
        """Whether the child has ever been ready since the node started."""

    @property
    def is_waiting(self) -> bool:
        """Whether the child has never been started."""
        return not self._started_at

    def arguments(self, ready_fd: int) -> list[str]:
        return [*self._arguments, "--name", self.name, "--ready-fd", str(ready_fd)]

    def adopt(self, pid: int, channel: int) -> None:
        """Use a preforked process for the next start. It waits on the socket `channel`, and reports readiness there."""
        self._process, self.last_pid, self._start_fd = _AdoptedProcess(pid), pid, channel

    def start(self, environ: Mapping[str, str], secrets: bytes = b"") -> None:
        """Start the child, and write `secrets` to its standard input.

        Call this from the main thread, because the child dies with the thread that starts it.
        """
        if self._start_fd is None:
            self._spawn(environ, secrets)
        else:  # The preloader has already read the environment and the secrets.
            self.ready_fd, self._start_fd = self._start_fd, None
            with contextlib.suppress(ConnectionError):  # `exited()` reports an early exit.
                os.write(self.ready_fd, b"\0")
        self.ready = False
        self._record_start()

    def _spawn(self, environ: Mapping[str, str], secrets: bytes) -> None:
        read_end, write_end = os.pipe()
        try:
            self._process = process = start_process(
                [*self.program, *self.arguments(write_end)],
                environ,
                signal.SIGKILL,
                inherited=(*self.inherited, write_end),
                stdin=subprocess.PIPE,
            )
        except BaseException:
            os.close(read_end)
            raise
        finally:
            os.close(write_end)
        self.last_pid = process.pid
        self.ready_fd = read_end
        assert process.stdin is not None
        with contextlib.suppress(BrokenPipeError), process.stdin as pipe:  # `exited()` reports an early exit.
            pipe.write(secrets)

    def read_ready(self) -> None:
        """Read the child's readiness message, or end of file, and close the pipe."""
        if self.ready_fd is not None:
            with contextlib.suppress(ConnectionError):
                self.ready = os.read(self.ready_fd, 16) == b"ready\n"
            self.was_ready = self.was_ready or self.ready
            self.close_pipe()

    def kill(self, timeout_seconds: float) -> None:
        """Kill the child and stop tracking it. A child blocked on a hung drive exits only when the drive responds."""
        self._stop([(signal.SIGKILL, timeout_seconds)])

    def _exit_status(self, process: ProcessHandle) -> int | None:
        """Return the exit status, or None while the process runs.

        A process cannot be reaped while one of its threads waits in the kernel for a drive that hangs. It runs no code
        any more once its main thread has ended, so it counts as exited and is reaped later.
        """
        if (status := process.poll()) is not None:
            return status
        if (status := zombie_status(process.pid)) is None:
            return None
        try:
            return process.wait(_THREAD_EXIT_SECONDS)
        except subprocess.TimeoutExpired:
            return status

    def _forget_process(self) -> None:
        process, self._process, self.ready = self._process, None, False
        if isinstance(process, _AdoptedProcess) and process.poll() is None:  # It is blocked on a hung drive.
            threading.Thread(target=_reap, args=(process.pid,), name="reap-child", daemon=True).start()
        if self._start_fd is not None:
            os.close(self._start_fd)
            self._start_fd = None

    def close_pipe(self) -> None:
        if self.ready_fd is not None:
            os.close(self.ready_fd)
            self.ready_fd = None


def _reap(pid: int) -> None:
    with contextlib.suppress(ChildProcessError):
        os.waitpid(pid, 0)
