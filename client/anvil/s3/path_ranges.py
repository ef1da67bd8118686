"""Expands ranges such as `/mnt/disk{1...6}` in STORAGE_PATH, for the node and for commands that look for its files."""

from __future__ import annotations

import os
import re
from typing import Final

MAX_PATHS: Final = 1024
PATH_RANGE: Final = re.compile(r"\{(?:([0-9]{1,9})\.{2,3}([0-9]{1,9})|([a-z])\.{2,3}([a-z]))\}")


def expand_path_ranges(text: str) -> list[str]:
    """Return the paths that `text` stands for. Raise ValueError for a descending or oversized range.

    A path that exists as written is not expanded, because earlier releases created a store with that name.
    """
    if not PATH_RANGE.search(text) or os.path.lexists(os.path.expanduser(text)):  # noqa: PTH111 - never raises
        return [text]
    paths, position = [""], 0
    for found in PATH_RANGE.finditer(text):
        first, last = (int(found[1]), int(found[2])) if found[1] else (ord(found[3]), ord(found[4]))
        if first > last:
            raise ValueError(f"has the descending range {found[0]}; write the smaller value first")
        if len(paths) * (last - first + 1) > MAX_PATHS:
            raise ValueError(f"expands to more than {MAX_PATHS} paths")
        values = [str(each).zfill(len(found[1])) if found[1] else chr(each) for each in range(first, last + 1)]
        paths = [path + text[position : found.start()] + value for path in paths for value in values]
        position = found.end()
    return [path + text[position:] for path in paths]
