"""Queries of the global database that look up many keys in one statement, without the ORM's overhead."""

from __future__ import annotations

import re
from collections.abc import Sequence
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any, Final
from weakref import WeakKeyDictionary

from django.db import connection

from dataplane.metadata.database.arrays import TextArray

if TYPE_CHECKING:
    from dataplane.metadata.database.replica import DatabaseReader

_UNSTORABLE: Final = re.compile(r"[\0\ud800-\udfff]")
_prepared: Final[WeakKeyDictionary[Any, set[str] | None]] = WeakKeyDictionary()
"""The statements that each connection has prepared, or None if it shares its session through a pooler."""


def named_rows(cursor: Any) -> list[SimpleNamespace]:
    """Return the rows of a result, with their columns as attributes."""
    names = [column.name for column in cursor.description]
    return [SimpleNamespace(zip(names, row, strict=True)) for row in cursor.fetchall()]


def _storable(keys: Sequence[str]) -> list[str]:
    """Keys come from clients, and one that PostgreSQL rejects must not fail the others."""
    return [key for key in keys if not _UNSTORABLE.search(key)]


class KeyedQuery:
    """A query for the row whose key is the text `wanted.key`."""

    def __init__(self, name: str, select: str) -> None:
        self._name = f"anvil_{name}"
        # The subquery hides the number of keys, so that one plan serves all calls. LIMIT keeps it a lookup per key.
        self._sql = (
            "SELECT wanted.key, found.* FROM unnest((SELECT %s::text[])) AS wanted (key), "
            f"LATERAL ({select} LIMIT 1) AS found"
        )
        self._named_sql = (self._sql % "%(keys)s").encode()

    async def read(self, reader: DatabaseReader, keys: Sequence[str]) -> list[tuple[Any, ...]]:
        """Return the existing rows, each with its key first, without Django."""
        return await reader.read(self._named_sql, {"keys": TextArray(_storable(keys))})

    def rows(self, keys: Sequence[str], *, prepare: bool = False) -> dict[str, Any]:
        """Return the existing rows by key, with their columns as attributes.

        `prepare` saves planning, which takes far longer than the lookup, if the connection is pooled.
        """
        with connection.cursor() as cursor:
            is_prepared = prepare and "pool" in connection.settings_dict["OPTIONS"] and self._prepare(cursor)
            cursor.execute(f"EXECUTE {self._name} (%s)" if is_prepared else self._sql, [_storable(keys)])
            return {row.key: row for row in named_rows(cursor)}

    def _prepare(self, cursor: Any) -> bool:
        session = connection.connection
        if session not in _prepared:
            cursor.execute("SELECT pg_backend_pid()")  # A pooler gives its clients process IDs of its own.
            _prepared[session] = set() if cursor.fetchone()[0] == session.info.backend_pid else None
        names = _prepared[session]
        if names is not None and self._name not in names:
            cursor.execute(f"PREPARE {self._name} (text[]) AS {self._sql % '$1'}")
            names.add(self._name)
        return names is not None
