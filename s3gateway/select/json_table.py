"""Exposes a JSON object as a DuckDB table with one JSON value, `r`, for each record.

Paths and types are resolved in each record, so the records need not resemble each other.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache
from typing import Final

from duckdb import DuckDBPyConnection

from s3gateway.select.json_text import protect, protected_key, restore, spread
from s3gateway.select.object_input import ObjectInput
from s3gateway.select.selection import JsonInput
from s3gateway.select.statement import WILDCARD, ExactName, PathStep, SelectStatement
from s3gateway.select.tables import MAX_DOCUMENT_BYTES, MAX_LINE_BYTES, REMOTE_FILE, strip_table_name
from s3gateway.select.terms import SqlTerm, ValueKind, bind, failure, text_literal

_WHOLE_RECORD: Final = "_1"


class JsonTable:
    def __init__(
        self, feed: ObjectInput, source: JsonInput, statement: SelectStatement, engine: DuckDBPyConnection
    ) -> None:
        self._feed, self._engine, self._alias = feed, engine, statement.alias
        self._any_record = cache(self._search)
        form = "newline_delimited" if source.lines else "unstructured"
        sql = (
            f"SELECT {protect('json')} AS r "
            f"FROM read_json_objects('{REMOTE_FILE}', format='{form}', compression='none', "
            f"maximum_object_size={MAX_LINE_BYTES if source.lines else MAX_DOCUMENT_BYTES})"
        )
        path = statement.path[1:] if statement.path[:1] == (WILDCARD,) else statement.path
        self._record_names = [step.lower() for step in path if isinstance(step, str)][-1:]
        for step in (*path, WILDCARD) if path and path[-1] is not WILDCARD else path:
            if step is WILDCARD:
                value = f"unnest({spread('r')})"
            elif step == _WHOLE_RECORD:
                value = f"CASE WHEN json_type(r) = 'OBJECT' THEN {_extract('r', [step])} ELSE r END"
            else:
                value = _extract("r", [step])
            sql = f"SELECT {value} AS r FROM ({sql})"
        self._rows = sql

    def column(self, path: tuple[PathStep, ...], *, is_alias: bool) -> SqlTerm | None:
        """Resolve a path. A first name that no record has can also be an alias or stand for the record itself."""
        inner = strip_table_name(path, self._alias)
        first = inner[0] if inner else None
        names_record = first == _WHOLE_RECORD or (inner == path and str(first).lower() in self._record_names)
        if (is_alias or names_record) and inner and not self._any_record(f"{_extract('r', inner[:1])} IS NOT NULL"):
            if is_alias:
                return None
            inner = inner[1:]
        if WILDCARD in inner:
            return SqlTerm(restore(_collect("r", inner)), ValueKind.JSON)
        # A record is as it was written, with white space, whereas extracted values are compact.
        value = restore(_extract("r", inner) if inner else "CAST(json_extract(r, '$') AS VARCHAR)")
        other = f"NOT regexp_full_match({value}, '-?[0-9]+|null')"
        return SqlTerm(value, ValueKind.JSON, integer_test=lambda: not self._any_record(other))

    def absent(self, name: str, *, quoted: bool) -> SqlTerm:
        return SqlTerm("CAST(NULL AS VARCHAR)", ValueKind.JSON)

    def plain(self, path: tuple[PathStep, ...]) -> SqlTerm | None:
        return None

    def everything(self) -> list[tuple[str, SqlTerm]]:
        """Return the record as it was written, but on one line."""
        compact = r"""regexp_replace(r, '("(?:[^"\\]|\\.)*")|\s+', '\1', 'g')"""
        one_line = f"CASE WHEN contains(r, chr(10)) OR contains(r, chr(13)) THEN {compact} ELSE r END"
        return [("", SqlTerm(restore(one_line), ValueKind.JSON))]

    def source(self) -> str:
        return f"({self._rows})"

    def begin(self) -> None:
        self._feed.into_file(self._feed.open(), 0)

    def _search(self, condition: str) -> bool:
        """Read the object until a record meets the condition, and return whether one did."""
        self.begin()
        found = self._engine.execute(f"SELECT 1 FROM {self.source()} WHERE {condition} LIMIT 1").fetchall()
        if self._feed.failure is not None:
            raise self._feed.failure
        self._feed.forget()
        return bool(found)


def _collect(json: str, path: Sequence[PathStep]) -> str:
    """Return a JSON array of the values at a path with `[*]`, or NULL if the first array is missing."""
    first = path.index(WILDCARD)

    def body(start: str) -> str:
        values = f"[{start}]"
        for step in path[first:]:
            each = spread("part") if step is WILDCARD else f"[{_extract('part', [step])}]"
            values = f"flatten(list_transform({values}, lambda part: {each}))"
        texts = f"list_transform({values}, lambda part: coalesce(part, 'null'))"
        return f"CASE WHEN {start} <> 'null' THEN '[' || array_to_string({texts}, ',') || ']' END"

    return bind(body, _extract(json, path[:first]))


def _extract(json: str, path: Sequence[PathStep]) -> str:
    """Return the JSON text at a path. A name without quotes matches in any case, but its own spelling comes first."""
    exact = f"CAST(json_extract({json}, {_pointer(path)}) AS VARCHAR)"
    if not any(map(_ignores_case, path)):
        return exact
    searched = json
    for step in path:
        searched = _member(searched, step) if _ignores_case(step) else _extract(searched, [step])
    return f"coalesce({exact}, {searched})"


def _ignores_case(step: PathStep) -> bool:
    return isinstance(step, str) and not isinstance(step, ExactName)


def _member(json: str, name: PathStep) -> str:
    wanted = text_literal(str(name))

    def choose(value: str, keys: str) -> str:
        message = "{} matches {}. Put the name in double quotes, with the case that you mean."
        pointer = f"'/' || replace(replace({keys}[1], '~', '~0'), '/', '~1')"
        return (
            f"CASE WHEN len({keys}) = 0 THEN NULL "
            f"WHEN list_contains({keys}, {wanted}) THEN CAST(json_extract({value}, {_pointer([name])}) AS VARCHAR) "
            f"WHEN len({keys}) > 1 THEN {failure('AmbiguousFieldName', message, wanted, keys)} "
            f"ELSE CAST(json_extract({value}, {pointer}) AS VARCHAR) END"
        )

    def body(value: str) -> str:
        matching = f"list_filter(json_keys({value}), lambda key: lower(key) = lower({wanted}))"
        # Most records that lack the name do not contain it anywhere, and need not be parsed again.
        possible = rf"contains(lower({value}), lower({wanted})) OR contains({value}, '\u')"
        return f"CASE WHEN {possible} THEN {bind(choose, value, matching)} END"

    return bind(body, json)


def _pointer(path: Sequence[PathStep]) -> str:
    """Return the path as an RFC 6901 JSON Pointer in an SQL string literal."""
    keys = (protected_key(str(step)) for step in path)
    return text_literal("".join("/" + key.replace("~", "~0").replace("/", "~1") for key in keys))
