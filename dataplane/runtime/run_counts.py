"""Counts the runs of the supervisor's periodic threads in memory that the workers can read.

Other metrics are memory-mapped files on the primary store. The supervisor cannot use those, because it must keep
running when that drive hangs. Its counts are in an anonymous file, which a worker opens through /proc.
"""

from __future__ import annotations

import contextlib
import functools
import os
import struct
import threading
from pathlib import Path

from dataplane.memory_file import create_memory_file

_FILE_NAME = "anvil-run-counts"
_RECORD = struct.Struct("48s8sQ")
"""A job's name, an outcome and the number of such runs."""

_lock = threading.Lock()
_records: dict[tuple[str, str], tuple[int, int]] = {}
"""The offset in the file and the count for each job and outcome."""


def count_run(job: str, outcome: str) -> None:
    with _lock, contextlib.suppress(OSError):  # The job's next run writes the whole count again.
        offset, count = _records.get((job, outcome), (len(_records) * _RECORD.size, 0))
        _records[job, outcome] = offset, count + 1
        os.pwrite(_descriptor(), _RECORD.pack(job.encode(), outcome.encode(), count + 1), offset)


def read_run_counts(pid: int) -> dict[tuple[str, str], int]:
    """Return a process's counts by job and outcome. The result is empty if the process cannot be inspected."""
    with contextlib.suppress(OSError):
        for path in Path(f"/proc/{pid}/fd").iterdir():
            with contextlib.suppress(FileNotFoundError):  # The descriptor has been closed meanwhile.
                if path.readlink().name.startswith(f"memfd:{_FILE_NAME}"):
                    records = _RECORD.iter_unpack(path.read_bytes())
                    return {(_text(job), _text(outcome)): count for job, outcome, count in records if count}
    return {}


@functools.cache
def _descriptor() -> int:
    return create_memory_file(_FILE_NAME)


def _text(field: bytes) -> str:
    return field.rstrip(b"\0").decode()
