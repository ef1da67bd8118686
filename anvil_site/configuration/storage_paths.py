"""Splits a list of storage paths, and rejects likely mistakes, because the node creates any directory it is given."""

from __future__ import annotations

import os
import re
from typing import Final

from anvil.s3.path_ranges import MAX_PATHS, expand_path_ranges

_SEVERAL: Final = "looks like several paths; separate them with commas, as in /mnt/d1,/mnt/d2"
_MISTAKES: Final = (
    (r"^[a-z0-9]+://", "is a URL; list only this node's directories, and name other nodes in BOOTSTRAP_ADDRS"),
    (r"\$[{(A-Za-z_]|%[A-Za-z_]\w+%", "contains a variable, which is not expanded here; write the full path"),
    (r"""^["'“‘]|["'”’]$""", "has a quote in the path; remove the quotes, or close them on the same line"),
    (r"\\", "contains a backslash; write all paths on one line, with forward slashes and no escapes"),
    (r"[;|\n\t]|[\s:](?=(?:~|\.{1,2})?/)", _SEVERAL),
    (r"[{}*?\[\]]", "contains a pattern that is not expanded; write a range such as /mnt/disk{1...6}"),
)


def split_storage_paths(text: str) -> list[str]:
    """Return the paths of a comma-separated list with ranges. Raise ValueError with advice for a likely mistake."""
    paths: list[str] = []
    for entry in filter(None, map(str.strip, text.split(","))):
        paths += expand_path_ranges(entry)
        if len(paths) > MAX_PATHS:
            raise ValueError(f"expands to more than {MAX_PATHS} paths")
    for path in paths:
        if (mistake := _mistake(path)) and not _has_existing_sibling(path, paths):
            raise ValueError(f"{mistake}. If the directory really has this name, create it first")
    return paths


def _mistake(path: str) -> str:
    """Return what is wrong with a path, or "". Ordinary paths are not looked up, because their drive may hang."""
    for pattern, advice in _MISTAKES:
        for found in re.finditer(pattern, path):
            if not _exists(path[: found.end()] + path[found.end() :].partition("/")[0]):
                return advice
    words = [re.sub(r"[0-9]+", "", word) for word in path.split()]
    is_numbered_list = len(words) > 1 and len(set(words)) == 1  # For example, "disk1 disk2".
    return _SEVERAL if is_numbered_list and not _exists(path) else ""


def _has_existing_sibling(path: str, paths: list[str]) -> bool:
    """Return whether a listed path exists that differs only in numbers. `path` is then that of a missing drive."""
    shape = re.sub(r"[0-9]+", "", path)
    return any(re.sub(r"[0-9]+", "", other) == shape and _exists(other) for other in paths)


def _exists(path: str) -> bool:
    return os.path.lexists(os.path.expanduser(path))  # noqa: PTH111 - Path.expanduser raises for an unknown user
