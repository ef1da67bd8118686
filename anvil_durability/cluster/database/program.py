"""Runs etcd or Patroni under the database's account, with a bounded log and a backoff between restarts."""

from __future__ import annotations

import contextlib
import logging
import os
import signal
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from anvil.s3.backoff import Backoff
from anvil_durability.child_process import can_traverse, unprivileged_account
from anvil_durability.databases.binaries import find_binaries, program_environment
from anvil_durability.supervised_process import SupervisedProcess, start_process

logger = logging.getLogger("anvil_durability.cluster.database.program")

_BACKOFF = Backoff(first_seconds=0.5, factor=2.0, max_seconds=10.0)
_HEALTHY_AFTER_SECONDS = 30.0
_LOG_LIMIT_BYTES = 4 << 20
_OUTPUT_BYTES = 256 << 10


class Program(SupervisedProcess):
    """A child process. Call `start` from the main thread, because the child ends with the thread that started it."""

    def __init__(self, name: str, directory: Path, death_signal: signal.Signals) -> None:
        super().__init__(_BACKOFF, _HEALTHY_AFTER_SECONDS)
        self._name = name
        self.log = directory / f"{name.lower()}.log"
        self._death_signal = death_signal
        self._read_bytes: int | None = None

    @property
    def problem(self) -> str:
        return f"{self._name} exits repeatedly; see {self.log}." if self.failures > 1 else ""

    def start(self, command: Sequence[str], environment: Mapping[str, str], inherited: Sequence[int] = ()) -> None:
        account, needed = (
            unprivileged_account(),
            (self.log, Path(command[0]), Path(sys.prefix, "lib"), find_binaries()),
        )
        search = account is not None and not all(can_traverse(path, account) for path in needed)
        with open(self.log, "ab", opener=_open_private) as log:
            self._read_bytes = log.tell()
            self._process = start_process(
                command,
                {**program_environment(), **environment},
                self._death_signal,
                account=account,
                search_all_paths=search,
                directory=self.log.parent,
                inherited=inherited,
                stdout=log,
                stderr=log,
            )
        self._record_start()
        logger.info("Process started", extra={"child": self._name, "child_pid": self.pid})

    def new_output(self) -> str:
        """Return the end of what the process has logged since its start or the last call. Raises OSError."""
        with contextlib.suppress(FileNotFoundError), open(self.log, "rb", opener=_open_private) as log:
            size = log.seek(0, os.SEEK_END)
            log.seek(size if self._read_bytes is None else max(self._read_bytes, size - _OUTPUT_BYTES))
            output, self._read_bytes = log.read(), log.tell()
            return output.decode(errors="replace")
        return ""

    def has_exited(self) -> bool:
        """Return whether the process has exited since the last call, and schedule its restart if so."""
        if (status := self.exited()) is not None:
            extra = {"child": self._name, "status": status, "path": str(self.log)}
            logger.error("Database process exited", extra=extra)
        elif self.pid is not None:
            with contextlib.suppress(OSError):
                self._rotate_log()
        return status is not None

    def stop(self, timeout_seconds: float) -> None:
        """Ask the process to stop, and kill it after the timeout. A timeout of 0 kills it without asking."""
        graceful = [(signal.SIGTERM, timeout_seconds)] if timeout_seconds else []
        self._stop([*graceful, (signal.SIGKILL, 1.0)])

    def _rotate_log(self) -> None:
        """Copy and truncate the log, because the process keeps it open."""
        if self.log.stat().st_size > _LOG_LIMIT_BYTES:
            with open(self.log, "r+b", opener=_open_private) as log:
                log.seek(-_LOG_LIMIT_BYTES, os.SEEK_END)
                tail = log.read(_LOG_LIMIT_BYTES)
                log.truncate(0)
            self._read_bytes = 0
            with open(self.log.with_suffix(".log.1"), "wb", opener=_open_private) as previous:
                previous.write(tail)


def _open_private(path: str, flags: int) -> int:
    return os.open(path, flags | os.O_NOFOLLOW, 0o600)
