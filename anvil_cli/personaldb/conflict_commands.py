"""Implements `anvil personaldb conflicts`, and formats conflicts for the other subcommands."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from pathlib import Path

from anvil.personaldb.engine.conflict_list import clear_conflicts, list_conflicts
from anvil.personaldb.engine.conflicts import MergeConflict, conflict_fields
from anvil.s3.errors import UsageError
from anvil_cli.names import escape_unprintable
from anvil_cli.session import CommandSession


def run_conflicts(session: CommandSession, path: Path, clear: Sequence[str]) -> None:
    """Print the file's conflicts. With `clear`, print and remove only those, so that none is removed unseen."""
    found = clear_conflicts(path, _ids(path, clear)) if clear else list_conflicts(path)
    for stored in found:
        line = f"{stored.id or '-':>4}  entry {stored.entry}  {_line(stored.conflict)}"
        session.output.result(line, id=stored.id, entry=stored.entry, conflict=conflict_fields(stored.conflict))
    if clear:
        session.output.notice(f"{path}: conflicts cleared: {len(found)}")
    elif not found:
        session.output.notice(f"{path} has no conflicts")


def print_conflicts(session: CommandSession, conflicts: Iterable[MergeConflict]) -> None:
    for conflict in conflicts:
        session.output.result(_line(conflict), conflict=conflict_fields(conflict))


def _ids(path: Path, texts: Sequence[str]) -> list[int]:
    if list(texts) == ["all"]:
        return [stored.id for stored in list_conflicts(path) if stored.id is not None]
    if not all(text.isdecimal() for text in texts):
        raise UsageError(f"--clear {' '.join(texts)}: give the IDs of conflicts, or `all`")
    return [int(text) for text in texts]


def _line(conflict: MergeConflict) -> str:
    place = ", ".join([*map(str, conflict.key), *([conflict.column] if conflict.column else [])])
    values = ""
    if conflict.column:
        values = f": kept {conflict.kept!r}, dropped {conflict.dropped!r}"
    elif conflict.dropped is not None:
        values = f": {conflict.dropped!r}"
    return escape_unprintable(f"conflict in {conflict.table} {place}".rstrip() + f": {conflict.what}{values}")
