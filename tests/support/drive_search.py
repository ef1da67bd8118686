"""Searches all files of some directories for words, as someone who has a discarded drive would."""

from __future__ import annotations

import contextlib
import mmap
from collections.abc import Iterable
from pathlib import Path


def found_on_drives(drives: Iterable[Path], words: Iterable[str]) -> set[str]:
    """Return the words that any file contains."""
    found, wanted = set(), set(words)
    for path in (path for drive in drives for path in drive.rglob("*") if path.is_file()):
        # A running node deletes files, and an empty file cannot be mapped.
        with (
            contextlib.suppress(FileNotFoundError, ValueError),
            path.open("rb") as file,
            mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as content,
        ):
            found |= {word for word in wanted - found if content.find(word.encode()) >= 0}
    return found
