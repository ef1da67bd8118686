"""A control group in which the kernel limits the memory of the programs that a test starts."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.support.waiting import wait_until

_GROUPS = Path("/sys/fs/cgroup")


@dataclass(frozen=True)
class MemoryLimit:
    directory: Path
    events_file: str

    @property
    def launcher(self) -> tuple[str, ...]:
        """The words to put before a command so that it runs in the group."""
        return ("sh", "-c", 'echo $$ > "$0" && exec "$@"', str(self.directory / "cgroup.procs"))

    def killed_processes(self) -> int:
        """Return how many processes the kernel has killed for lack of memory."""
        return int(dict(map(str.split, (self.directory / self.events_file).read_text().splitlines()))["oom_kill"])


@contextmanager
def memory_limit(limit_bytes: int) -> Iterator[MemoryLimit]:
    """Yield a new group without swap, or skip the test if this process cannot create one."""
    own = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    name = f"anvil-test-{os.getpid()}"
    if "memory" in own:
        group = MemoryLimit(_GROUPS / "memory" / own["memory"].lstrip("/") / name, "memory.oom_control")
        limit_file, swap_file = "memory.limit_in_bytes", "memory.swappiness"
    else:
        # In version 2, a group with processes cannot have limited children, so the new group is a sibling.
        group = MemoryLimit(_GROUPS / Path(own[""].lstrip("/")).parent / name, "memory.events")
        limit_file, swap_file = "memory.max", "memory.swap.max"
    try:
        group.directory.mkdir()
    except OSError as error:
        pytest.skip(f"A memory limit needs a control group of its own: {error}")
    try:
        (group.directory / limit_file).write_text(str(limit_bytes))
        if (group.directory / swap_file).exists():
            (group.directory / swap_file).write_text("0")
        yield group
    finally:
        wait_until(lambda: not (group.directory / "cgroup.procs").read_text(), "the group's processes have ended")
        group.directory.rmdir()
