"""Reads values from SQLite and binds them again, including text that is not valid UTF-8.

Programs may store any bytes as text, but apsw can neither read nor bind such a value.
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any, Final

import apsw

Row = tuple[Any, ...]

_UNDEFINED, _INTEGER, _REAL, _TEXT, _BLOB, _NULL = range(6)
"""The type bytes that precede the values in a changeset."""
_NUMBERS: Final = {_INTEGER: struct.Struct(">q"), _REAL: struct.Struct(">d")}
_WITH_TYPE_PREFIX: Final = (
    "CASE typeof({0}) WHEN 'text' THEN CAST('t' || {0} AS BLOB) WHEN 'blob' THEN CAST('b' || {0} AS BLOB) ELSE {0} END"
)
"""Selects the texts and blobs of a column as blobs, prefixed with a letter for the original type."""


@dataclass(frozen=True, slots=True)
class RawText:
    """A text value that is not valid UTF-8."""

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


def quote_identifier(text: str) -> str:
    """Quote an SQL identifier."""
    return '"' + text.replace('"', '""') + '"'


def placeholder(value: Any) -> str:
    """Return the SQL placeholder for a value that is passed through `bind_values`."""
    return "CAST(? AS TEXT)" if isinstance(value, RawText) else "?"


def bind_values(values: Iterable[Any]) -> Row:
    return tuple(value.data if isinstance(value, RawText) else value for value in values)


def equality_sql(columns: Iterable[str], values: Iterable[Any], separator: str = " AND ") -> str:
    """Return `column = ?` for each column, joined by `separator`."""
    return separator.join(
        f"{quote_identifier(column)} = {placeholder(value)}" for column, value in zip(columns, values, strict=True)
    )


def select_rows(
    database: apsw.Connection, columns: Iterable[str], source: str, values: Sequence[Any] = ()
) -> list[Row]:
    """Return the rows of a query. `source` is the rest of the query, beginning with FROM."""
    names = [quote_identifier(column) for column in columns]
    try:
        return list(database.execute(f"SELECT {', '.join(names)} {source}", bind_values(values)))
    except UnicodeDecodeError:
        rows = database.execute(
            f"SELECT {', '.join(map(_WITH_TYPE_PREFIX.format, names))} {source}", bind_values(values)
        )
        return [tuple(map(_strip_type_prefix, row)) for row in rows]


def _strip_type_prefix(value: Any) -> Any:
    if not isinstance(value, bytes):
        return value
    return _text(value[1:]) if value.startswith(b"t") else value[1:]


def single_changeset(change: Any) -> tuple[bytes, int]:
    """Return a changeset of this one change, and the offset of its indirect flag. The rows follow that flag."""
    builder = apsw.ChangesetBuilder()  # type: ignore[no-untyped-call]
    try:
        builder.add_change(change)
        changeset = builder.output()
    finally:
        builder.close()
    # The layout is `T`, the column count, one byte per column, the table name, NUL, the operation and the flag.
    count, start = _varint(changeset, 1)
    return changeset, changeset.index(0, start + count) + 2


def rows_of(change: Any) -> tuple[Row | None, Row | None]:
    """Return the old and the new values of an `apsw.TableChange`."""
    try:
        return change.old, change.new
    except UnicodeDecodeError:
        return read_rows(change)


def row_with_key(change: Any) -> Row:
    """Return the row that holds the primary key: the old one if there is one, otherwise the new one."""
    old, new = rows_of(change)
    return old or new or ()


def read_rows(change: Any) -> tuple[Row | None, Row | None]:
    """Like `rows_of`, but decode the bytes of the change. SQLite has just written them, so they are well formed."""
    changeset, offset = single_changeset(change)
    values, count = _values(changeset, offset + 1), change.column_count
    if change.op == "UPDATE":
        return values[:count], values[count:]
    return (None, values) if change.op == "INSERT" else (values, None)


def _values(changeset: bytes, offset: int) -> Row:
    values: list[Any] = []
    while offset < len(changeset):
        kind, offset = changeset[offset], offset + 1
        if kind in _NUMBERS:
            values += _NUMBERS[kind].unpack_from(changeset, offset)
            offset += _NUMBERS[kind].size
        elif kind in (_TEXT, _BLOB):
            size, start = _varint(changeset, offset)
            offset = start + size
            values.append(_text(changeset[start:offset]) if kind == _TEXT else changeset[start:offset])
        else:
            values.append(apsw.no_change if kind == _UNDEFINED else None)
    return tuple(values)


def _varint(data: bytes, offset: int) -> tuple[int, int]:
    """Decode a varint below 2^56. Return it and the offset that follows it."""
    number = 0
    while data[offset] >= 0x80:
        number, offset = number << 7 | data[offset] & 0x7F, offset + 1
    return number << 7 | data[offset], offset + 1
