"""Reads and raises the highest numbers that AUTOINCREMENT tables have used. Changesets do not carry them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import apsw

MAX_NUMBER: Final = (1 << 63) - 1


def read_sequences(database: apsw.Connection, file: str = "main") -> dict[str, int]:
    if not _has_sequences(database, file):
        return {}
    return dict(list(database.execute(f"SELECT name, CAST(seq AS INT) FROM {file}.sqlite_sequence WHERE seq NOT NULL")))


def advance_sequences(database: apsw.Connection, sequences: Mapping[str, int]) -> None:
    """Keep the tables of the main file from using numbers up to these. Writes only if a sequence is lower."""
    if not sequences or not _has_sequences(database, "main"):
        return
    current = read_sequences(database)
    for name, number in sequences.items():
        if current.get(name, 0) < number <= MAX_NUMBER:
            database.execute(
                "INSERT INTO main.sqlite_sequence SELECT name, 0 FROM main.sqlite_schema "
                "WHERE name = :name AND NOT EXISTS (SELECT 1 FROM main.sqlite_sequence WHERE name = :name); "
                "UPDATE main.sqlite_sequence SET seq = max(seq, :number) WHERE name = :name",
                {"name": name, "number": number},
            )


def _has_sequences(database: apsw.Connection, file: str) -> bool:
    return bool(database.execute(f"SELECT 1 FROM {file}.sqlite_schema WHERE name = 'sqlite_sequence'").get)
