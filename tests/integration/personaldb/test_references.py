"""Children stay with their parent when rows are renumbered, deleted or replaced."""

from __future__ import annotations

from pathlib import Path

import pytest

pytest.importorskip("apsw")

from anvil.personaldb.engine.errors import DeclarationNeededError, SyncError
from anvil.personaldb.engine.reference_list import list_references
from tests.support.programs.shared_files import Device, converged, share

NOTES = "CREATE TABLE notes (id INTEGER PRIMARY KEY, title TEXT, body TEXT);"
MILK = "INSERT INTO notes VALUES (1, 'milk', 'a liter');"
BOTH = [("A", "A"), ("B", "B")]


def files(column: str) -> str:
    return f"{NOTES} CREATE TABLE files (name TEXT PRIMARY KEY, {column});"


def add(name: str) -> str:
    return f"INSERT INTO notes (title) VALUES ('{name}'); INSERT INTO files VALUES ('{name}', last_insert_rowid());"


def pairs(devices: list[Device], column: str) -> list[tuple[str, str]]:
    return converged(devices, f"SELECT name, title FROM files LEFT JOIN notes ON id = {column}")


@pytest.mark.parametrize("column", ["note_id INT", "noteId INT", "NoteID TEXT", "first_note_id", "noteid", "id_note"])
def test_a_column_that_is_named_after_a_table_follows_its_rows(tmp_path: Path, column: str) -> None:
    ann, bob = devices = share(tmp_path, files(column))
    ann.send(add("A"))
    bob.send(add("B"))
    assert pairs(devices, column.partition(" ")[0]) == BOTH


def test_equal_folders_below_different_parents_stay_there(tmp_path: Path) -> None:
    devices = share(tmp_path, "CREATE TABLE dirs (id INTEGER PRIMARY KEY, parent_id, name, UNIQUE (parent_id, name))")
    for name, device in zip("AB", devices, strict=True):
        device.write(f"INSERT INTO dirs VALUES (1, 0, 'home'), (2, 1, '{name}'), (3, 2, 'docs')")
    query = "SELECT p.name, c.name FROM dirs c JOIN dirs p ON p.id = c.parent_id"
    assert converged(devices, query) == [("A", "docs"), ("B", "docs"), ("home", "A"), ("home", "B")]


def test_children_of_a_row_that_extends_another_follow_it(tmp_path: Path) -> None:
    devices = share(
        tmp_path, files("task REFERENCES tasks") + "CREATE TABLE tasks (ptr INTEGER PRIMARY KEY REFERENCES notes)"
    )
    for name, device in zip("AB", devices, strict=True):
        device.write(add(name) + "INSERT INTO tasks VALUES (1)")
    assert pairs(devices, "task") == BOTH


@pytest.mark.parametrize("declarer", [0, 1])
def test_a_declared_reference_holds_for_every_device_and_across_a_rename(tmp_path: Path, declarer: int) -> None:
    ann, bob = devices = share(tmp_path, files("up INT"))
    for number, name in enumerate("AB"):
        devices[number].send(add(name), references=["files.up=notes"] * (number == declarer))
    assert pairs(devices, "up") == BOTH
    ann.send(add("C") + "ALTER TABLE files RENAME COLUMN up TO holder")
    bob.send(add("D"))
    assert pairs(devices, "holder") == [*BOTH, ("C", "C"), ("D", "D")]
    assert list_references(bob.path) == [{"table": "files", "column": "holder", "parent": "notes", "basis": "declared"}]
    entries = len(ann.group.log)
    assert ann.send(references=["files.holder=notes"]).index == entries


def test_a_column_can_be_declared_to_be_no_reference(tmp_path: Path) -> None:
    ann, bob = devices = share(tmp_path, files("note_id INT"))
    ann.send(add("A"), references=["files.note_id="])
    assert [one.table for one in bob.send(add("B")).conflicts] == ["notes"]
    assert converged(devices, "SELECT * FROM files") == [("A", 1), ("B", 1)]


@pytest.mark.parametrize("definition", ["payer INT", "payer", "payer TEXT", "owner_id", "note"])
@pytest.mark.parametrize(("parent", "title"), [("notes", "B"), ("", "A")])
def test_a_column_that_holds_a_renumbered_row_stops_the_sync(
    tmp_path: Path, definition: str, parent: str, title: str
) -> None:
    ann, bob = devices = share(tmp_path, files(definition))
    column = definition.partition(" ")[0]
    ann.send(add("A"))
    with pytest.raises(DeclarationNeededError, match=f"files.{column} holds 1") as stop:
        bob.send(add("B"))
    assert stop.value.choices == [[f"--reference files.{column}=notes", f"--reference files.{column}="]]
    assert bob.read("SELECT id, title FROM notes") == [(1, "B")]
    bob.send(references=[f"files.{column}={parent}"])
    assert pairs(devices, column) == [("A", "A"), ("B", title)]


