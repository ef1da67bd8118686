"""Programs of others that tests start: where they are, and servers that run for as long as a test needs them."""

from __future__ import annotations

import os
import shutil
import signal
import socket
import subprocess
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from tests.support.process_tree import children_of, signal_all
from tests.support.waiting import wait_until

START_SECONDS = 120


def installed(program: str, package: str) -> str:
    """The program's path; `package` is Debian's that brings it."""
    found = shutil.which(program, path=f"{os.environ['PATH']}:/usr/sbin")
    assert found, f"{program} is not installed: `make test-slow` as root installs it, else apt-get install {package}"
    return found


class Program:
    """A server that was started for a test."""

    def __init__(self, command: list[str], environment: Mapping[str, str], log: Path) -> None:
        self._command = command
        self._environment = environment
        self._log = log
        self._process = self._start()

    @property
    def pid(self) -> int:
        return self._process.pid

    def _start(self) -> subprocess.Popen[bytes]:
        with self._log.open("ab") as output:
            return subprocess.Popen(
                self._command, env=self._environment, stdout=output, stderr=output, stdin=subprocess.DEVNULL
            )

    def require_alive(self) -> None:
        ended = self._process.poll()
        assert ended is None, f"{self._command[0]} ended with {ended}:\n{self._log.read_text()[-2000:]}"

    def send_signal(self, number: int) -> None:
        self._process.send_signal(number)

    def kill_and_start_again(self) -> None:
        """As when it crashes under a supervisor."""
        self.kill()
        self.start_again()

    def kill(self) -> None:
        """Nothing is finished before."""
        first = self._process.pid
        signal_all((first, *children_of(first)), signal.SIGKILL)
        self._process.wait(START_SECONDS)

    def start_again(self) -> None:
        self._process = self._start()

    @contextmanager
    def frozen(self) -> Iterator[None]:
        """Suspend the process. Connections to it still succeed, but get no response."""
        self._process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self._process.send_signal(signal.SIGCONT)

    def end(self) -> None:
        self._process.terminate()
        self._process.wait(START_SECONDS)


@contextmanager
def running(
    command: list[str], environment: Mapping[str, str], log: Path, is_up: Callable[[], bool]
) -> Iterator[Program]:
    """Starts a server, goes on when it is up, and ends it with SIGTERM."""
    program = Program(command, environment, log)

    def is_ready() -> bool:
        program.require_alive()
        return is_up()

    try:
        wait_until(is_ready, f"{command[0]} is up, see {log}", START_SECONDS)
        yield program
    finally:
        program.end()


def accepts(port: int, address: str = "127.0.0.1") -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((address, port)) == 0
