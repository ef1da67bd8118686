"""The reference pages as tables: what a version promises to those who configure, script and watch it. Pure.

Every page is written from the code's own tables, and tests hold it to them: a released page says what was there.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

_CELL_BORDER = re.compile(r"(?<!\\)\|")
_CODE = re.compile(r"`([^`]+)`")
_CHOICES = re.compile(r"\(([^)]*)\)$")
_LINK = re.compile(r"\[([^\]]*)\]\([^)]*\)")
_SHARED_HEADING = "Shared flags"
_SHARED_LINE = re.compile(r"^\[Shared\].*", re.MULTILINE)
_NODE_OPTIONS = "accepts every [node option]"
_NODE_FLAG_HELP = re.compile(r".*\[[A-Z0-9_]+\]$|File that contains [A-Z0-9_]+;")


@dataclass(frozen=True, slots=True)
class Row:
    heading: str
    """The one that the table stands under, "" at the top."""
    cells: Mapping[str, str]
    """By the title of the column. Links are reduced to their text, because pages move."""

    @property
    def first(self) -> str:
        return next(iter(self.cells.values()))


def rows(page: str) -> Iterator[Row]:
    heading, titles = "", []
    for line in page.splitlines():
        if line.startswith("#"):
            heading = line.lstrip("#").strip()
        if not line.startswith("|"):
            titles = []
            continue
        cells = [cell.strip().replace("\\|", "|") for cell in _CELL_BORDER.split(_LINK.sub(r"\1", line))[1:-1]]
        if not titles:
            titles = cells
        elif set(line) - set("|-"):
            yield Row(heading, dict(zip(titles, cells, strict=True)))


def _sections(page: str) -> dict[str, str]:
    return dict(section.partition("\n")[::2] for section in page.split("\n## ")[1:])


def codes(cell: str) -> frozenset[str]:
    """What stands in it as code."""
    return frozenset(_CODE.findall(cell))


def options(old: str, new: str) -> Iterator[str]:
    """Variables, flags, kinds, defaults and other spellings."""
    after = {
        name: row for row in rows(new) for name in codes(row.cells["variable"]) | codes(row.cells["also accepted"])
    }
    for row in rows(old):
        [name] = codes(row.cells["variable"])
        if name not in after:
            yield f"option {name} is gone"
            continue
        now = after[name]
        for column in ("flag", "kind", "default"):
            if now.cells[column] != row.cells[column]:
                yield f"option {name}: {column} was {row.cells[column]}, is {now.cells[column]}"
        for spelling in codes(row.cells["also accepted"]) - set(after):
            yield f"option {name} is not taken as {spelling} any more"


def commands(old: str, new: str) -> Iterator[str]:
    """Names, arguments and their choices; an old command line must go on being complete."""
    old_sections, new_sections = _sections(old), _sections(new)
    for name in old_sections:
        if name == _SHARED_HEADING:
            continue
        if name not in new_sections:
            yield f"command {name} is gone"
            continue
        before, after = _arguments(old_sections, name), _arguments(new_sections, name)
        if _NODE_OPTIONS in new_sections[name]:  # `options` compares their flags.
            before = {flag: row for flag, row in before.items() if not _NODE_FLAG_HELP.match(row.cells["meaning"])}
        elif _NODE_OPTIONS in old_sections[name]:
            yield f"{name} does not take the node's options any more"
        for flag, row in before.items():
            if flag not in after:
                yield f"{name} does not take {flag} any more"
            elif gone := _choices(row) - _choices(after[flag]):
                yield f"{name} {flag} does not take {sorted(gone)} any more"
        needed = {flag for flag, row in before.items() if _is_required(row)}
        for row in {row.first: row for row in after.values()}.values():
            if _is_required(row) and not codes(row.first) & needed:
                yield f"{name} needs {row.first} now"


def _is_required(argument: Row) -> bool:
    return argument.cells["meaning"].startswith("required")


def _arguments(sections: Mapping[str, str], command: str) -> dict[str, Row]:
    listed = codes("".join(_SHARED_LINE.findall(sections[command])))
    shared = [row for row in rows(sections.get(_SHARED_HEADING, "")) if codes(row.first) & listed]
    return {flag: row for row in (*shared, *rows(sections[command])) for flag in codes(row.first)}


def _choices(row: Row) -> set[str]:
    found = _CHOICES.search(row.first)
    return set(found[1].split(", ")) if found else set()


def metrics(old: str, new: str) -> Iterator[str]:
    """Names, kinds and labels."""
    after = {row.first: row for row in rows(new)}
    for row in (row for row in rows(old) if "kind" in row.cells):
        if row.first not in after:
            yield f"metric {row.first} is gone"
            continue
        now = after[row.first]
        if now.cells["kind"] != row.cells["kind"]:
            yield f"metric {row.first} was a {row.cells['kind']}, is a {now.cells['kind']}"
        if gone := codes(row.cells["labels"]) - codes(now.cells["labels"]):
            yield f"metric {row.first} has lost its labels {sorted(gone)}"


def operations(old: str, new: str) -> Iterator[str]:
    """Of S3, IAM and STS: those that are answered, and which right they take."""
    after = {row.first: row for row in rows(new) if "right" in row.cells}
    for row in rows(old):
        if "right" not in row.cells or "NotImplemented" in row.cells.get("state", ""):
            continue
        now = after.get(row.first)
        if now is None or "NotImplemented" in now.cells.get("state", ""):
            yield f"{row.first} is not answered any more"
        elif now.cells["right"] != row.cells["right"]:
            yield f"{row.first} takes {now.cells['right']}, not {row.cells['right']}"


def errors(old: str, new: str) -> Iterator[str]:
    """Codes and their statuses, by which clients decide what to do."""
    after = {(row.heading, row.first): row for row in rows(new)}
    for row in rows(old):
        now = after.get((row.heading, row.first))
        if now is None:
            yield f"error {row.first} of {row.heading} is gone"
        elif list(now.cells.values())[1] != list(row.cells.values())[1]:
            yield f"error {row.first} of {row.heading}: {row.cells} became {now.cells}"
