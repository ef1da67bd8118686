"""Runs Patroni, and makes sure that its PostgreSQL server does not outlive it."""

from __future__ import annotations

import contextlib
import fcntl
import json
import logging
import os
import re
import signal
import sys
import threading
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import psutil

from anvil_durability.cluster.database.clients import HttpsClient, ServiceError
from anvil_durability.cluster.database.program import Program
from anvil_durability.cluster.database.state import SERVER_PORT, DatabaseFiles, socket_path
from anvil_durability.databases.ballast import ensure_ballast, free_ballast_if_needed
from anvil_durability.databases.postgres import server_pid
from anvil_durability.durable_files import write_private

logger = logging.getLogger("anvil_durability.cluster.database.patroni")

_REAP_SECONDS = 0.2
_CHECK_SECONDS = 5.0
_MAX_FAILED_CHECKS = 5
_COPYING = re.compile(r"/pg_basebackup |/pg_rewind ")
_PYTHON_VARIABLES = ("PYTHONPATH", "PYTHONPYCACHEPREFIX", "LD_LIBRARY_PATH")
_LAUNCHER = """
import socket, sys
socket.getfqdn = lambda name="": name
del sys.argv[0]
from patroni.__main__ import main
main()
"""
"""Runs Patroni without the reverse lookup of Python's HTTP server, whose result Patroni does not use.

That lookup delays every start until it times out if the name server is down, which is likely after a power loss.
"""


