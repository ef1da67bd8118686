"""Keeps the database agent running, in a thread of the supervisor."""

from __future__ import annotations

import contextlib
import json
import logging
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Mapping, Sequence

from anvil_durability.child_process import python_environment
from anvil_durability.supervised_process import start_process

logger = logging.getLogger("anvil_durability.cluster.database.agent_process")

REOPEN_STATUS = 75
"""The exit status with which the agent asks the supervisor to carry out a `PendingStep`."""
_RESTART_SECONDS = 1.0
_STOP_STEPS = ((signal.SIGTERM, 29.0), (signal.SIGQUIT, 4.0), (signal.SIGKILL, 1.0))


class AgentProcess:
    """The agent's process. It has a thread because it must also be restarted while the supervisor awaits a query."""

    def __init__(
        self, module: str, arguments: Mapping[str, object], inherited: Sequence[int], on_reopen: Callable[[], None]
    ) -> None:
        """Start `python -m module`, which receives the `arguments` as JSON."""
        self._command = [sys.executable, "-P", "-m", module, json.dumps(arguments)]
        self._environment = python_environment()
        self._inherited = inherited
        self._on_reopen = on_reopen
        self._process: subprocess.Popen[bytes] | None = None
        self._lock = threading.Lock()
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, name="database-agent", daemon=True)
        self._thread.start()

    def stop(self, *, gracefully: bool) -> None:
        with self._lock:
            self._stopping.set()
        for number, seconds in _STOP_STEPS[0 if gracefully else 1 :]:
            if self._process is not None:
                with contextlib.suppress(ProcessLookupError):
                    self._process.send_signal(number)
            self._thread.join(seconds)

    def _run(self) -> None:
        while not self._stopping.is_set():
            try:
                status = self._run_once()
            except OSError, subprocess.SubprocessError:
                logger.exception("Cannot start the database agent")
            else:
                if self._stopping.is_set():
                    return
                if status == REOPEN_STATUS:
                    self._on_reopen()
                    return
                logger.error("Database agent exited", extra={"status": status})
            self._stopping.wait(_RESTART_SECONDS)

    def _run_once(self) -> int:
        with self._lock:
            if self._stopping.is_set():
                return 0
            self._process = start_process(self._command, self._environment, signal.SIGQUIT, inherited=self._inherited)
        logger.info("Process started", extra={"child": "database-agent", "child_pid": self._process.pid})
        return self._process.wait()
