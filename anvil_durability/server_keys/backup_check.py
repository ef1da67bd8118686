"""Checks that the server keys of a backup also open the rows in it.

A command of version 0.2 could encrypt the table files with other keys than the nodes had used for the rows.
"""

from __future__ import annotations

import contextlib
import json
from collections import Counter
from collections.abc import Iterator, Mapping
from types import SimpleNamespace
from typing import Any, Final

from django.db import models

from anvil_durability.backup.manifest import Manifest
from anvil_durability.backup.rows.saved_tables import SavedTables
from anvil_durability.backup.rows.tables import decode_copy_field
from anvil_durability.backup.targets.base import BackupFailed, FileSource
from anvil_durability.server_keys.stored_values import StoredValue, group_by_key_id
from anvil_durability.server_keys.wrapped_columns import WRAPPED_TABLES, WrappedTable
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import KeyRing

_VALUES_PER_KEY: Final = 200


def first_key_unusable_for_rows(
    source: FileSource, manifest: Manifest, current_id: str, keys: Mapping[str, bytes]
) -> str | None:
    """Return the ID of a key that rows need and that is missing or different. The keys must open the table files."""
    tables, values = SavedTables(source, manifest, Envelope(KeyRing(current_id, keys))), list[StoredValue]()
    for table in (each for each in WRAPPED_TABLES if each.name in tables):
        with contextlib.suppress(BackupFailed):  # The verification of the files reports the damage.
            values += list(_sample(tables, table))
    for key_id, found in sorted(group_by_key_id(values).items()):
        if key_id not in keys or not any(value.opens_with(keys[key_id]) for value in found):
            return key_id
    return None


def _sample(tables: SavedTables, table: WrappedTable) -> Iterator[StoredValue]:
    """Read the whole table, and yield the first values of each column under each key."""
    positions = {name: position for position, name in enumerate(tables.columns(table.name))}
    columns, counts = table.columns_among(positions.keys()), Counter[tuple[int, bytes]]()
    fields = {field.attname: field for field in table.model._meta.concrete_fields}
    for line in tables.lines(table.name) if columns else ():
        texts = line.split(b"\t")
        for number, column in enumerate(columns):
            if texts[positions[column.name]] in (b"\\N", b"\\\\x"):
                continue
            if column.key_column:
                key_id = texts[positions[column.key_column]]
            else:
                key_id = str(json.loads(decode_copy_field(texts[positions[column.name]]) or "")["server_key"]).encode()
            counts[number, key_id] += 1
            if counts[number, key_id] <= _VALUES_PER_KEY:
                names = ("id", *column.names, *table.context_columns)
                row = {name: _parse(fields[name], texts[positions[name]]) for name in names}
                yield StoredValue(table, column, SimpleNamespace(pk=row["id"], **row))


def _parse(field: models.Field[Any, Any], copied: bytes) -> Any:
    if (text := decode_copy_field(copied)) is None:
        return None
    if isinstance(field, models.BinaryField):
        return bytes.fromhex(text.removeprefix("\\x"))
    return json.loads(text) if isinstance(field, models.JSONField) else field.to_python(text)
