"""Recognizes the roles of columns by the naming conventions of common frameworks."""

from __future__ import annotations

import re
from typing import Final

_WORD_START: Final = re.compile(r"(?<=[a-z0-9])(?=[A-Z])")
_TIMESTAMP: Final = re.compile(r"((date|last)_)?(created|inserted|updated|modified)(_(at|on|date|time))?")
_TIME: Final = re.compile(r".+_at|mtime|timestamp")
_FLAG: Final = re.compile(
    r"(is|has|can)_.+|.+_flag|active|archived|completed|deleted|done|enabled|hidden|pinned|starred"
)
_REFERENCE: Final = re.compile(r"(.+)_id|id_(.+)|(.{3,})(?<!val)id")
_IDENTIFIER: Final = re.compile(r".*id_?|id_.*|(.*_)?(pk|key|n|no|nr|num|number|seq)")


def snake_case(name: str) -> str:
    """Return `note_id` for `noteId`, `NoteID` and `NOTE_ID`."""
    return _WORD_START.sub("_", name).lower()


def referred_words(column: str) -> list[str]:
    """Return `["note"]` for `note_id`, `noteId`, `noteid` and `id_note`, and an empty list for other names."""
    match = _REFERENCE.fullmatch(snake_case(column))
    return [] if match is None else "".join(match.groups("")).split("_")


def is_timestamp(column: str) -> bool:
    """Return whether a column records when its row was created or changed."""
    return _TIMESTAMP.fullmatch(snake_case(column)) is not None


def is_time(column: str, declared_type: str) -> bool:
    """Return whether a column holds any point in time."""
    has_time_type = declared_type.upper().startswith(("DATE", "TIMESTAMP"))
    return has_time_type or is_timestamp(column) or _TIME.fullmatch(snake_case(column)) is not None


def is_flag(column: str, declared_type: str) -> bool:
    return declared_type.upper().startswith("BOOL") or _FLAG.fullmatch(snake_case(column)) is not None


def is_identifier(column: str) -> bool:
    """Return whether a key is named like a row number, rather than like data such as `year` or `version`."""
    return _IDENTIFIER.fullmatch(snake_case(column)) is not None
