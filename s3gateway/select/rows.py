"""Encodes result rows as CSV or JSON for Records events."""

from __future__ import annotations

import json
import math
import re
from collections.abc import Callable, Iterable, Sequence
from datetime import date, datetime
from decimal import Decimal
from typing import Any, Final

from s3gateway.select.selection import CsvOutput, JsonOutput

JSON_TYPE: Final = "JSON"


class _JsonNumber(str):
    """A number as the object spells it. A float would round it."""

    __slots__ = ()


_decode: Final = json.JSONDecoder(parse_float=_JsonNumber, parse_int=_JsonNumber, parse_constant=_JsonNumber).decode
_encode: Final = json.JSONEncoder(ensure_ascii=False).encode


def _decode_field(text: str) -> Any:
    """Like `_decode`, but strings without escapes and natural numbers need no parser."""
    if text[0] == '"' == text[-1] and "\\" not in text:
        return text[1:-1]
    return text if text.isdecimal() else _decode(text)


def _to_text(value: Any) -> str:
    """Convert a value that JSON has no type for to a string. Timestamps use ISO 8601 in UTC."""
    if isinstance(value, datetime):
        return value.replace(tzinfo=None).isoformat() + "Z"
    if isinstance(value, date):
        return value.isoformat()
    if isinstance(value, bytes):
        return value.decode("utf-8", "backslashreplace")
    return str(value)


def _json(value: Any) -> str:
    if isinstance(value, str):
        return value if isinstance(value, _JsonNumber) else _encode(value)
    if isinstance(value, Decimal):
        return format(value, "f")
    if isinstance(value, float):
        return repr(value) if math.isfinite(value) else f'"{_encode(value)}"'
    if isinstance(value, dict):
        return "{" + ",".join(f"{_encode(_to_text(name))}:{_json(each)}" for name, each in value.items()) + "}"
    if isinstance(value, list | tuple):
        return "[" + ",".join(map(_json, value)) + "]"
    return _encode(value if value is None or isinstance(value, int) else _to_text(value))


def _distinct(names: Sequence[str]) -> list[str]:
    """Name a column by its position if an earlier one has its name, because JSON readers keep only one of the two."""
    taken, distinct = set(names), dict[str, None]()
    for number, name in enumerate(names, 1):
        chosen = name
        if name in distinct:
            chosen = f"_{number}"
            while chosen in taken:
                chosen = f"_{chosen}"
        distinct[chosen] = None
    return list(distinct)


class JsonRowEncoder:
    """Encodes rows as JSON objects, given the column names and types. A column named "" is the whole record."""

    def __init__(self, output: JsonOutput, names: Sequence[str], types: Sequence[str]) -> None:
        self._delimiter = output.record_delimiter
        self._include_nulls = output.include_nulls
        self._columns = [(_encode(name), kind == JSON_TYPE) for name, kind in zip(_distinct(names), types, strict=True)]
        self._whole = list(names) == [""]

    def encode(self, rows: Iterable[Sequence[Any]]) -> bytes:
        texts = []
        for row in rows:
            if self._whole:
                value = row[0] or "{}"
                texts.append(value if value.startswith("{") else f'{{"_1":{value}}}')
            else:
                # As in S3, missing fields are omitted, but an explicit JSON null is kept.
                members = (
                    f"{name}:{value if raw and value is not None else _json(value)}"
                    for (name, raw), value in zip(self._columns, row, strict=True)
                    if value is not None or self._include_nulls
                )
                texts.append("{" + ",".join(members) + "}")
        return "".join(text + self._delimiter for text in texts).encode()


class CsvRowEncoder:
    """Encodes rows as CSV. The module `csv` is not used, because its quoting and checks depend on Python's version."""

    def __init__(self, output: CsvOutput, names: Sequence[str], types: Sequence[str]) -> None:
        self._raw = [kind == JSON_TYPE for kind in types]
        self._whole = list(names) == [""]
        self._output = output
        self._escapes = str.maketrans({each: output.escape + each for each in (output.quote, output.escape)})
        separators = output.field_delimiter + output.record_delimiter + "\r\n"
        self._needs_quotes = _any_of(separators + (output.quote if output.escape == output.quote else ""))
        self._is_special = _any_of(separators + output.quote + output.escape)

    def encode(self, rows: Iterable[Sequence[Any]]) -> bytes:
        output, lines = self._output, []
        for row in rows:
            values = [_decode_field(text) if raw and text else text for raw, text in zip(self._raw, row, strict=True)]
            if self._whole:
                values = list(values[0].values()) if isinstance(values[0], dict) else values
            fields = [value if isinstance(value, str) else _csv(value) for value in values]
            if fields == [""]:  # Readers skip an empty line.
                fields = [output.quote * 2]
            elif output.quote_always or self._is_special("".join(fields)):
                fields = list(map(self._escape, fields))
            lines.append(output.field_delimiter.join(fields) + output.record_delimiter)
        return "".join(lines).encode()

    def _escape(self, field: str) -> str:
        output = self._output
        text = field.translate(self._escapes) if output.quote in field or output.escape in field else field
        return output.quote + text + output.quote if output.quote_always or self._needs_quotes(field) else text


def _any_of(characters: str) -> Callable[[str], object]:
    return re.compile(f"[{re.escape(characters)}]").search


def _csv(value: Any) -> str:
    if value is None:
        return ""
    if isinstance(value, float):
        return _encode(value)
    return _json(value) if isinstance(value, int | Decimal | dict | list | tuple) else _to_text(value)
