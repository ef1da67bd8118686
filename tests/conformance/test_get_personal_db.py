"""GetPersonalDb, by `anvil personaldb sync`: two people get what the other one did, and can check it offline."""

from __future__ import annotations

import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from anvil.client import AnvilError, PersonalDB
from tests.support.manual.blocks import code_blocks
from tests.support.node_process import ROOT
from tests.support.programs.personaldb import SCHEMA, Device
from tests.support.s3_node import S3Node

pytest.importorskip("apsw")


def test_notes_on_two_devices(s3_node: S3Node, bucket: str, tmp_path: Path) -> None:
    laptop, phone = (Device(tmp_path / name, s3_node.main) for name in ("laptop", "phone"))
    laptop.sql(SCHEMA)
    laptop.sql("INSERT INTO notes VALUES (1, 'milk', 'two')")
    laptop.anvil("create", "notes.db", "--group", f"{bucket}/notes")
    phone.anvil("sync", "notes.db", "--group", f"{bucket}/notes")
    assert phone.sql("SELECT * FROM notes") == [(1, "milk", "two")]

    phone.sql("UPDATE notes SET title = 'oat milk'")
    phone.sql("INSERT INTO notes VALUES (2, 'bread', '')")
    laptop.sql("UPDATE notes SET body = 'three'")
    laptop.sql("INSERT INTO notes VALUES (2, 'tea', '')")
    phone.anvil("sync", "notes.db")
    *conflicts, report = laptop.anvil("sync", "notes.db")
    assert [found["conflict"]["key"] for found in conflicts] == [[2]]
    assert report["received"] == 1
    phone.anvil("sync", "notes.db")
    rows = [(1, "oat milk", "three"), (2, "bread", ""), (3, "tea", "")]
    assert laptop.sql("SELECT * FROM notes") == phone.sql("SELECT * FROM notes") == rows

    assert [entry["rows"] for entry in phone.anvil("log", "notes.db")] == [{}, {"notes": 1}, {"notes": 2}, {"notes": 2}]
    [checked] = phone.anvil("verify", "notes.db")
    assert (checked["entries"], checked["unsent"]) == (4, 0)


def test_a_changed_byte_is_named(s3_node: S3Node, bucket: str, tmp_path: Path) -> None:
    laptop = Device(tmp_path / "laptop", s3_node.main)
    laptop.sql(SCHEMA)
    laptop.sql("INSERT INTO notes VALUES (1, 'milk', 'two')")
    laptop.anvil("create", "notes.db", "--group", f"{bucket}/notes")
    beside = laptop.folder / "notes.db-anvil"
    whole = beside.read_bytes()

    for change, named in (
        ("UPDATE notes SET body = 'ten'", "table 'notes', row 1"),
        ("UPDATE _anvil_entry SET payload = payload || x'00' WHERE number = 2", "entry 2"),
        ("UPDATE _anvil_entry SET statement = replace(statement, 'app:', 'App:') WHERE number = 2", "entry 2"),
        ("DELETE FROM _anvil_entry WHERE number = 1", "entry 1"),
    ):
        with closing(sqlite3.connect(beside)) as database, database:
            database.execute(change)
        done = laptop.run("verify", "notes.db")
        assert done.returncode == 1
        assert named in done.stdout
        beside.write_bytes(whole)
    assert laptop.run("verify", "notes.db").returncode == 0


@pytest.mark.slow
def test_the_page_on_three_devices(s3_node: S3Node, bucket: str, tmp_path: Path) -> None:
    """What docs/extensions/personaldb.md tells people to type."""
    [program], [commands] = (code_blocks("extensions/personaldb.md", kind) for kind in ("python", "sh"))
    (tmp_path / "notes.py").write_text(program)
    environment = Device(tmp_path / "desk", s3_node.main).environment
    anvil = (
        f'anvil() {{ "{sys.executable}" "{ROOT}/manage.py" "$@"; }}; python() {{ "{sys.executable}" "$@"; }}; set -e\n'
    )
    script = anvil + commands.replace("anvil mb s3://team\n", "").replace("team/", f"{bucket}/")
    done = subprocess.run(
        ["bash", "-c", script], cwd=tmp_path, env=environment, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    assert "1 buy milk\n2 call Ann\n3 water the plants\n" in done.stdout
    for device in ("laptop", "phone", "tablet"):
        with closing(sqlite3.connect(tmp_path / device / "notes.db")) as database:
            assert len(database.execute("SELECT * FROM notes").fetchall()) == 3


def test_by_the_python_client(s3_node: S3Node, bucket: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    laptop, phone = (Device(tmp_path / name, s3_node.main) for name in ("laptop", "phone"))
    for name, value in laptop.environment.items():
        monkeypatch.setenv(name, value)
    laptop.sql(SCHEMA)
    laptop.sql("INSERT INTO notes VALUES (1, 'milk', '')")
    assert PersonalDB(laptop.file, f"{bucket}/notes").create().sent_bytes > 0
    notes = PersonalDB(phone.file, f"{bucket}/notes")
    assert notes.sync().index == 2
    assert phone.sql("SELECT title FROM notes") == [("milk",)]
    assert notes.verify() == []
    laptop.sql("DELETE FROM notes")
    PersonalDB(laptop.file).sync()
    assert notes.restore(2, to=tmp_path / "old.db") == 2
    assert notes.restore(2) == 4
    assert phone.sql("SELECT title FROM notes") == [("milk",)]
    assert notes.log()[-1]["rows"] == {"notes": 1}
    with pytest.raises(AnvilError, match="belongs to no group"):
        PersonalDB(tmp_path / "other.db").log()
