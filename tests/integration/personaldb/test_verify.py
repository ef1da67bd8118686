"""Whatever byte of the agreed copy is changed: `verify` names it, or it was none of what was agreed."""

from __future__ import annotations

import random
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

pytest.importorskip("apsw")

from anvil.personaldb.engine.base_copy import BaseCopy, base_copy_path
from anvil.personaldb.engine.errors import SyncError
from anvil.personaldb.engine.sync import SharedFile
from anvil.personaldb.engine.verify import verify
from tests.support.doubles.memory_group import MemoryGroup


def write(path: Path, script: str) -> None:
    with closing(sqlite3.connect(path)) as database:
        database.executescript(script)


@pytest.fixture
def path(tmp_path: Path) -> Path:
    path = tmp_path / "notes.db"
    write(path, "CREATE TABLE notes (id INTEGER PRIMARY KEY, title TEXT); CREATE INDEX by_title ON notes (title)")
    write(path, "INSERT INTO notes VALUES (1, 'milk')")
    SharedFile(path, MemoryGroup(random.Random(1))).create()
    return path


def content(path: Path) -> object:
    with closing(BaseCopy(base_copy_path(path))) as agreed:
        kinds, rows, table = (
            list(agreed.database.execute(f"SELECT {what}"))
            for what in ("kind FROM _anvil_entry", "* FROM notes", "sql FROM sqlite_schema WHERE name = 'notes'")
        )
        return agreed.group, agreed.keys, agreed.schema, list(agreed.entries()), kinds, rows, table


def test_every_changed_byte_is_found(path: Path) -> None:
    whole, agreed = base_copy_path(path).read_bytes(), content(path)
    found = 0
    for place in (place for place, byte in enumerate(whole) if byte):
        changed = bytearray(whole)
        changed[place] ^= 0x01 if place % 3 else 0x80  # another letter, or none of UTF-8
        base_copy_path(path).write_bytes(changed)
        try:
            faults = verify(path).faults
        except SyncError as refusal:
            faults = (str(refusal),)
        found += bool(faults)
        assert faults or content(path) == agreed, f"byte {place} was not found"
    assert found > 1000


@pytest.mark.parametrize(
    ("old", "new", "named"),
    [
        (b'"changeset"', b'"chang\xe5set"', "entry 2: "),
        (b'"changeset"', b'"changesat"', "entry 2: "),
        (b"changeset[", b"changesat[", "entry 2: "),
        (b"title TEXT)", b"title TAXT)", "the schema is not what was agreed"),
    ],
)
def test_it_is_named(path: Path, old: bytes, new: bytes, named: str) -> None:
    whole = base_copy_path(path).read_bytes()
    base_copy_path(path).write_bytes(whole.replace(old, new, 1))
    assert verify(path).faults[-1].startswith(named)


def test_a_program_may_have_changed_the_schema_since(path: Path) -> None:
    write(path, "ALTER TABLE notes ADD COLUMN body TEXT")
    assert verify(path).faults == ()