@pytest.mark.parametrize(
    ("table", "change"),
    [
        ("(payer INT); INSERT INTO bills VALUES (NULL)", "UPDATE bills SET payer = 1"),
        ("(payer INTEGER PRIMARY KEY, text)", "INSERT INTO bills VALUES (1, '')"),
        ("(payer, text, PRIMARY KEY (payer, text))", "INSERT INTO bills VALUES (1, '')"),
    ],
    ids=["edit", "key", "part of a key"],
)
def test_edits_and_keys_may_be_references_too(tmp_path: Path, table: str, change: str) -> None:
    ann, bob = devices = share(tmp_path, f"{NOTES} CREATE TABLE bills {table}")
    ann.send("INSERT INTO notes (title) VALUES ('A')")
    with pytest.raises(DeclarationNeededError, match=r"bills\.payer=notes"):
        bob.send(f"INSERT INTO notes (title) VALUES ('B'); {change}")
    bob.send(references=["bills.payer=notes"])
    assert converged(devices, "SELECT title FROM bills JOIN notes ON id = payer") == [("B",)]


def test_the_question_can_be_answered_after_others_have_renamed_the_column(tmp_path: Path) -> None:
    ann, bob = devices = share(tmp_path, files("up INT"))
    ann.send(add("A") + "ALTER TABLE files RENAME COLUMN up TO holder", renames=["files.up=holder"])
    with pytest.raises(DeclarationNeededError, match=r"files\.holder=notes"):
        bob.send(add("B"))
    bob.send(references=["files.holder=notes"])
    assert pairs(devices, "holder") == BOTH


@pytest.mark.parametrize("column", ["is_public INT", "shown BOOLEAN", "price REAL", "created_at INT"])
def test_flags_times_and_fractions_are_no_references(tmp_path: Path, column: str) -> None:
    ann, bob = devices = share(tmp_path, files(column))
    ann.send(add("A"))
    bob.send(add("B"))
    assert converged(devices, "SELECT * FROM files") == [("A", 1), ("B", 1)]


@pytest.mark.parametrize("text", ["files.up", "files.op=notes", "files.up=note", "notes.body=files", "notes.id=notes"])
def test_a_mistaken_declaration_is_refused_before_the_merge(tmp_path: Path, text: str) -> None:
    ann, bob = share(tmp_path, files("up INT"))
    ann.send(add("A"))
    with pytest.raises(SyncError, match=f"--reference {text}: "):
        bob.send(add("B"), references=[text])
    assert bob.read("SELECT id, title FROM notes") == [(1, "B")]


@pytest.mark.parametrize("order", [1, -1])
@pytest.mark.parametrize("column", ["note_id", "note_id REFERENCES notes"])
@pytest.mark.parametrize("successor", ["", "INSERT INTO notes VALUES (NULL, 'tea', 'green')"])
def test_a_new_child_keeps_its_deleted_parent(tmp_path: Path, order: int, column: str, successor: str) -> None:
    ann, bob = devices = share(tmp_path, files(column) + MILK)
    ann.write(f"DELETE FROM notes; {successor}")
    bob.write("INSERT INTO files VALUES ('receipt', 1)")
    assert pairs(devices[::order], "note_id") == [("receipt", "milk")]
    assert len(bob.read("SELECT * FROM notes")) == 1 + bool(successor)


def test_the_history_proves_that_a_similar_row_is_a_new_one(tmp_path: Path) -> None:
    ann, bob = devices = share(tmp_path, files("note_id") + MILK)
    ann.send("DELETE FROM notes")
    ann.send("INSERT INTO notes VALUES (NULL, 'juice', 'a liter')")
    bob.write("INSERT INTO files VALUES ('receipt', 1)")
    assert pairs(devices, "note_id") == [("receipt", "milk")]


@pytest.mark.parametrize("order", [1, -1])
def test_an_orphan_that_the_program_leaves_does_not_undo_the_deletion(tmp_path: Path, order: int) -> None:
    ann, bob = devices = share(tmp_path, files("note REFERENCES notes") + add("A"))
    ann.write("DELETE FROM notes")
    bob.write(add("B"))
    assert pairs(devices[::order], "note") == [("A", None), ("B", "B")]


@pytest.mark.parametrize("is_first", [True, False])
@pytest.mark.parametrize("schema", [files("up REFERENCES notes"), files("up") + MILK], ids=["children", "rows"])
def test_a_renamed_table_whose_name_is_reused_needs_a_declaration(tmp_path: Path, schema: str, is_first: bool) -> None:
    ann, bob = devices = share(tmp_path, schema)
    (bob.write if is_first else bob.send)(add("B"))
    with pytest.raises(SyncError, match="--rename notes=archive or --rename notes=notes"):
        ann.send(f"ALTER TABLE notes RENAME TO archive; {NOTES} INSERT INTO notes VALUES (1, 'tea', 'green')")
    ann.send(renames=["notes=archive"])
    assert converged(devices, "SELECT name, title FROM files LEFT JOIN archive ON id = up") == [("B", "B")]
    assert converged(devices, "SELECT title FROM notes") == [("tea",)]
