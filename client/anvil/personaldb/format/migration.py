"""Reads and writes migrations, which are the payloads of schema entries.

In format 1 a payload is a schema document, and tables and columns keep their rows by name. In format 2 the document may
have the additional key "migration", so that renames and row changes are one entry with the schema:

    {"tables": {NEW: {"from": OLD, "columns": {NEW: OLD}}}, "fills": [[TABLE, COLUMN, VALUE, IS_CERTAIN]],
     "changes": BASE64}

`tables` is the complete lineage. A `VALUE` that is a blob is written as `{"hex": "00ff"}`. `changes` is a changeset in
the new schema.
"""

from __future__ import annotations

import base64
import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from anvil.personaldb.format.errors import NotShareable
from anvil.personaldb.format.lineage import Lineage, QualifiedName, TableSource
from anvil.personaldb.format.schema import SqliteSchema, parse_schema_document

_FORMAT: Final = 2


class FillValue(NamedTuple):
    """The value that a migration gave to the rows that had none for a NOT NULL column."""

    value: int | float | str | bytes
    is_certain: bool
    """Whether the value is certain. False if only one row has it, or if some rows have another."""


@dataclass(frozen=True, slots=True)
class Migration:
    schema: SqliteSchema
    lineage: Lineage | None = None
    """The source of each table and column, or None if the payload is a plain schema document."""
    fills: Mapping[QualifiedName, FillValue] = field(default_factory=dict)
    changes: bytes = b""

    def document(self) -> bytes:
        if self.lineage is None:
            return self.schema.document()
        migration = {
            "tables": {name: {"from": table, "columns": columns} for name, (table, columns) in self.lineage.items()},
            "fills": [
                [*name, {"hex": value.hex()} if isinstance(value, bytes) else value, is_certain]
                for name, (value, is_certain) in self.fills.items()
            ],
            "changes": base64.b64encode(self.changes).decode(),
        }
        fields = json.loads(self.schema.document()) | {"format": _FORMAT, "migration": migration}
        return json.dumps(fields, ensure_ascii=False, separators=(",", ":")).encode()


def read_migration(payload: bytes) -> Migration:
    """Parse the payload of a schema entry. Raise `NotShareable` if it is malformed."""
    schema, fields = parse_schema_document(payload), json.loads(payload)
    if fields["format"] < _FORMAT or "migration" not in fields:
        return Migration(schema)
    try:
        found = fields["migration"]
        lineage = {
            _name(name): TableSource(
                _name(one["from"]), {_name(new): _name(old) for new, old in one["columns"].items()}
            )
            for name, one in found["tables"].items()
        }
        fills = {
            (_name(table), _name(column)): FillValue(_value(value), bool(is_certain))
            for table, column, value, is_certain in found["fills"]
        }
        return Migration(schema, lineage, fills, base64.b64decode(found["changes"], validate=True))
    except (AttributeError, KeyError, TypeError, ValueError) as error:
        raise NotShareable(f"the migration cannot be read: {type(error).__name__}") from error


def _text(value: Any) -> str:
    """Raise `TypeError` or `ValueError` unless the value is a string that SQLite can store."""
    return str.encode(value).decode()


def _name(value: Any) -> str:
    if "\0" in (name := _text(value)):
        raise ValueError("SQL cannot express a name with a NUL character")
    return name


def _value(value: Any) -> int | float | str | bytes:
    if isinstance(value, dict):
        return bytes.fromhex(value["hex"])
    if isinstance(value, float) or (isinstance(value, int) and -(1 << 63) <= value < 1 << 63):
        return value
    return _text(value)
