"""Encodes an object's values for the fields of an index as strings that sort in the order of the values."""

from __future__ import annotations

import enum
import math
import struct
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from typing import Final

from dataplane.contracts.objects import ObjectVersion
from dataplane.search.model.object_fields import field_value

MAX_FIELDS: Final = 16
MAX_CHARACTERS: Final = 128
"""The number of leading characters of a text value that are used for sorting."""


class FieldKind(enum.StrEnum):
    """The type of an index field. The values are stored, so they must never be renamed."""

    TEXT = "text"
    NUMBER = "number"
    DATE = "date"
    BOOLEAN = "boolean"


BUILTIN_FIELD_KINDS: Final[Mapping[str, FieldKind]] = {"size": FieldKind.NUMBER, "modified": FieldKind.DATE}
"""The built-in object fields by which results can be sorted, and their types."""


def field_sort_key(version: ObjectVersion, name: str, kind: FieldKind) -> str | None:
    """Return the sort key of an object's field, or None if the object has no valid value for it."""
    value = field_value(version, name)
    return None if value is None else _SORT_ENCODERS[kind](value.strip())


def _number(value: str) -> str | None:
    """Encode a number as the hexadecimal bits of a double, flipped so that the strings sort numerically."""
    try:
        number = float(value) + 0.0  # Normalize negative zero.
    except ValueError:
        return None
    if not math.isfinite(number):
        return None
    bits = int.from_bytes(struct.pack(">d", number))
    return f"{bits ^ ((1 << 64) - 1 if bits >> 63 else 1 << 63):016x}"


def _date(value: str) -> str | None:
    try:
        moment = datetime.fromisoformat(value)
        return (
            (moment if moment.tzinfo else moment.replace(tzinfo=UTC)).astimezone(UTC).isoformat(timespec="microseconds")
        )
    except ValueError, OverflowError:
        return None


def _boolean(value: str) -> str | None:
    return value.lower() if value.lower() in ("true", "false") else None


_SORT_ENCODERS: Final[Mapping[FieldKind, Callable[[str], str | None]]] = {
    FieldKind.TEXT: lambda value: value[:MAX_CHARACTERS],
    FieldKind.NUMBER: _number,
    FieldKind.DATE: _date,
    FieldKind.BOOLEAN: _boolean,
}
