"""Reads the CPU time and memory use of a process tree from /proc. CPU time has a resolution of one tick (10 ms)."""

from __future__ import annotations

import contextlib
import os
import re
import time
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")
PAGE_BYTES = os.sysconf("SC_PAGE_SIZE")
LISTENING = "0A"
MIB = 1 << 20
SETTLE_SECONDS = 60
IDLE_SHARE = 0.1
"""A server is idle if it uses less than this fraction of a core."""


@dataclass(frozen=True, slots=True)
class Cost:
    """The cumulative CPU time and current memory use of a set of processes.

    `rss_mib` counts shared pages, such as PostgreSQL's buffers, once per process. `pss_mib` divides them among the
    processes, and `own_mib` is the PSS without shared memory.
    """

    cpu_seconds: float
    rss_mib: float
    pss_mib: float
    own_mib: float


def _statistics() -> dict[int, list[str]]:
    """Return the fields of /proc/PID/stat that follow the process name, keyed by PID."""
    found = {}
    for entry in os.listdir("/proc"):
        if entry.isdigit():
            try:
                text = Path(f"/proc/{entry}/stat").read_text()
            except OSError:  # The process has exited.
                continue
            found[int(entry)] = text.rpartition(")")[2].split()
    return found


def _family(roots: set[int], statistics: dict[int, list[str]]) -> set[int]:
    family = roots & statistics.keys()
    grew = True
    while grew:
        children = {pid for pid, fields in statistics.items() if int(fields[1]) in family}
        grew = not children <= family
        family |= children
    return family


def _pss_mib(pid: int) -> Counter[str]:
    """Return a process's `Pss` and its shared memory portion, `Pss_Shmem`."""
    try:
        text = Path(f"/proc/{pid}/smaps_rollup").read_text()
    except OSError:
        return Counter()
    return Counter(
        {name: int(kib) / 1024 for name, kib in re.findall(r"^(Pss|Pss_Shmem):\s+(\d+) kB", text, re.MULTILINE)}
    )


def measure(roots: set[int], *, memory: bool = False) -> Cost:
    """Return the totals for `roots` and their descendants. CPU time includes reaped children."""
    statistics = _statistics()
    family = _family(roots, statistics)
    ticks = sum(int(field) for pid in family for field in statistics[pid][11:15])
    rss = sum(int(statistics[pid][21]) for pid in family) * PAGE_BYTES
    pss = sum((_pss_mib(pid) for pid in family), Counter()) if memory else Counter[str]()
    return Cost(ticks / TICKS_PER_SECOND, rss / MIB, pss["Pss"], pss["Pss"] - pss["Pss_Shmem"])


def by_process(roots: set[int]) -> dict[int, tuple[str, float]]:
    """Return the name and CPU seconds of each process in the trees under `roots`, excluding reaped children."""
    statistics = _statistics()
    found = {}
    for pid in _family(roots, statistics):
        with contextlib.suppress(OSError):  # The process has exited.
            name = Path(f"/proc/{pid}/comm").read_text().strip()
            found[pid] = (name, sum(int(field) for field in statistics[pid][11:13]) / TICKS_PER_SECOND)
    return found


def children(pid: int) -> set[int]:
    return {child for child, fields in _statistics().items() if int(fields[1]) == pid}


def disk_read_bytes(roots: set[int]) -> int:
    """Return how many bytes the process trees have read from disk, as opposed to the page cache."""
    total = 0
    for pid in _family(roots, _statistics()):
        with contextlib.suppress(OSError):  # The process has exited or belongs to another user.
            total += sum(map(int, re.findall(r"\nread_bytes: (\d+)", Path(f"/proc/{pid}/io").read_text())))
    return total


def settle(
    roots: set[int], *, timeout: float = SETTLE_SECONDS, interval: float = 1.0, idle_share: float = IDLE_SHARE
) -> None:
    """Wait up to `timeout` seconds for the processes to become idle, for example after a node's startup work."""
    stop_at = time.monotonic() + timeout
    before = measure(roots).cpu_seconds
    while time.monotonic() < stop_at:
        time.sleep(interval)
        now = measure(roots).cpu_seconds
        if now - before < idle_share * interval:
            return
        before = now


def listeners(port: int) -> set[int]:
    """Return the PIDs of the processes that listen on a TCP port."""
    sockets = {name for local, _, state, name in _tcp_sockets() if state == LISTENING and local == port}
    return {int(entry) for entry in os.listdir("/proc") if entry.isdigit() and sockets & _open_files(entry)}


def accepted(client_port: int, pids: set[int]) -> set[int]:
    """Return those of `pids` that hold the server side of a client's connection."""
    sockets = {name for _, remote, _, name in _tcp_sockets() if remote == client_port}
    return {pid for pid in pids if sockets & _open_files(str(pid))}


def _tcp_sockets() -> Iterator[tuple[int, int, str, str]]:
    """Yield each TCP socket's local port, remote port, state and link target in /proc/PID/fd."""
    for table in ("/proc/net/tcp", "/proc/net/tcp6"):
        try:
            rows = Path(table).read_text().splitlines()[1:]
        except OSError:
            continue
        for row in rows:
            fields = row.split()
            local, remote = (int(address.rpartition(":")[2], 16) for address in fields[1:3])
            yield local, remote, fields[3], f"socket:[{fields[9]}]"


def _open_files(pid: str) -> set[str]:
    found = set()
    with contextlib.suppress(OSError):  # The process has exited or belongs to another user.
        for descriptor in os.listdir(f"/proc/{pid}/fd"):
            with contextlib.suppress(OSError):  # The descriptor has been closed.
                found.add(os.readlink(f"/proc/{pid}/fd/{descriptor}"))
    return found


def let_pass(seconds: float) -> None:
    """Sleep for a fixed measurement period."""
    end = time.monotonic() + seconds
    while (left := end - time.monotonic()) > 0:
        time.sleep(left)
