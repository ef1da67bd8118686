"""Watching a file, and keys that are revoked."""

from __future__ import annotations

import random
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

pytest.importorskip("apsw")

from anvil.personaldb.engine import sync
from anvil.personaldb.engine.conflicts import ConflictPolicy
from anvil.personaldb.engine.sync import SharedFile, SyncReport
from anvil.personaldb.engine.verify import verify
from tests.support.doubles.memory_group import MemoryGroup


def write(path: Path, statement: str) -> None:
    with closing(sqlite3.connect(path)) as database, database:
        database.execute(statement)


@pytest.fixture
def group() -> MemoryGroup:
    return MemoryGroup(random.Random(1))


@pytest.fixture
def path(tmp_path: Path, group: MemoryGroup) -> Path:
    path = tmp_path / "notes.db"
    write(path, "CREATE TABLE notes (id INTEGER PRIMARY KEY, title TEXT)")
    SharedFile(path, group).create()
    return path


def test_a_watch_syncs_what_changes_here_and_there(
    path: Path, group: MemoryGroup, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sync, "POLL_SECONDS", 0.01)
    watch = SharedFile(path, group).watch(ConflictPolicy.MINE)
    assert next(watch) == SyncReport(index=1)
    write(path, "INSERT INTO notes VALUES (1, 'milk')")
    sent = next(watch)
    assert isinstance(sent, SyncReport)
    assert (sent.index, sent.received) == (2, 0)

    (tmp_path / "phone").mkdir()
    phone = tmp_path / "phone" / "notes.db"
    SharedFile(phone, group).sync()
    write(phone, "INSERT INTO notes VALUES (2, 'bread')")
    SharedFile(phone, group).sync()
    received = next(watch)
    assert isinstance(received, SyncReport)
    assert (received.index, received.received) == (3, 1)


def test_a_new_key_vouches_for_what_a_revoked_one_signed(path: Path, group: MemoryGroup) -> None:
    file = SharedFile(path, group)
    group.revoke_key()
    file.sync()
    assert "only a revoked key has signed" in verify(path).faults[0]
    group.renew()
    file.sync()
    assert verify(path).faults == ()


def test_a_text_that_is_no_utf_8_arrives(path: Path, group: MemoryGroup, tmp_path: Path) -> None:
    (tmp_path / "phone").mkdir()
    phone = tmp_path / "phone" / "notes.db"
    SharedFile(phone, group).sync()
    write(path, "INSERT INTO notes VALUES (1, CAST(x'ff' AS TEXT))")
    SharedFile(path, group).sync()
    for _ in range(2):
        SharedFile(phone, group).sync()
    with closing(sqlite3.connect(phone)) as database:
        assert database.execute("SELECT CAST(title AS BLOB) FROM notes").fetchall() == [(b"\xff",)]


def test_a_number_that_two_people_give_again_is_no_edit(path: Path, group: MemoryGroup, tmp_path: Path) -> None:
    (tmp_path / "phone").mkdir()
    phone = tmp_path / "phone" / "notes.db"
    write(path, "CREATE TABLE lists (id INTEGER PRIMARY KEY, name TEXT, place TEXT)")
    write(path, "INSERT INTO lists VALUES (1, 'camping', 'lake'), (2, 'food', 'market')")
    for file in (path, phone):
        SharedFile(file, group).sync()
    for file, name in ((path, "tools"), (phone, "books")):
        write(file, "DELETE FROM lists WHERE id = 2")
        write(file, f"INSERT INTO lists (name, place) VALUES ('{name}', '{name} shop')")
    write(path, "UPDATE lists SET name = 'tent' WHERE id = 1")
    write(phone, "UPDATE lists SET name = 'boat' WHERE id = 1")
    for file in (path, phone, path):
        SharedFile(file, group).sync()
    for file in (path, phone):
        with closing(sqlite3.connect(file)) as database:
            names = [name for (name,) in database.execute("SELECT name FROM lists ORDER BY id")]
            assert names == ["boat", "tools", "books"], "edits of the first one are edits"


def test_many_changes_are_sent_in_parts(
    path: Path, group: MemoryGroup, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sync, "MAX_CHANGESET_BYTES", 2000)
    monkeypatch.setattr(sync, "PART_BYTES", 500)
    numbers = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 90)"
    write(path, "CREATE TABLE lines (id INTEGER PRIMARY KEY, text TEXT UNIQUE)")
    write(path, f"{numbers} INSERT INTO lines SELECT i, 'a long line, number ' || i FROM n")
    file = SharedFile(path, group)
    assert file.sync().index > 4
    write(path, "UPDATE lines SET text = 'a long line, number ' || (91 - id) || '.'")
    write(path, "UPDATE lines SET text = rtrim(text, '.')")  # all texts are in another's way
    file.sync()
    assert file.sync().sent_bytes == 0
    (tmp_path / "phone").mkdir()
    phone = tmp_path / "phone" / "notes.db"
    SharedFile(phone, group).sync()
    with closing(sqlite3.connect(phone)) as database:
        texts = database.execute("SELECT text FROM lines ORDER BY id").fetchall()
    assert texts == [(f"a long line, number {number}",) for number in range(90, 0, -1)]
    assert verify(path).faults == verify(phone).faults == ()
