"""Spools log lines for the console. Each process appends to its own small file, and one worker collects them.

Files are used so that the last lines of a crashed process are delivered too.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Final

LIMIT_BYTES: Final = 1 << 20
"""The maximum size of an uncollected file. Further lines are written only to standard error."""
_ROTATED_SUFFIX: Final = ".taken"


class LogFile:
    """A file-like object through which a logging handler appends to a spool file."""

    def __init__(self, path: Path) -> None:
        self._path = path

    def write(self, line: str) -> None:
        """Append a line. The file is reopened each time, because the collector renames it and lines are rare."""
        try:
            with self._path.open("ab") as file:
                if file.tell() < LIMIT_BYTES:
                    file.write(line.encode("utf-8", "replace"))
        except OSError:
            pass  # The directory does not exist yet or the drive is full. The line still goes to standard error.

    def flush(self) -> None:
        """Do nothing, because writes are not buffered."""


def has_files(directory: Path) -> bool:
    """Return whether there is anything to read or rotate."""
    try:
        return any(directory.iterdir())
    except FileNotFoundError, NotADirectoryError, PermissionError:
        return False


def read_rotated_lines(directory: Path) -> Iterator[bytes]:
    """Yield the lines of the files that `rotate_files` set aside."""
    for path in sorted(directory.glob(f"*{_ROTATED_SUFFIX}")):
        yield from path.read_bytes().splitlines()


def rotate_files(directory: Path) -> None:
    """Delete the files that were set aside and read, and set aside the current ones.

    The interval between calls gives a writer that has a file open time to finish.
    """
    for path in directory.glob(f"*{_ROTATED_SUFFIX}"):
        path.unlink()
    for path in directory.glob("*.jsonl"):
        path.rename(path.with_suffix(_ROTATED_SUFFIX))
