"""Reduces the text that a command prints to what a script relies on, in a form that `differences` can compare.

A later release may add lines, rows, and columns on the right. It may not rename, move or reformat what was there.
"""

from __future__ import annotations

import re
from typing import Any

_HEADER = re.compile(r"[A-Z]+(?: +[A-Z]+)*")
_TITLE = re.compile(r"[A-Z]+(?: [A-Z]+)*")
_UUID = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_FIELDS = ["FIELD", "VALUE"]


def outline(text: str, *, has_stable_values: bool) -> dict[str, Any]:
    """Return the tables and other lines of `text`, with each number masked.

    Without `has_stable_values`, only the titles of columns and the labels of fields are kept.
    """
    found: dict[str, Any] = {}
    titles: list[re.Match[str]] = []
    table: dict[str, Any] = {}
    for line in text.splitlines():
        if _HEADER.fullmatch(line):
            titles = list(_TITLE.finditer(line))
            table = found.setdefault(f"table {titles[0][0]}", {})
            table["columns"] = {number: title[0] for number, title in enumerate(titles, start=1)}
        elif not line:
            titles = []
        elif titles:
            starts = [title.start() for title in titles]
            label, *cells = (_masked(line[start:end]) for start, end in zip(starts, [*starts[1:], None], strict=True))
            if has_stable_values or [title[0] for title in titles] == _FIELDS:
                table.setdefault(f"row {label}", dict(enumerate(cells, start=2)) if has_stable_values else {})
        elif has_stable_values:
            found[f"line {_masked(line)}"] = True
    return found


def _masked(text: str) -> str:
    """Mask IDs and numbers, and reduce padding to two spaces. Tabs and single spaces stay, as scripts split at them."""
    return re.sub(r"  +", "  ", re.sub(r"\d+", "0", _UUID.sub("ID", text.strip(" "))))
