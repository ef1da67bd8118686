"""Creates private network namespaces, which requires root. Benchmarks use this module without pytest."""

from __future__ import annotations

import ctypes
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

_CLONE_NEWNET = 0x40000000
_OWN = "/proc/thread-self/ns/net"

_libc = ctypes.CDLL(None, use_errno=True)


class Namespace:
    """A network of its own, with nothing but a loopback interface."""

    def __init__(self) -> None:
        home = os.open(_OWN, os.O_RDONLY)
        try:
            _check(_libc.unshare(_CLONE_NEWNET))
            self._descriptor = os.open(_OWN, os.O_RDONLY)
        finally:
            _check(_libc.setns(home, _CLONE_NEWNET))
            os.close(home)
        self.run("ip", "link", "set", "lo", "up")

    @property
    def path(self) -> str:
        return f"/proc/{os.getpid()}/fd/{self._descriptor}"

    @contextmanager
    def entered(self) -> Iterator[None]:
        """The calling thread is there inside the block, with all processes and threads that it starts."""
        home = os.open(_OWN, os.O_RDONLY)
        _check(_libc.setns(self._descriptor, _CLONE_NEWNET))
        try:
            yield
        finally:
            _check(_libc.setns(home, _CLONE_NEWNET))
            os.close(home)

    def run(self, *command: str) -> str:
        with self.entered():
            return subprocess.run(command, check=True, capture_output=True, text=True).stdout

    def processes(self) -> list[int]:
        """Return the processes that were started in this namespace, including daemons that have left their parent."""
        return [pid for task in self._tasks_in("/proc") if (pid := int(task.name)) != os.getpid()]

    def close(self) -> None:
        """Release the namespace. Fail if gRPC's shared threads are in it, because later tests could not connect."""
        names = set()
        for thread in self._tasks_in("/proc/self/task"):
            with suppress(OSError):
                names.add((thread / "comm").read_text().strip())
        os.close(self._descriptor)
        assert "event_engine" not in names, "gRPC started threads in a network namespace. Use `isolated=False`."

    def _tasks_in(self, directory: str) -> list[Path]:
        identity, found = os.fstat(self._descriptor), []
        for task in Path(directory).glob("[0-9]*"):
            with suppress(OSError):
                if os.path.samestat((task / "ns/net").stat(), identity):
                    found.append(task)
        return found


def _check(result: int) -> None:
    if result != 0:
        code = ctypes.get_errno()
        raise OSError(code, os.strerror(code))
