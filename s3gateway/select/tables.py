"""Defines what a query needs from a table, and exposes CSV and Parquet objects as DuckDB tables."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Final, Protocol

from duckdb import DuckDBPyConnection

from s3gateway.select.comments import without_comments
from s3gateway.select.errors import SelectError
from s3gateway.select.expressions import ColumnResolver
from s3gateway.select.missing_header import missing_header
from s3gateway.select.numerals import is_blank
from s3gateway.select.object_input import ObjectInput, first_record
from s3gateway.select.selection import CsvInput
from s3gateway.select.statement import OBJECT_NAMES, WILDCARD, ExactName, PathStep, SelectStatement, table_names
from s3gateway.select.terms import FLOATING_POINT, SqlTerm, ValueKind, identifier, text_constant, text_literal

MAX_COLUMNS: Final = 4096
MAX_LINE_BYTES: Final = 2 << 20
MAX_DOCUMENT_BYTES: Final = 8 << 20
"""The maximum size of a JSON document. DuckDB parses it whole and needs up to 60 times its size in memory."""
REMOTE_FILE: Final = "object://it"
NULL_MARKER: Final = "\x1a\x1a\x1a"
"""An unlikely string used as the CSV null marker, which DuckDB requires. Empty fields stay empty strings, as on AWS."""


class SelectTable(ColumnResolver, Protocol):
    def source(self) -> str:
        """Return the SQL for the FROM clause. Call this last, once all referenced columns are known."""
        ...

    def everything(self) -> list[tuple[str, SqlTerm]]:
        """Return the names and expressions of the columns that `*` selects."""
        ...

    def plain(self, path: tuple[PathStep, ...]) -> SqlTerm | None:
        """Return an expression that outputs a column unconverted, or None if the result of `column` is sufficient."""
        ...

    def begin(self) -> None:
        """Prepare the input immediately before DuckDB reads it."""
        ...


def strip_table_name(path: tuple[PathStep, ...], alias: str) -> tuple[PathStep, ...]:
    """Return `path` without a leading table name or alias."""
    first = path[0]
    return path[1:] if isinstance(first, str) and first.lower() in table_names(alias) else path


def _position(name: str, names: Sequence[str]) -> int | None:
    """Return the index of the column that a name means. Its own spelling comes before others that differ in case."""
    found = [index for index, each in enumerate(names) if each == name]
    if not found and not isinstance(name, ExactName):
        found = [index for index, each in enumerate(names) if each.lower() == name.lower()]
    if len(found) > 1:
        raise SelectError("AmbiguousFieldName", f"{name} can be _{found[0] + 1} or _{found[1] + 1}: use one of these.")
    return found[0] if found else None


class CsvTable:
    """A CSV table. All columns are text and are named by position. A header row adds further names."""

    def __init__(self, feed: ObjectInput, source: CsvInput, statement: SelectStatement) -> None:
        if any(step is not WILDCARD for step in statement.path):
            raise SelectError("UnsupportedSyntax", "A CSV has no path in FROM.")
        self._feed, self._source, self._alias = feed, source, statement.alias
        delimiter = source.record_delimiter
        self._swap = (
            None
            if delimiter in ("\n", "\r\n")
            else bytes.maketrans(f"{delimiter}\n".encode(), f"\n{delimiter}".encode())
        )
        head = self._swapped(feed.head())
        fields, self._head_bytes = first_record(head, source)
        self._first_record = head[: self._head_bytes]
        self._names = fields if source.header == "USE" else []
        self._count = max(1, len(fields))
        self._has_several_fields = len(fields) > 1

    def column(self, path: tuple[PathStep, ...], *, is_alias: bool) -> SqlTerm | None:
        path = strip_table_name(path, self._alias)
        name = path[0] if len(path) == 1 else None
        if not isinstance(name, str):
            return None
        if (index := _position(name, self._names)) is not None:
            return self._text(index + 1)
        if name[:1] == "_" and name[1:].isdecimal():
            number = int(name[1:])
            if not 1 <= number <= MAX_COLUMNS:
                raise SelectError("InvalidColumnIndex", f"{name}: columns are _1 to _{MAX_COLUMNS}.")
            self._count = max(self._count, number)
            return self._text(number)
        return None

    def absent(self, name: str, *, quoted: bool) -> SqlTerm:
        """Treat an unknown quoted name as a string literal if the header is not used.

        Otherwise raise MissingHeaders.
        """
        if quoted and self._source.header != "USE":
            return text_constant(name)
        if self._source.header != "USE":
            raise SelectError(
                "MissingHeaders", f"Not found: {name}. Names count where FileHeaderInfo is USE; else say _1."
            )
        table, _, bare = name.partition(".")
        named = table.lower() in (self._alias.lower(), *OBJECT_NAMES)
        raise missing_header(bare if named else name, self._names, self._first_record, self._source)

    def plain(self, path: tuple[PathStep, ...]) -> SqlTerm | None:
        return None

    def everything(self) -> list[tuple[str, SqlTerm]]:
        """Return all columns. A record with more fields than the first fails the query instead of being truncated."""
        count = self._count
        self._count += 1
        names = self._names or [f"_{number}" for number in range(1, count + 1)]
        found = [(name, self._text(number)) for number, name in enumerate(names, 1)]
        beyond = f"error('a record has more than the {count} fields of the first one')"
        name, last = found[-1]
        sql = f'(CASE WHEN "_{count + 1}" IS NULL THEN {last.sql} ELSE {beyond} END)'
        return [*found[:-1], (name, SqlTerm(sql, ValueKind.FIELD))]

    def source(self) -> str:
        if self._count > MAX_COLUMNS + 1:
            raise SelectError("OverMaxColumn", f"It has {self._count}; at most {MAX_COLUMNS} are allowed.")
        source = self._source
        # DuckDB skips blank lines only in tables with more than one column.
        columns = ", ".join(f"'_{number}': 'VARCHAR'" for number in range(1, max(self._count, 2) + 1))
        options = {
            "delim": source.field_delimiter,
            "quote": source.quote,
            "escape": source.escape if source.quote else "",
            "comment": "",
            "new_line": "\\r\\n" if source.record_delimiter == "\r\n" else "\\n",
            "compression": "none",
            "nullstr": NULL_MARKER,
        }
        given = ", ".join(f"{name}={text_literal(value)}" for name, value in options.items())
        table = (
            f"read_csv('{REMOTE_FILE}', columns={{{columns}}}, {given}, header=false, auto_detect=false, "
            f"null_padding=true, strict_mode=false, parallel=false)"
        )
        if not self._has_several_fields:
            return table
        # A line of white space is blank too, unless it can be the value of the only column.
        return f"""(SELECT * FROM {table} WHERE CASE WHEN "_2" IS NULL THEN NOT {is_blank('"_1"')} ELSE TRUE END)"""

    def begin(self) -> None:
        """Prepare the input, skipping the header row if the scan includes it."""
        skip = 0 if self._source.header == "NONE" or not self._feed.from_beginning else self._head_bytes
        records = without_comments(self._records(skip), self._source, MAX_LINE_BYTES)
        self._feed.into_file(records, skip)

    def _records(self, skip: int) -> Iterator[bytes]:
        for piece in self._feed.open():
            if skip < len(piece):
                yield self._swapped(piece[skip:])
            skip = max(0, skip - len(piece))

    def _swapped(self, data: bytes) -> bytes:
        """Swap the record delimiter with line feeds, which DuckDB requires. `_text` reverses the swap in values."""
        return data if self._swap is None else data.translate(self._swap)

    def _text(self, number: int) -> SqlTerm:
        name, delimiter = f'"_{number}"', self._source.record_delimiter
        if self._swap is None:
            return SqlTerm(name, ValueKind.FIELD)
        both = text_literal(f"{delimiter}\n"), text_literal(f"\n{delimiter}")
        return SqlTerm(f"translate({name}, {', '.join(both)})", ValueKind.FIELD)


_PARQUET_TABLE: Final = "parquet_object"
"""The name that qualifies each column, so that no variable in the translated SQL can hide it."""
_PARQUET_TYPES: Final = {
    "BOOLEAN": ("{}", ValueKind.BOOLEAN),
    "DOUBLE": ("{}", ValueKind.FLOAT),
    "FLOAT": ("{}", ValueKind.SINGLE),
    "VARCHAR": ("{}", ValueKind.STRING),
    "JSON": ("CAST(json({}) AS VARCHAR)", ValueKind.JSON),
    **dict.fromkeys(("DATE", "TIMESTAMP", "TIMESTAMP_S", "TIMESTAMP_MS"), ("{}", ValueKind.TIME)),
    "TIMESTAMP WITH TIME ZONE": ("make_timestamp(epoch_us({}))", ValueKind.TIME),
    **dict.fromkeys(("TIMESTAMP_NS", "TIMESTAMPTZ_NS"), ("CAST(epoch_ns({}) AS HUGEINT)", ValueKind.NANOSECONDS)),
}
"""For each DuckDB type, the SQL that reads a value and the kind of the result."""


class ParquetTable:
    """A Parquet table. Columns have the file's names and types, and can also be referenced by position."""

    def __init__(self, statement: SelectStatement, engine: DuckDBPyConnection) -> None:
        if any(step is not WILDCARD for step in statement.path):
            raise SelectError("UnsupportedSyntax", "A Parquet file has no path in FROM.")
        self._alias, self._engine = statement.alias, engine
        self._types = self._describe("*")

    def column(self, path: tuple[PathStep, ...], *, is_alias: bool) -> SqlTerm | None:
        if WILDCARD in path:
            raise SelectError("UnsupportedSyntax", "[*] works only in JSON. Select the whole list, or one index.")
        found = self._find(path)
        if found is None:
            return None
        term = _parquet_term(*found)
        if term.kind in FLOATING_POINT:  # DuckDB would treat NaN as the largest number.
            return SqlTerm(f"nullif({term.sql}, CAST('NaN' AS FLOAT))", term.kind)
        return term

    def absent(self, name: str, *, quoted: bool) -> SqlTerm:
        raise SelectError("MissingHeaders", f"Not found: {name}.")

    def plain(self, path: tuple[PathStep, ...]) -> SqlTerm | None:
        found = self._find(path)
        return None if found is None else _parquet_term(*found)

    def everything(self) -> list[tuple[str, SqlTerm]]:
        return [(name, _parquet_term(identifier(name), type_name)) for name, type_name in self._types.items()]

    def source(self) -> str:
        return f"read_parquet('{REMOTE_FILE}') AS {_PARQUET_TABLE}"

    def begin(self) -> None:
        pass

    def _describe(self, columns: str) -> dict[str, str]:
        described = self._engine.execute(f"DESCRIBE SELECT {columns} FROM {self.source()}").fetchall()
        return {name: type_name for name, type_name, *_rest in described}

    def _find(self, path: tuple[PathStep, ...]) -> tuple[str, str] | None:
        """Return the SQL and the DuckDB type of the value at a path."""
        first, *steps = strip_table_name(path, self._alias) or (None,)
        if not isinstance(first, str):
            return None
        names = list(self._types)
        index = _position(first, names)
        if index is None and first[:1] == "_" and first[1:].isdecimal() and 1 <= int(first[1:]) <= len(names):
            index = int(first[1:]) - 1
        if index is None:
            return None
        sql, type_name = f"{_PARQUET_TABLE}.{identifier(names[index])}", self._types[names[index]]
        for step in steps:
            # Lists count from 1, unlike JSON arrays and the keys of a map.
            offset = int(type_name.endswith("]"))
            if isinstance(step, int) and not offset and not type_name.startswith(("MAP", "JSON")):
                raise SelectError("UnsupportedSyntax", f"[{step}] needs a list, but the value is of type {type_name}.")
            sql = f"({sql})[{step + offset if isinstance(step, int) else text_literal(str(step))}]"
            (type_name,) = self._describe(sql).values()
        return sql, type_name


def _parquet_term(sql: str, type_name: str) -> SqlTerm:
    if decimal := re.fullmatch(r"DECIMAL\(\d+, ?(\d+)\)", type_name):
        return SqlTerm(sql, ValueKind.DECIMAL, int(decimal[1]))
    if re.fullmatch(r"U?((TINY|SMALL|BIG|HUGE)INT|INTEGER)", type_name):
        return SqlTerm(sql, ValueKind.INTEGER)
    template, kind = _PARQUET_TYPES.get(type_name, ("{}", ValueKind.OTHER))
    return SqlTerm(template.format(sql), kind)
