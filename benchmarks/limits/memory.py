"""Reads the peak memory use of a node's processes from the kernel's high-water mark (VmHWM)."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Mapping
from pathlib import Path

_RESET_HIGH_WATER = "5"


def _children(pid: int) -> list[int]:
    found = []
    with contextlib.suppress(OSError):
        for thread in Path(f"/proc/{pid}/task").iterdir():
            found += [int(child) for child in (thread / "children").read_text().split()]
    return found


def _status(pid: int, field: str) -> str:
    match = re.search(rf"^{field}:\s+(.+)$", Path(f"/proc/{pid}/status").read_text(), re.MULTILINE)
    return match[1] if match else ""


class NodeMemory:
    """Tracks the peak memory use of a supervisor and its current descendants."""

    def __init__(self, supervisor_pid: int) -> None:
        self._supervisor_pid = supervisor_pid

    def reset(self) -> None:
        """Reset each process's peak to its current usage."""
        for pid in self._family():
            with contextlib.suppress(OSError):
                Path(f"/proc/{pid}/clear_refs").write_text(_RESET_HIGH_WATER)

    def peaks_mib(self) -> dict[str, float]:
        """Return the peak RSS since `reset` by process name. Processes that share a name report their maximum."""
        peaks: dict[str, float] = {}
        for pid in self._family():
            with contextlib.suppress(OSError):
                name = "supervisor" if pid == self._supervisor_pid else _status(pid, "Name")
                if peak := _status(pid, "VmHWM"):  # A process that is exiting has no memory.
                    peaks[name] = max(peaks.get(name, 0.0), int(peak.split()[0]) / 1024)
        return dict(sorted(peaks.items()))

    def _family(self) -> list[int]:
        family, unseen = [], [self._supervisor_pid]
        while unseen:
            pid = unseen.pop()
            family.append(pid)
            unseen += _children(pid)
        return family


def table(peaks: Mapping[str, float]) -> str:
    return ", ".join(f"{name} {mib:.0f}" for name, mib in peaks.items())
