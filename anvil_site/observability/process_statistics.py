"""Reads the memory usage and CPU time of the supervisor and its children from /proc."""

from __future__ import annotations

import os
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

_PAGE_BYTES = os.sysconf("SC_PAGE_SIZE")
_TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")


@dataclass(frozen=True, slots=True)
class ProcessStatistics:
    """The resource usage of a process, or of the database server and its backends (shared memory counts once)."""

    name: str
    resident_bytes: int
    cpu_seconds: float


def node_processes(supervisor_pid: int) -> Iterator[ProcessStatistics]:
    """Yield statistics for the supervisor, each worker, the steward and, if present, `postgres` and `mirrors`."""
    own = _read(supervisor_pid)
    if own is not None:
        yield ProcessStatistics("supervisor", own.resident_bytes, own.cpu_seconds)
    threads = (int(name) for name in _thread_ids(supervisor_pid) if int(name) != supervisor_pid)
    programs = [found for thread in threads for pid in _children(supervisor_pid, thread) if (found := _read(pid))]
    if receivers := [program for program in programs if program.name == "pg_receivewal"]:
        resident_bytes = sum(receiver.resident_bytes for receiver in receivers)
        yield ProcessStatistics("mirrors", resident_bytes, sum(receiver.cpu_seconds for receiver in receivers))
    for pid in _children(supervisor_pid):
        process = _read(pid)
        if process is None:
            continue
        if process.name != "postgres":
            yield ProcessStatistics(process.name, process.resident_bytes, process.cpu_seconds)
            continue
        family = [process, *(member for child in _children(pid) if (member := _read(child)) is not None)]
        yield ProcessStatistics(
            "postgres",
            max(member.shared_bytes for member in family)
            + sum(member.resident_bytes - member.shared_bytes for member in family),
            sum(member.cpu_seconds for member in family),
        )


def io_totals(supervisor_pid: int) -> Counter[str]:
    """Sum the fields of /proc/PID/io, and the open descriptors as `files`, over the supervisor and its children."""
    totals: Counter[str] = Counter()
    for pid in (supervisor_pid, *_children(supervisor_pid)):
        with suppress(OSError):
            totals["files"] += len(os.listdir(f"/proc/{pid}/fd"))
            for line in Path(f"/proc/{pid}/io").read_text().splitlines():
                name, _, value = line.partition(":")
                totals[name] += int(value)
    return totals


def age_seconds(pid: int) -> float:
    """Return how long the process has been running, or 0 if it no longer exists."""
    try:
        fields = _stat_fields(pid)
    except OSError:
        return 0.0
    return max(0.0, time.clock_gettime(time.CLOCK_BOOTTIME) - int(fields[19]) / _TICKS_PER_SECOND)


def zombie_status(pid: int) -> int | None:
    """Return the exit status, as `subprocess` gives it, if the main thread has ended and the process is not reaped."""
    try:
        fields = _stat_fields(pid)
    except OSError:
        return None
    return os.waitstatus_to_exitcode(int(fields[49])) if fields[0] == "Z" else None


@dataclass(frozen=True, slots=True)
class _Process:
    name: str
    resident_bytes: int
    shared_bytes: int
    cpu_seconds: float


def _read(pid: int) -> _Process | None:
    try:
        _, resident, shared, *_ = Path(f"/proc/{pid}/statm").read_text().split()
        fields = _stat_fields(pid)
        name = Path(f"/proc/{pid}/comm").read_text().strip()
    except OSError, ValueError:
        return None
    return _Process(
        name,
        int(resident) * _PAGE_BYTES,
        int(shared) * _PAGE_BYTES,
        (int(fields[11]) + int(fields[12])) / _TICKS_PER_SECOND,
    )


def _stat_fields(pid: int) -> list[str]:
    """Return the fields of /proc/PID/stat after the name, which may contain spaces. Index 0 is field 3, the state."""
    return Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()


def _thread_ids(pid: int) -> list[str]:
    try:
        return os.listdir(f"/proc/{pid}/task")
    except OSError:
        return []


def _children(pid: int, thread: int | None = None) -> list[int]:
    try:
        return [int(child) for child in Path(f"/proc/{pid}/task/{thread or pid}/children").read_text().split()]
    except OSError:
        return []
