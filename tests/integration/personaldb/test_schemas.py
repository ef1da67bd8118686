"""Programs change the schema of a shared file, each on its device, and at different times."""

from __future__ import annotations

import random
import sqlite3
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

pytest.importorskip("apsw")

from anvil.personaldb.engine.errors import SyncError
from anvil.personaldb.engine.sync import SharedFile
from anvil.personaldb.engine.verify import verify
from tests.support.doubles.memory_group import MemoryGroup

FIRST = """
    CREATE TABLE notes (id INTEGER PRIMARY KEY, title TEXT);
    CREATE INDEX by_title ON notes (title);
    CREATE VIEW titles AS SELECT title FROM notes;
    INSERT INTO notes VALUES (1, 'milk');
    PRAGMA user_version = 1;
"""
SECOND = """
    ALTER TABLE notes ADD COLUMN pinned INTEGER NOT NULL DEFAULT 0;
    CREATE TABLE tags (name TEXT PRIMARY KEY);
    DROP INDEX by_title;
    CREATE TRIGGER tagged AFTER INSERT ON notes BEGIN INSERT OR IGNORE INTO tags VALUES ('new'); END;
    PRAGMA user_version = 2;
"""


class Device:
    def __init__(self, path: Path, group: MemoryGroup) -> None:
        path.mkdir()
        self.path = path / "notes.db"
        self.file = SharedFile(self.path, group)

    def run(self, script: str) -> None:
        with closing(sqlite3.connect(self.path)) as database:
            database.executescript(script)

    def request(self, query: str) -> list[Any]:
        with closing(sqlite3.connect(self.path)) as database:
            return database.execute(query).fetchall()


@pytest.fixture
def devices(tmp_path: Path) -> list[Device]:
    group = MemoryGroup(random.Random(1))
    laptop, phone = (Device(tmp_path / name, group) for name in ("laptop", "phone"))
    laptop.run(FIRST)
    laptop.file.create()
    phone.file.sync()
    return [laptop, phone]


def check_equal(devices: list[Device]) -> None:
    schemas = [device.request("SELECT type, name, sql FROM sqlite_schema ORDER BY type, name") for device in devices]
    assert schemas[0] == schemas[1]
    for query in ("SELECT * FROM notes", "SELECT * FROM tags", "PRAGMA user_version", "PRAGMA integrity_check"):
        assert devices[0].request(query) == devices[1].request(query)
    assert [verify(device.path).faults for device in devices] == [(), ()]


def test_a_new_schema_reaches_a_file_with_changes_of_its_own(devices: list[Device]) -> None:
    laptop, phone = devices
    laptop.run(SECOND + "UPDATE notes SET pinned = 1; INSERT INTO notes VALUES (2, 'tea', 0)")
    laptop.file.sync()
    phone.run("INSERT INTO notes VALUES (7, 'bread'); UPDATE notes SET title = 'oat milk' WHERE id = 1")
    phone.file.sync()
    laptop.file.sync()
    assert phone.request("SELECT * FROM notes") == [(1, "oat milk", 1), (2, "tea", 0), (7, "bread", 0)]
    check_equal(devices)


def test_changes_under_the_old_schema_reach_a_file_with_the_new_one(devices: list[Device]) -> None:
    laptop, phone = devices
    phone.run("INSERT INTO notes VALUES (2, 'bread'); UPDATE notes SET title = 'oat milk' WHERE id = 1")
    phone.file.sync()
    laptop.run(SECOND + "UPDATE notes SET pinned = 1")
    laptop.file.sync()
    phone.file.sync()
    assert laptop.request("SELECT * FROM notes") == [(1, "oat milk", 1), (2, "bread", 0)]
    check_equal(devices)


def test_both_programs_are_updated(devices: list[Device]) -> None:
    laptop, phone = devices
    for device in devices:
        device.run(SECOND)
    laptop.run("INSERT INTO notes VALUES (2, 'tea', 1)")
    laptop.file.sync()
    phone.file.sync()
    check_equal(devices)


def test_two_different_changes_are_refused_by_name(devices: list[Device]) -> None:
    laptop, phone = devices
    laptop.run("ALTER TABLE notes ADD COLUMN pinned INTEGER")
    phone.run("ALTER TABLE notes ADD COLUMN colour TEXT")
    laptop.file.sync()
    with pytest.raises(SyncError, match="so has a program here: notes"):
        phone.file.sync()
    assert phone.request("SELECT * FROM notes") == [(1, "milk", None)]


def test_a_row_without_a_key_is_refused_by_name(devices: list[Device]) -> None:
    laptop, _ = devices
    laptop.run("CREATE TABLE tags (name TEXT PRIMARY KEY); INSERT INTO tags VALUES (NULL)")
    with pytest.raises(SyncError, match="a row of the table 'tags' has no primary key"):
        laptop.file.sync()
