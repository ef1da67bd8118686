"""Exposes CSV, JSON and Parquet objects as DuckDB tables, providing their FROM clauses and columns."""

from __future__ import annotations

import json
from collections.abc import Iterator
from functools import reduce
from typing import Any, Final, Protocol

from duckdb import DuckDBPyConnection

from s3gateway.select.comments import without_comments
from s3gateway.select.errors import SelectError
from s3gateway.select.expressions import ColumnResolver, SqlTerm, ValueKind, identifier, text_literal
from s3gateway.select.missing_header import missing_header
from s3gateway.select.object_input import ObjectInput, first_record
from s3gateway.select.selection import CsvInput, JsonInput
from s3gateway.select.statement import OBJECT_NAMES, WILDCARD, PathStep, SelectStatement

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
        """Return an expression that outputs a column unconverted, or None if the result of `column` is sufficient.

        A JSON value has the kind OTHER.
        """
        ...

    def begin(self) -> None:
        """Prepare the input immediately before DuckDB reads it."""
        ...


def _strip_table_name(path: tuple[PathStep, ...], alias: str) -> tuple[PathStep, ...]:
    """Return `path` without a leading table name or alias."""
    first = path[0]
    named = isinstance(first, str) and first.lower() in ((alias.lower(),) if alias else OBJECT_NAMES)
    return path[1:] if named else path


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

    def column(self, path: tuple[PathStep, ...], *, quoted: bool) -> SqlTerm | None:
        path = _strip_table_name(path, self._alias)
        name = path[0] if len(path) == 1 else None
        if not isinstance(name, str):
            return None
        if name in self._names:
            return self._text(self._names.index(name) + 1)
        if not quoted and name.lower() in (lower := [each.lower() for each in self._names]):
            return self._text(lower.index(name.lower()) + 1)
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
            return SqlTerm(text_literal(name), ValueKind.TEXT)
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
        return [*found[:-1], (name, SqlTerm(sql, ValueKind.TEXT))]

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
        return (
            f"read_csv('{REMOTE_FILE}', columns={{{columns}}}, {given}, header=false, auto_detect=false, "
            f"null_padding=true, strict_mode=false, parallel=false)"
        )

    def begin(self) -> None:
        """Prepare the input, skipping the header row if the scan includes it."""
        skip = 0 if self._source.header == "NONE" or not self._feed.from_beginning else self._head_bytes
        records = self._records(skip)
        if self._source.comment:
            records = without_comments(records, self._source, MAX_LINE_BYTES)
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
            return SqlTerm(name, ValueKind.TEXT)
        both = text_literal(f"{delimiter}\n"), text_literal(f"\n{delimiter}")
        return SqlTerm(f"translate({name}, {', '.join(both)})", ValueKind.TEXT)


_NUMBERS: Final = {"UBIGINT": "HUGEINT", "BIGINT": "HUGEINT", "HUGEINT": "HUGEINT", "DOUBLE": "DOUBLE"}


class JsonTable:
    """A table with one JSON value per record. The types of paths are inferred in a first pass over all records."""

    def __init__(
        self, feed: ObjectInput, source: JsonInput, statement: SelectStatement, engine: DuckDBPyConnection
    ) -> None:
        self._feed, self._engine, self._alias = feed, engine, statement.alias
        form = "newline_delimited" if source.lines else "unstructured"
        sql = (
            f"SELECT json AS r FROM read_json_objects('{REMOTE_FILE}', format='{form}', compression='none', "
            f"maximum_object_size={MAX_LINE_BYTES if source.lines else MAX_DOCUMENT_BYTES})"
        )
        path = statement.path[1:] if statement.path[:1] == (WILDCARD,) else statement.path
        names = [step for step in path if isinstance(step, str)]
        self._implied = {"_1", *names[-1:]}
        for step in (*path, WILDCARD) if path and path[-1] is not WILDCARD else path:
            if step is WILDCARD:
                elements = "CASE WHEN json_type(r) = 'ARRAY' THEN json_extract(r, '$[*]') ELSE [r] END"
                sql = f"SELECT unnest({elements}) AS r FROM ({sql})"
            else:
                sql = f"SELECT json_extract(r, {_pointer((step,))}) AS r FROM ({sql})"
        self._rows = sql
        self._shape: Any = None

    def column(self, path: tuple[PathStep, ...], *, quoted: bool) -> SqlTerm | None:
        found, shape = self._find(path, quoted=quoted)
        if shape is None:
            return None
        value = f"json_extract_string(r, {_pointer(found)})" if found else "json_extract_string(r, '$')"
        if shape == "BOOLEAN":
            return SqlTerm(f"CAST({value} AS BOOLEAN)", ValueKind.BOOLEAN)
        if isinstance(shape, str) and shape in _NUMBERS:
            return SqlTerm(f"CAST({value} AS {_NUMBERS[shape]})", ValueKind.NUMBER)
        return SqlTerm(value, ValueKind.TEXT)

    def absent(self, name: str, *, quoted: bool) -> SqlTerm:
        return SqlTerm("NULL")

    def plain(self, path: tuple[PathStep, ...]) -> SqlTerm | None:
        found, shape = self._find(path, quoted=False)
        return None if shape is None else SqlTerm(f"json_extract(r, {_pointer(found)})" if found else "r")

    def everything(self) -> list[tuple[str, SqlTerm]]:
        return [("", SqlTerm("r"))]

    def source(self) -> str:
        return f"({self._rows})"

    def begin(self) -> None:
        self._feed.into_file(self._feed.open(), 0)

    def _find(self, path: tuple[PathStep, ...], *, quoted: bool) -> tuple[tuple[PathStep, ...], Any]:
        """Return a path as the records spell it, and its inferred type, which is None if no record has the path."""
        path = _strip_table_name(path, self._alias)
        found, shape = _look_up(self._infer_shape(), path, quoted=quoted)
        if shape is None and path and path[0] in self._implied:
            return _look_up(self._infer_shape(), path[1:], quoted=quoted)
        return found, shape

    def _infer_shape(self) -> Any:
        if self._shape is None:
            self.begin()
            # DuckDB's own structure aggregate would hold every record in memory.
            found = self._engine.execute(f"SELECT DISTINCT json_structure(r) FROM ({self._rows})").fetchall()
            if self._feed.failure is not None:
                raise self._feed.failure
            self._feed.forget()
            self._shape = reduce(_merge_shapes, (json.loads(shape) for (shape,) in found if shape), {})
        return self._shape


