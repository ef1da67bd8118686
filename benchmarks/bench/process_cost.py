"""What a server costs: CPU time and memory of a process and everything below it, read from /proc.

Knows Linux, not what the processes are. CPU time has the kernel's tick (10 ms) as its grain.
"""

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
"""Of one core."""


@dataclass(frozen=True, slots=True)
class Cost:
    """CPU seconds since the processes began, and their memory now.

    `rss_mib` counts shared pages (PostgreSQL's buffers) once per process; `pss_mib` shares them out, and `own_mib` is
    what remains of it without shared memory.
    """

    cpu_seconds: float
    rss_mib: float
    pss_mib: float
    own_mib: float


def _statistics() -> dict[int, list[str]]:
    """Fields of /proc/PID/stat after the name, by pid."""
    found = {}
    for entry in os.listdir("/proc"):
        if entry.isdigit():
            try:
                text = Path(f"/proc/{entry}/stat").read_text()
            except OSError:  # gone since the listing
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
    """`Pss`, and the part of it that is shared memory, `Pss_Shmem`."""
    try:
        text = Path(f"/proc/{pid}/smaps_rollup").read_text()
    except OSError:
        return Counter()
    return Counter(
        {name: int(kib) / 1024 for name, kib in re.findall(r"^(Pss|Pss_Shmem):\s+(\d+) kB", text, re.MULTILINE)}
    )


def measure(roots: set[int], *, memory: bool = False) -> Cost:
    """Sums over `roots` and their descendants; exited and awaited children count in their parent's CPU time."""
    statistics = _statistics()
    family = _family(roots, statistics)
    ticks = sum(int(field) for pid in family for field in statistics[pid][11:15])
    rss = sum(int(statistics[pid][21]) for pid in family) * PAGE_BYTES
    pss = sum((_pss_mib(pid) for pid in family), Counter()) if memory else Counter[str]()
    return Cost(ticks / TICKS_PER_SECOND, rss / MIB, pss["Pss"], pss["Pss"] - pss["Pss_Shmem"])


def by_process(roots: set[int]) -> dict[int, tuple[str, float]]:
    """Name and CPU seconds of each of `roots` and their descendants, without what exited children took."""
    statistics = _statistics()
    found = {}
    for pid in _family(roots, statistics):
        with contextlib.suppress(OSError):  # gone meanwhile
            name = Path(f"/proc/{pid}/comm").read_text().strip()
            found[pid] = (name, sum(int(field) for field in statistics[pid][11:13]) / TICKS_PER_SECOND)
    return found


def children(pid: int) -> set[int]:
    return {child for child, fields in _statistics().items() if int(fields[1]) == pid}


def settle(roots: set[int]) -> None:
    """Waits until a node that has just started has nothing more to do: its steward still loads, or looks at stores."""
    stop_at = time.monotonic() + SETTLE_SECONDS
    before = measure(roots).cpu_seconds
    while time.monotonic() < stop_at:
        time.sleep(1)
        now = measure(roots).cpu_seconds
        if now - before < IDLE_SHARE:
            return
        before = now


def listeners(port: int) -> set[int]:
    """The processes that hold a listening TCP socket on this port."""
    sockets = {name for local, _, state, name in _tcp_sockets() if state == LISTENING and local == port}
    return {int(entry) for entry in os.listdir("/proc") if entry.isdigit() and sockets & _open_files(entry)}


def accepted(client_port: int, pids: set[int]) -> set[int]:
    """Those of some processes that hold the other end of a client's connection."""
    sockets = {name for _, remote, _, name in _tcp_sockets() if remote == client_port}
    return {pid for pid in pids if sockets & _open_files(str(pid))}


def _tcp_sockets() -> Iterator[tuple[int, int, str, str]]:
    """Of each its own port, its peer's, its state, and its name among open files."""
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
    with contextlib.suppress(OSError):  # gone, or another user's
        for descriptor in os.listdir(f"/proc/{pid}/fd"):
            with contextlib.suppress(OSError):  # closed since the listing
                found.add(os.readlink(f"/proc/{pid}/fd/{descriptor}"))
    return found