class PatroniServer:
    """Patroni and its descendants. The calling process must be a subreaper, because Patroni detaches PostgreSQL."""

    def __init__(self, files: DatabaseFiles, api: HttpsClient, etcd: Program) -> None:
        self.program = Program("Patroni", files.directory, signal.SIGTERM)
        self.needs_reload = False
        self.needs_restart = False
        """Whether to replace Patroni while its server keeps running. A reload does not change the etcd servers."""
        self._files = files
        self._api = api
        self._etcd = etcd
        self._configuration: Mapping[str, Any] = {}
        self._has_responded = False
        self._check_at = 0.0
        self._failed_checks = 0
        self._last_segment = ""
        threading.Thread(target=self._reap_adopted, name="reaper", daemon=True).start()

    def reap(self) -> None:
        """Stop PostgreSQL if Patroni has exited."""
        if self.program.has_exited():
            self.stop(0)

    def _reap_adopted(self) -> None:
        """Reap adopted processes, also while the main thread waits for Patroni, which takes a zombie for a server."""
        while True:
            with contextlib.suppress(ChildProcessError):
                ended = os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOWAIT)
                if ended is not None and ended.si_pid not in (self.program.pid, self._etcd.pid):
                    os.waitpid(ended.si_pid, os.WNOHANG)
                    continue
            time.sleep(_REAP_SECONDS)

    def keep_running(self, configuration: Mapping[str, Any]) -> None:
        """Start or reload Patroni."""
        if configuration != self._configuration:
            write_private(self._files.patroni_configuration, json.dumps(configuration).encode(), inherit_owner=True)
            self._configuration, self.needs_reload = configuration, True
        if self.program.is_due:
            self._start()
        elif self.needs_restart and self.program.pid is not None:
            self.program.stop(0)
            self._has_responded = False
            self._start(keeps_server=True)
        elif self.program.pid is not None and time.monotonic() >= self._check_at:
            self._check_at = time.monotonic() + _CHECK_SECONDS
            self._check_liveness()
        if self.needs_reload and self._has_responded:  # Before that, Patroni may not have a handler for the signal.
            self.program.send(signal.SIGHUP)
            self.needs_reload = False

    def stop(self, timeout_seconds: float) -> None:
        """Let Patroni shut PostgreSQL down and release the leader key, and end whatever is left after the timeout."""
        if self.program.pid is not None:
            self.program.stop(timeout_seconds)
        self._has_responded = False
        _end_processes(self._descendants())

    def stop_server_directly(self, deadline: float) -> bool:
        """Kill Patroni, shut PostgreSQL down cleanly, and return whether that has ended by the monotonic deadline.

        A Patroni that stops its server leaves its port open without answering, which delays an election by a second.
        """
        if (server := self._find_server()) is None:
            return False
        self.program.stop(0)
        with contextlib.suppress(psutil.NoSuchProcess):
            server.send_signal(signal.SIGINT)
        return not psutil.wait_procs([server], timeout=max(0.0, deadline - time.monotonic()))[1]

    def interrupt(self, timeout_seconds: float) -> None:
        """Kill Patroni, and end PostgreSQL after a brief chance to shut down cleanly, which saves a rewind.

        This touches no drive, and any thread may call it. The main thread must call `stop` afterwards.
        """
        self.program.send(signal.SIGKILL)
        servers = []
        for process in self._descendants():
            with contextlib.suppress(psutil.Error):
                if process.name() == "postgres" and process.ppid() == os.getpid():
                    process.send_signal(signal.SIGINT)
                    servers.append(process)
        psutil.wait_procs(servers, timeout=timeout_seconds)
        _end_processes(self._descendants())

    def _start(self, *, keeps_server: bool = False) -> None:
        lock = os.open(self._files.directory, os.O_RDONLY | os.O_DIRECTORY)
        try:
            if not keeps_server:
                self._end_orphaned_server()
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            if not keeps_server:
                (self._files.data / "postmaster.pid").unlink(missing_ok=True)
                Path(f"{socket_path(self._files.sockets, SERVER_PORT)}.lock").unlink(missing_ok=True)
            free_ballast_if_needed(self._files.directory)
            ensure_ballast(self._files.directory)
            _forget_configuration_path(self._files.data)
            environment = {name: os.environ[name] for name in _PYTHON_VARIABLES if name in os.environ}
            environment |= {"PGHOST": str(self._files.sockets), "HOME": str(self._files.directory)}
            command = [sys.executable, "-P", "-c", _LAUNCHER, "patroni", str(self._files.patroni_configuration)]
            self.program.start(command, environment, [lock])
            self.needs_reload, self.needs_restart, self._failed_checks = False, False, 0
        except BlockingIOError:
            return  # The Patroni of a killed agent is still shutting down.
        finally:
            os.close(lock)

    def _end_orphaned_server(self) -> None:
        """End a server that is left because the previous agent was killed."""
        with contextlib.suppress(psutil.Error):
            if (server := self._find_server()) is not None:
                _end_processes([server, *server.children()])

    def _find_server(self) -> psutil.Process | None:
        with contextlib.suppress(OSError, ValueError, IndexError, psutil.Error):
            pid = abs(int((self._files.data / "postmaster.pid").read_text().split()[0]))
            server, files = psutil.Process(pid), self._files
            is_named = not {str(files.data), files.anchored(files.data)}.isdisjoint(server.cmdline())
            if server.name() == "postgres" and (is_named or pid == server_pid(files.directory)):
                return server
        return None

    def _check_liveness(self) -> None:
        try:
            self._api.call("/liveness")
        except ServiceError as error:
            self._failed_checks += self._has_responded  # Patroni opens its port only after it has reached etcd.
            if self._failed_checks >= _MAX_FAILED_CHECKS:
                logger.error("Restarting Patroni, because it does not respond", extra={"reason": str(error)})
                self.stop(0)
        else:
            self._has_responded, self._failed_checks = True, 0

    def forget_progress(self) -> None:
        self._last_segment = ""

    def is_catching_up(self) -> bool:
        """Return whether the database is being copied or rewound, or has replayed new WAL since the last call."""
        titles, previous = self._titles(), self._last_segment
        self._last_segment = max([previous, *re.findall(r"recovering ([0-9A-F]{24})", titles)])
        return self._last_segment != previous or bool(_COPYING.search(titles))

    def is_copying(self) -> bool:
        """Return whether the database is being copied or rewound."""
        return bool(_COPYING.search(self._titles()))

    def _titles(self) -> str:
        titles = ""
        for process in self._descendants():
            with contextlib.suppress(psutil.Error):
                titles += " ".join(process.cmdline()) + "\n"
        return titles

    def _descendants(self) -> list[psutil.Process]:
        """Return the processes of Patroni and PostgreSQL. Unlike the forwarders, they have left the agent's session."""
        found = []
        for process in psutil.Process().children(recursive=True):
            with contextlib.suppress(ProcessLookupError):
                if process.pid != self._etcd.pid and os.getsid(process.pid) != os.getsid(0):
                    found.append(process)
        return found


def _forget_configuration_path(data: Path) -> None:
    """Remove the path of an earlier anchor from the server's last options, which Patroni reuses for crash recovery."""
    with contextlib.suppress(OSError):  # If that recovery fails, the node copies the database again.
        options = (file := data / "postmaster.opts").read_bytes()
        if (kept := re.sub(rb' "--config-file=[^"]*"', b"", options)) != options:
            write_private(file, kept, inherit_owner=True)


def _end_processes(processes: list[psutil.Process]) -> None:
    """End the processes. PostgreSQL gets an immediate shutdown, which does not publish commits that still wait."""
    for number in (signal.SIGQUIT, signal.SIGKILL):
        for process in processes:
            with contextlib.suppress(psutil.Error):
                process.send_signal(number if process.name() == "postgres" else signal.SIGKILL)
        _, processes = psutil.wait_procs(processes, timeout=1.0)
