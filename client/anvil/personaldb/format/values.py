"""Values of rows, out of SQLite and back into it, also texts that are no UTF-8: programs may store any bytes as one.

apsw can neither read nor bind such a text. Must not know: which tables there are, what a change means.
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any, Final

import apsw

Row = tuple[Any, ...]

_UNDEFINED, _INTEGER, _REAL, _TEXT, _BLOB, _NULL = range(6)
"""What a value of a changeset begins with."""
_NUMBERS: Final = {_INTEGER: struct.Struct(">q"), _REAL: struct.Struct(">d")}
_WITH_LETTER: Final = (
    "CASE typeof({0}) WHEN 'text' THEN CAST('t' || {0} AS BLOB) WHEN 'blob' THEN CAST('b' || {0} AS BLOB) ELSE {0} END"
)
"""A column's texts and blobs as blobs, with a letter before them that tells which."""


@dataclass(frozen=True, slots=True)
class RawText:
    """A text that is no UTF-8."""

    data: bytes

    def __str__(self) -> str:
        return self.data.decode(errors="backslashreplace")

    def __repr__(self) -> str:
        return repr(self.data).removeprefix("b")


def _text(data: bytes) -> str | RawText:
    try:
        return data.decode()
    except UnicodeDecodeError:
        return RawText(data)


def is_identical(one: Any, other: Any) -> bool:
    """Return whether two values have the same type and value. Python and SQL both take 1 for 1.0."""
    return type(one) is type(other) and bool(one == other)


def name_of(text: str) -> str:
    """As SQL writes it."""
    return '"' + text.replace('"', '""') + '"'


def mark(value: Any) -> str:
    """What stands in a statement for a value of `bound`."""
    return "CAST(? AS TEXT)" if isinstance(value, RawText) else "?"


def bound(values: Iterable[Any]) -> Row:
    return tuple(value.data if isinstance(value, RawText) else value for value in values)


def equal(columns: Iterable[str], values: Iterable[Any], between: str = " AND ") -> str:
    """`column = ?` for each."""
    return between.join(f"{name_of(column)} = {mark(value)}" for column, value in zip(columns, values, strict=True))


def selected(database: apsw.Connection, columns: Iterable[str], source: str, values: Sequence[Any] = ()) -> list[Row]:
    """`source`: all of the query from FROM on."""
    names = [name_of(column) for column in columns]
    try:
        return list(database.execute(f"SELECT {', '.join(names)} {source}", bound(values)))
    except UnicodeDecodeError:
        rows = database.execute(f"SELECT {', '.join(map(_WITH_LETTER.format, names))} {source}", bound(values))
        return [tuple(map(_without_letter, row)) for row in rows]


def _without_letter(value: Any) -> Any:
    if not isinstance(value, bytes):
        return value
    return _text(value[1:]) if value.startswith(b"t") else value[1:]


def alone(change: Any) -> tuple[bytes, int]:
    """A changeset of this one change, and where its flag for indirect changes is, which its rows follow."""
    builder = apsw.ChangesetBuilder()  # type: ignore[no-untyped-call]
    try:
        builder.add_change(change)
        changeset = builder.output()
    finally:
        builder.close()
    # `T`, the count of columns, a byte for each, the table's name, 0, the operation, the flag
    count, start = _varint(changeset, 1)
    return changeset, changeset.index(0, start + count) + 2


def rows_of(change: Any) -> tuple[Row | None, Row | None]:
    """The old and the new values of an `apsw.TableChange`."""
    try:
        return change.old, change.new
    except UnicodeDecodeError:
        return read_rows(change)


def row_with_key(change: Any) -> Row:
    """Of the two the one that has the primary key."""
    old, new = rows_of(change)
    return old or new or ()


def read_rows(change: Any) -> tuple[Row | None, Row | None]:
    """As `rows_of`, out of its bytes, as SQLite has just written them."""
    changeset, place = alone(change)
    values, count = _values(changeset, place + 1), change.column_count
    if change.op == "UPDATE":
        return values[:count], values[count:]
    return (None, values) if change.op == "INSERT" else (values, None)


def _values(changeset: bytes, place: int) -> Row:
    values: list[Any] = []
    while place < len(changeset):
        kind, place = changeset[place], place + 1
        if kind in _NUMBERS:
            values += _NUMBERS[kind].unpack_from(changeset, place)
            place += _NUMBERS[kind].size
        elif kind in (_TEXT, _BLOB):
            size, start = _varint(changeset, place)
            place = start + size
            values.append(_text(changeset[start:place]) if kind == _TEXT else changeset[start:place])
        else:
            values.append(apsw.no_change if kind == _UNDEFINED else None)
    return tuple(values)


def _varint(data: bytes, place: int) -> tuple[int, int]:
    """One of SQLite's below 2^56, and where it ends."""
    number = 0
    while data[place] >= 0x80:
        number, place = number << 7 | data[place] & 0x7F, place + 1
    return number << 7 | data[place], place + 1
