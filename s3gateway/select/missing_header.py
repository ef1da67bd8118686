"""Explains a missing CSV column by listing the actual columns and suggesting the likely delimiter."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from s3gateway.select.errors import SelectError
from s3gateway.select.object_input import first_record
from s3gateway.select.selection import CsvInput

_DELIMITERS: Final = {",": "a comma", ";": "a semicolon", "\t": "a tab", "|": "|"}
"""The field delimiters that spreadsheets and databases commonly use, with their names."""
_NAMES_SHOWN: Final = 20
_NAME_CHARACTERS: Final = 60


def missing_header(name: str, found: Sequence[str], record: bytes, source: CsvInput) -> SelectError:
    """Build the MissingHeaders error. `record` is the raw header from which the names in `found` were parsed."""
    shown = ", ".join(repr(_truncate(each)) for each in found[:_NAMES_SHOWN]) or "none"
    more = f" and {len(found) - _NAMES_SHOWN} more" if len(found) > _NAMES_SHOWN else ""
    return SelectError(
        "MissingHeaders",
        f"Not found: {name}. The first record has: {shown}{more}.{_delimiter_hint(name, record, source)}",
    )


def _truncate(name: str) -> str:
    return name if len(name) <= _NAME_CHARACTERS else name[:_NAME_CHARACTERS] + "..."


def _delimiter_hint(name: str, record: bytes, source: CsvInput) -> str:
    for delimiter, label in _DELIMITERS.items():
        if delimiter not in (source.field_delimiter, source.record_delimiter) and delimiter.encode() in record:
            try:
                fields, _ = first_record(record, replace(source, field_delimiter=delimiter))
            except SelectError:
                continue
            if name.lower() in (field.strip().lower() for field in fields):
                return f" Its fields are separated by {label}: say so in FieldDelimiter."
    return ""
