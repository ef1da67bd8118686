"""Encodes result rows as CSV or JSON for Records events."""

from __future__ import annotations

import csv
import io
import json
import math
from collections.abc import Iterable, Sequence
from datetime import date, datetime
from decimal import Decimal
from typing import Any, Final

from s3gateway.select.selection import CsvOutput, JsonOutput

JSON_TYPE: Final = "JSON"


def _to_text(value: Any) -> Any:
    """Convert a value that JSON has no type for to a string. Timestamps use ISO 8601 in UTC."""
    if isinstance(value, datetime):
        return value.replace(tzinfo=None).isoformat() + "Z"
    if isinstance(value, date):
        return value.isoformat()
    if isinstance(value, bytes):
        return value.decode("utf-8", "replace")
    return str(value)


def _json(value: Any) -> str:
    if isinstance(value, Decimal):
        return format(value, "f")
    if isinstance(value, float) and not math.isfinite(value):
        return "null"
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"), default=_to_text)


class JsonRowEncoder:
    """Encodes rows as JSON objects, given the column names and types. A column named "" is the whole record."""

    def __init__(self, output: JsonOutput, names: Sequence[str], types: Sequence[str]) -> None:
        self._delimiter = output.record_delimiter
        self._include_nulls = output.include_nulls
        self._columns = [
            (json.dumps(name, ensure_ascii=False), kind == JSON_TYPE) for name, kind in zip(names, types, strict=True)
        ]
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
    def __init__(self, output: CsvOutput, names: Sequence[str], types: Sequence[str]) -> None:
        self._raw = [kind == JSON_TYPE for kind in types]
        self._whole = list(names) == [""]
        self._buffer = io.StringIO()
        doubled = output.escape == output.quote
        self._writer = csv.writer(
            self._buffer,
            delimiter=output.field_delimiter,
            lineterminator=output.record_delimiter,
            quotechar=output.quote,
            quoting=csv.QUOTE_ALL if output.quote_always else csv.QUOTE_MINIMAL,
            doublequote=doubled,
            escapechar=None if doubled else output.escape,
        )

    def encode(self, rows: Iterable[Sequence[Any]]) -> bytes:
        for row in rows:
            values = [json.loads(value) if raw and value else value for raw, value in zip(self._raw, row, strict=True)]
            if self._whole:
                values = list(values[0].values()) if isinstance(values[0], dict) else values
            self._writer.writerow([_csv(value) for value in values])
        text = self._buffer.getvalue()
        self._buffer.seek(0)
        self._buffer.truncate()
        return text.encode()


def _csv(value: Any) -> Any:
    if value is None or isinstance(value, str):
        return value
    if isinstance(value, datetime | date | bytes):
        return _to_text(value)
    return _json(value)