def _merge_shapes(one: Any, other: Any) -> Any:
    """Merge two inferred JSON structures. Incompatible types become the generic type JSON."""
    if one is None or other is None:
        return other if one is None else one
    if one == other or other in ("NULL", {}):
        return one
    if one in ("NULL", {}):
        return other
    if isinstance(one, dict) and isinstance(other, dict):
        return {name: _merge_shapes(one.get(name), other.get(name)) for name in one | other}
    if isinstance(one, list) and isinstance(other, list):
        return [_merge_shapes(one[0], other[0])]
    if isinstance(one, str) and isinstance(other, str) and {one, other} <= _NUMBERS.keys():
        return "DOUBLE" if "DOUBLE" in (one, other) else "HUGEINT"
    return "JSON"


def _look_up(shape: Any, path: tuple[PathStep, ...], *, quoted: bool) -> tuple[tuple[PathStep, ...], Any]:
    found: list[PathStep] = []
    for step in path:
        name = step
        if isinstance(shape, list) and isinstance(step, int):
            shape = shape[0] if shape else None
        elif isinstance(shape, dict) and isinstance(step, str):
            if step not in shape and not quoted:
                name = next((each for each in shape if each.lower() == step.lower()), step)
            shape = shape.get(name)
        elif shape != "JSON":  # A value of mixed type may contain any path.
            return (), None
        found.append(name)
    return tuple(found), shape


def _pointer(path: tuple[PathStep, ...]) -> str:
    """Return the path as an RFC 6901 JSON Pointer in an SQL string literal."""
    return text_literal("".join("/" + str(step).replace("~", "~0").replace("/", "~1") for step in path))


class ParquetTable:
    """A Parquet table. Columns have the file's names and types, and can also be referenced by position."""

    def __init__(self, statement: SelectStatement, engine: DuckDBPyConnection) -> None:
        if any(step is not WILDCARD for step in statement.path):
            raise SelectError("UnsupportedSyntax", "A Parquet file has no path in FROM.")
        self._alias = statement.alias
        described = engine.execute(f"DESCRIBE SELECT * FROM {self.source()}").fetchall()
        self._types: dict[str, str] = {name: kind for name, kind, *_rest in described}

    def column(self, path: tuple[PathStep, ...], *, quoted: bool) -> SqlTerm | None:
        path = _strip_table_name(path, self._alias)
        name = self._name(path[0], quoted=quoted) if path else None
        if name is None:
            return None
        sql, kind = identifier(name), _kind_of(self._types[name])
        for step in path[1:]:
            sql = f"({sql})[{step + 1 if isinstance(step, int) else text_literal(str(step))}]"
            kind = ValueKind.OTHER
        return SqlTerm(sql, kind)

    def _name(self, step: PathStep, *, quoted: bool) -> str | None:
        names = list(self._types)
        if not isinstance(step, str) or step in names:
            return step if isinstance(step, str) else None
        if not quoted:
            for name in names:
                if name.lower() == step.lower():
                    return name
        if step[:1] == "_" and step[1:].isdecimal() and 1 <= int(step[1:]) <= len(names):
            return names[int(step[1:]) - 1]
        return None

    def absent(self, name: str, *, quoted: bool) -> SqlTerm:
        raise SelectError("MissingHeaders", f"Not found: {name}.")

    def plain(self, path: tuple[PathStep, ...]) -> SqlTerm | None:
        return None

    def everything(self) -> list[tuple[str, SqlTerm]]:
        return [(name, SqlTerm(identifier(name), _kind_of(kind))) for name, kind in self._types.items()]

    def source(self) -> str:
        return f"read_parquet('{REMOTE_FILE}')"

    def begin(self) -> None:
        pass


def _kind_of(type_name: str) -> ValueKind:
    if type_name.startswith(("TIMESTAMP", "DATE")):
        return ValueKind.TIME
    if type_name.endswith("INT") or type_name.startswith(("INTEGER", "DOUBLE", "FLOAT", "DECIMAL")):
        return ValueKind.NUMBER
    return {"VARCHAR": ValueKind.TEXT, "BOOLEAN": ValueKind.BOOLEAN}.get(type_name, ValueKind.OTHER)
