"""Measures the proportional set size (PSS) that a group of processes would have alone on a machine.

The kernel divides a library's pages among all processes that map them, so a second node lowers the PSS of the first.
This module divides file pages only among the processes of the group.
"""

from __future__ import annotations

import contextlib
import mmap
import os
import re
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

_ENTRY_BYTES = 8
_RESIDENT_FILE_PAGE = 1 << 63 | 1 << 61
"""The bits of a pagemap entry that mark a page as resident and as not anonymous."""
_SHARED_MEMORY = ("/dev/", "/SYSV", "/memfd:")


@dataclass(frozen=True, slots=True)
class Memory:
    """The PSS of a process in MiB, by kind of page."""

    anonymous: float
    shared: float
    files: float


def memory_by_process(pids: Iterable[int]) -> dict[int, Memory]:
    """Return the memory of each process that still exists."""
    found = {}
    for pid in pids:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            rollup = Path(f"/proc/{pid}/smaps_rollup").read_text()
            found[pid] = dict(re.findall(r"Pss_(\w+):\s+(\d+) kB", rollup)), file_pages(pid)
    users = Counter(page for _, pages in found.values() for page in pages)
    return {
        pid: Memory(
            int(kib["Anon"]) / 1024,
            int(kib["Shmem"]) / 1024,
            sum(mmap.PAGESIZE / users[page] for page in pages) / (1 << 20),
        )
        for pid, (kib, pages) in found.items()
    }


def file_pages(pid: int) -> set[tuple[str, int]]:
    """Return the path and page number of each resident file page that the process maps."""
    pages: set[tuple[str, int]] = set()
    with Path(f"/proc/{pid}/pagemap").open("rb") as pagemap:
        for line in Path(f"/proc/{pid}/maps").read_text().splitlines():
            addresses, _, offset, *_, path = line.split(maxsplit=5)
            if not path.startswith("/") or path.startswith(_SHARED_MEMORY):
                continue
            start, end, first = (int(number, 16) // mmap.PAGESIZE for number in (*addresses.split("-"), offset))
            entries = os.pread(pagemap.fileno(), (end - start) * _ENTRY_BYTES, start * _ENTRY_BYTES)
            pages.update(
                (path, number)
                for number, entry in enumerate(memoryview(entries).cast("Q"), first)
                if entry & _RESIDENT_FILE_PAGE == _RESIDENT_FILE_PAGE
            )
    return pages
