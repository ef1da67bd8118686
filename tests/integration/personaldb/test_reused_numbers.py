"""A merge asks before it gives another device's change or reference to a row that may have replaced the last one."""

from __future__ import annotations

from pathlib import Path

import pytest

pytest.importorskip("apsw")

from anvil.personaldb.engine.errors import DeclarationNeededError, SyncError
from tests.support.programs.shared_files import converged, share

NOTES = """
    CREATE TABLE notes (id INTEGER PRIMARY KEY {}, text, done DEFAULT 0, owner);
    CREATE TABLE files (name PRIMARY KEY, note REFERENCES notes);
    INSERT INTO notes (text, owner) VALUES ('jam', 'ann'), ('milk', 'ann');
"""
DELETE = "DELETE FROM notes WHERE id = 2;"
INSERT = "INSERT INTO notes (text, owner) VALUES ('tea', 'ann');"
REBUILD = """
    CREATE TABLE new (id INTEGER PRIMARY KEY AUTOINCREMENT, text, done DEFAULT 0, owner, more);
    INSERT INTO new SELECT *, NULL FROM notes; DROP TABLE notes; ALTER TABLE new RENAME TO notes;
"""
FINISH = "UPDATE notes SET done = 1 WHERE id = 2"
ROWS = "SELECT text || done || coalesce(name, '') FROM notes LEFT JOIN files ON note = id"


@pytest.mark.parametrize("order", [1, -1])
@pytest.mark.parametrize(("key", "migration"), [("", ""), ("AUTOINCREMENT", REBUILD)], ids=["plain", "rebuilt"])
@pytest.mark.parametrize(
    ("other", "answer", "expected"),
    [
        (FINISH, "replaced_rows", "jam0 milk1 tea0"),
        (FINISH, "edited_rows", "jam0 tea1"),
        ("INSERT INTO files VALUES ('.png', 2)", "replaced_rows", "jam0 milk0.png tea0"),
    ],
)
def test_a_last_row_that_may_be_new_needs_a_declaration(
    tmp_path: Path, *, order: int, key: str, migration: str, other: str, answer: str, expected: str
) -> None:
    ann, bob = devices = share(tmp_path, NOTES.format(key))
    first, second = (DELETE + migration + INSERT, other)[::order]
    ann.send(first)
    with pytest.raises(DeclarationNeededError, match=r"row 2 of notes .* --edited-rows notes .* --replaced-rows notes"):
        bob.send(second)
    assert ann.send().received == 0
    with pytest.raises(SyncError, match="rows note: name one of the tables"):
        bob.send(**{answer: ["note"]})
    bob.send(**{answer: ["notes"]})
    assert [row for (row,) in converged(devices, ROWS)] == expected.split()


@pytest.mark.parametrize("order", [1, -1])
@pytest.mark.parametrize(
    ("key", "change", "number"),
    [
        ("", "owner = 'bob'", 2),
        ("", "text = 'tea'", 1),
        ("AUTOINCREMENT", "text = 'tea'", 2),
        ("CHECK (id < 3)", "text = 'tea'", 2),
    ],
    ids=["keeps its text", "not the last", "autoincrement", "fixed numbers"],
)
def test_evident_edits_need_none(tmp_path: Path, order: int, key: str, change: str, number: int) -> None:
    devices = share(tmp_path, NOTES.format(key))
    for device, assignment in zip(devices, (change, "done = 1")[::order], strict=True):
        device.write(f"UPDATE notes SET {assignment} WHERE id = {number}")
    assert converged(devices, f"SELECT id FROM notes WHERE done AND {change}") == [(number,)]
