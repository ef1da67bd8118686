"""Samples the encrypted values in the databases, which show whether a server key is the one that wrote them."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Any, Final

from anvil_durability.server_keys.node_keys import existing_columns
from anvil_durability.server_keys.wrapped_columns import NOT_SERVER_KEYS, WRAPPED_TABLES, WrappedColumn, WrappedTable
from dataplane.crypto.keys import KEY_BYTES, DecryptionError, KeyRing
from dataplane.metadata.models import BlobRow, ObjectVersionRow, UploadRow

_ROWS_AT_EACH_END: Final = 200
_TRIAL_ID: Final = "(trial)"
"""An ID that no option can give to a key."""
_OBJECT_MODELS: Final = (BlobRow, ObjectVersionRow, UploadRow)


@dataclass(frozen=True, slots=True)
class StoredValue:
    table: WrappedTable
    column: WrappedColumn
    row: Any

    @property
    def is_object_key(self) -> bool:
        return self.table.model in _OBJECT_MODELS

    def opens_with(self, key: bytes) -> bool:
        ring = KeyRing(_TRIAL_ID, {_TRIAL_ID: os.urandom(KEY_BYTES), self.column.key_id(self.row): key})
        try:
            self.column.rewrap(ring, self.row)
        except DecryptionError:
            return False
        return True


def sample_stored_values() -> dict[str, list[StoredValue]]:
    """Return the values in the first and last rows of each table. The databases need not be migrated."""
    return group_by_key_id(value for table in WRAPPED_TABLES for value in _sample(table))


def is_sample_partial() -> bool:
    """Return whether a table of objects has rows that a sample leaves out."""
    return any(model.objects.values("pk")[2 * _ROWS_AT_EACH_END :].exists() for model in _OBJECT_MODELS)


def group_by_key_id(values: Iterable[StoredValue]) -> dict[str, list[StoredValue]]:
    """Return the values that identify each server key, by its ID.

    If there are object keys under an ID, its secrets are left out: a command of version 0.2 may have encrypted them
    with a key that no node ever used.
    """
    found: dict[str, list[StoredValue]] = {}
    for value in values:
        if (key_id := value.column.key_id(value.row)) not in NOT_SERVER_KEYS:
            found.setdefault(key_id, []).append(value)
    return {key_id: [each for each in group if each.is_object_key] or group for key_id, group in found.items()}


def _sample(table: WrappedTable) -> Iterator[StoredValue]:
    columns = table.columns_among(existing_columns(table.model))
    if not columns:
        return
    names = dict.fromkeys(name for column in columns for name in column.names)
    query = table.model._base_manager.values_list("pk", *names, *table.context_columns, named=True)
    rows: list[Any] = list(query.order_by("pk")[:_ROWS_AT_EACH_END])
    if len(rows) == _ROWS_AT_EACH_END:
        rows += query.filter(pk__gt=rows[-1].pk).order_by("-pk")[:_ROWS_AT_EACH_END]
    for column in columns:
        yield from (StoredValue(table, column, row) for row in rows if getattr(row, column.name))
