"""Defines and serializes conflicts, which record the data that a merge could not keep.

A stored conflict is one JSON document. Format 2 holds every SQLite value exactly. Documents without a format come from
earlier releases, which stored blobs as the text of their Python literals.
"""

from __future__ import annotations

import base64
import enum
import json
import math
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, Final

import apsw

from anvil.personaldb.format.schema import SqliteTable
from anvil.personaldb.format.values import RawText, Row

_FORMAT: Final = 2


class ConflictPolicy(enum.StrEnum):
    """The side whose value wins when both sides changed the same column of a row."""

    MINE = "mine"
    THEIRS = "theirs"


@dataclass(frozen=True, slots=True)
class MergeConflict:
    table: str
    key: Row
    what: str
    column: str = ""
    kept: Any = None
    dropped: Any = None
    """The discarded value of `column`. Without a column, a whole row by column name, or None if nothing was lost."""
    brought_back: bool = False
    """Whether others have deleted the row and will get it back from this device."""
    new_key: Row | None = None


def dropped_row(name: str, table: SqliteTable, row: Row, what: str) -> MergeConflict:
    """Return a conflict that records a whole discarded row."""
    return MergeConflict(name, table.key_of(row), what, dropped=dict(zip(table.columns, row, strict=True)))


def add_conflicts(base: apsw.Connection, entry: int, conflicts: Iterable[MergeConflict]) -> None:
    """Append conflicts to the list in the base copy, in the caller's transaction."""
    rows = ((entry, write_conflict(conflict)) for conflict in conflicts)
    base.executemany("INSERT INTO _anvil_conflict (entry, document) VALUES (?, ?)", rows)


def write_conflict(conflict: MergeConflict) -> str:
    return json.dumps(
        {
            "format": _FORMAT,
            "table": conflict.table,
            "key": _encode(conflict.key),
            "what": conflict.what,
            "column": conflict.column,
            "kept": _encode(conflict.kept),
            "dropped": _encode(conflict.dropped),
            "brought_back": conflict.brought_back,
            "new_key": _encode(conflict.new_key),
        }
    )


def read_conflict(document: str) -> MergeConflict:
    fields = json.loads(document)
    decode = _decode if "format" in fields else _decode_unversioned
    return MergeConflict(
        fields["table"],
        decode(fields["key"]),
        fields["what"],
        fields.get("column", ""),
        decode(fields.get("kept")),
        decode(fields.get("dropped")),
        fields.get("brought_back", False),
        decode(fields.get("new_key")),
    )


def _encode(value: Any) -> Any:
    match value:
        case tuple():
            return [_encode(item) for item in value]
        case dict():
            return {"row": {name: _encode(item) for name, item in value.items()}}
        case bytes():
            return {"blob": base64.b64encode(value).decode()}
        case RawText():
            return {"text": base64.b64encode(value.data).decode()}
    return value


def _decode(value: Any) -> Any:
    match value:
        case list():
            return tuple(map(_decode, value))
        case {"row": row}:
            return {name: _decode(item) for name, item in row.items()}
        case {"blob": data}:
            return base64.b64decode(data)
        case {"text": data}:
            return RawText(base64.b64decode(data))
    return value


def _decode_unversioned(value: Any) -> Any:
    return tuple(value) if isinstance(value, list) else value


def conflict_fields(conflict: MergeConflict) -> dict[str, Any]:
    """Return a conflict as programs receive it in JSON.

    Blobs are hexadecimal there and look like text, so `dropped_sql` repeats what was dropped as exact SQL literals.
    """
    has_dropped = bool(conflict.column) or conflict.dropped is not None
    return {
        "table": conflict.table,
        "key": [_to_json(value) for value in conflict.key],
        "column": conflict.column or None,
        "what": conflict.what,
        "kept": _to_json(conflict.kept),
        "dropped": _to_json(conflict.dropped),
        "dropped_sql": _literal(conflict.dropped) if has_dropped else None,
        "new_key": None if conflict.new_key is None else [_to_json(value) for value in conflict.new_key],
    }


def _to_json(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _to_json(item) for name, item in value.items()}
    if isinstance(value, RawText):
        return str(value)
    return value.hex() if isinstance(value, bytes) else value


def _literal(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _literal(item) for name, item in value.items()}
    if isinstance(value, RawText) or (isinstance(value, str) and "\0" in value):
        return f"CAST(x'{(value.data if isinstance(value, RawText) else value.encode()).hex()}' AS TEXT)"
    if isinstance(value, bytes):
        return f"x'{value.hex()}'"
    if isinstance(value, str):
        return "'" + value.replace("'", "''") + "'"
    if isinstance(value, float) and math.isinf(value):
        return "9e999" if value > 0 else "-9e999"
    return "NULL" if value is None else repr(value)
