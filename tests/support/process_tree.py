"""Inspects and signals processes. One can exit at any moment, and then has no name, command line or children."""

from __future__ import annotations

import os
import signal
from collections.abc import Collection, Iterable
from contextlib import suppress
from pathlib import Path


def name_of(pid: int) -> str:
    return _read(pid, "comm").strip()


def command_line_of(pid: int) -> str:
    return _read(pid, "cmdline").replace("\0", " ")


def children_of(pid: int) -> list[int]:
    """Return the processes that the main thread has started."""
    return [int(child) for child in _read(pid, f"task/{pid}/children").split()]


def descendants_of(pid: int) -> list[int]:
    return [each for child in children_of(pid) for each in (child, *descendants_of(child))]


def family_of(pid: int) -> list[int]:
    """Return the process and its descendants, including those that other threads have started."""
    try:
        threads = os.listdir(f"/proc/{pid}/task")
    except FileNotFoundError, ProcessLookupError:
        return []
    children = [int(child) for thread in threads for child in _read(pid, f"task/{thread}/children").split()]
    return [pid, *(member for child in children for member in family_of(child))]


def signal_all(pids: Iterable[int], number: int) -> None:
    """Send a signal to those of the processes that still exist."""
    for pid in pids:
        with suppress(ProcessLookupError):
            os.kill(pid, number)


def _read(pid: int, name: str) -> str:
    try:
        return Path(f"/proc/{pid}/{name}").read_text()
    except FileNotFoundError, ProcessLookupError:
        return ""


def freeze_family(pid: int) -> set[int]:
    """Stop a process and its descendants, so that none reacts to what happens to another, and return them."""
    stopped: set[int] = set()
    while more := {*family_of(pid)} - stopped:
        signal_all(more, signal.SIGSTOP)
        stopped |= more
    return stopped


def writes_database_in(pid: int, stores: Collection[Path]) -> bool:
    """Return whether a process is part of a database or a mirror in one of the stores."""
    try:
        paths = [Path(text) for text in (os.readlink(f"/proc/{pid}/cwd"), *_read(pid, "cmdline").split("\0"))]
    except OSError:
        return False
    is_writer = name_of(pid) in ("postgres", "etcd", "pg_receivewal")
    return is_writer and any(path.is_relative_to(store) for path in paths for store in stores)
