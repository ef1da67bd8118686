"""What a migration does to rows must not replace, duplicate or spread what users wrote at the same time."""

from __future__ import annotations

from pathlib import Path

import pytest

pytest.importorskip("apsw")

from anvil.personaldb.engine.errors import DeclarationNeededError
from tests.support.programs.migrations import LocalDevice, converge, rebuild, share

KEY = "id INTEGER PRIMARY KEY AUTOINCREMENT"
NOTES = f"CREATE TABLE n ({KEY}, title TEXT, body TEXT); INSERT INTO n (title) VALUES ('milk'), ('tea'), ('jam');"


def test_the_value_of_a_single_row_is_not_copied_to_other_rows(tmp_path: Path) -> None:
    laptop, phone = share(tmp_path, NOTES + "DELETE FROM n WHERE id > 1")
    laptop.run(rebuild("n", f"{KEY}, title TEXT, body TEXT, token TEXT NOT NULL", "*, 'token of ' || title"))
    laptop.sync()
    phone.run("INSERT INTO n (title) VALUES ('new')")
    with pytest.raises(DeclarationNeededError, match=r"--fill n\.token"):
        phone.sync()


@pytest.mark.parametrize("order", [1, -1])
def test_an_edit_and_a_deletion_win_over_the_replacement_of_null(tmp_path: Path, order: int) -> None:
    laptop, phone = devices = share(tmp_path, NOTES)
    laptop.run(rebuild("n", f"{KEY}, title TEXT, body TEXT NOT NULL", "id, title, 'none'"))
    phone.run("UPDATE n SET body = 'edited' WHERE id = 1; DELETE FROM n WHERE id = 2")
    converge(*devices[::order])
    assert laptop.request("SELECT id, body FROM n") == [(1, "edited"), (3, "none")]


def test_a_row_that_returns_with_a_migration_is_not_duplicated(tmp_path: Path) -> None:
    laptop, phone = share(tmp_path, NOTES)
    (tablet := LocalDevice(tmp_path / "tablet", laptop.group)).sync()
    laptop.run("DELETE FROM n WHERE id = 1")
    phone.run("UPDATE n SET body = 'edited' WHERE id = 1; ALTER TABLE n RENAME TO notes")
    tablet.run("UPDATE n SET title = 'oat milk' WHERE id = 1")
    converge(laptop, phone, tablet)
    assert laptop.request("SELECT title, body FROM notes") == [("oat milk", "edited"), ("tea", None), ("jam", None)]


@pytest.mark.parametrize("numbering", ["AUTOINCREMENT", ""])
def test_two_similar_rows_that_return_stay_two(tmp_path: Path, numbering: str) -> None:
    laptop, phone = share(tmp_path, NOTES.replace("AUTOINCREMENT", numbering) + "UPDATE n SET body = 'same'")
    (tablet := LocalDevice(tmp_path / "tablet", laptop.group)).sync()
    laptop.run("DELETE FROM n")
    phone.run("UPDATE n SET title = 'oat milk' WHERE id = 1")
    tablet.run("UPDATE n SET title = 'green tea' WHERE id = 2")
    converge(laptop, phone, tablet)
    assert laptop.request("SELECT title FROM n") == [("oat milk",), ("green tea",)]


def test_equal_rows_of_a_new_table_stay_with_their_different_parents(tmp_path: Path) -> None:
    devices = share(tmp_path, NOTES)
    for device, title in zip(devices, "ab", strict=True):
        device.run(f"""
            CREATE TABLE stars ({KEY}, note INT UNIQUE REFERENCES n);
            INSERT INTO n (title) VALUES ('{title}'); INSERT INTO stars VALUES (1, 4)
        """)
    converge(*devices)
    assert sorted(devices[0].request("SELECT title FROM n JOIN stars ON note = n.id")) == [("a",), ("b",)]


@pytest.mark.parametrize(
    ("script", "renames", "column"),
    [
        ("ALTER TABLE n RENAME body TO text;", ["n.body=text"], "text"),
        (rebuild("n", f"{KEY}, body TEXT, title TEXT", "*"), ["n.body=title", "n.title=body"], "title"),
    ],
    ids=["rename", "swap"],
)
def test_two_devices_declare_the_same_renames(tmp_path: Path, script: str, renames: list[str], column: str) -> None:
    laptop, phone = share(tmp_path, NOTES)
    (tablet := LocalDevice(tmp_path / "tablet", laptop.group)).sync()
    tablet.run("UPDATE n SET body = 'edited' WHERE id = 1")
    for device, more in ((laptop, ""), (phone, "ALTER TABLE n ADD COLUMN pinned INT")):
        device.run(script + more)
        device.sync(renames=renames)
    converge(tablet, laptop, phone)
    assert laptop.request(f"SELECT {column} FROM n") == [("edited",), (None,), (None,)]
