"""A sync that would delete most rows, or send an old copy of the file, asks first."""

from __future__ import annotations

import shutil
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

pytest.importorskip("apsw")

from anvil.personaldb.engine.errors import ConfirmationNeededError
from tests.support.programs.shared_files import converged, share


def table(name: str, rows: int) -> str:
    return f"""
        CREATE TABLE {name} (id INTEGER PRIMARY KEY AUTOINCREMENT, text);
        WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {rows}) INSERT INTO {name} SELECT i, i FROM n;
    """


@pytest.mark.parametrize(
    ("rows", "others", "script"),
    [
        (12, 1, "DELETE FROM notes"),
        (100, 500, "DELETE FROM notes"),
        (12, 1, "DROP TABLE notes"),
        (12, 1, "DELETE FROM notes; ALTER TABLE notes ADD COLUMN more"),
    ],
)
def test_deleting_most_rows_needs_a_confirmation(tmp_path: Path, rows: int, others: int, script: str) -> None:
    ann, bob = share(tmp_path, table("notes", rows) + table("others", others))
    with pytest.raises(ConfirmationNeededError, match=f"delete {rows} of {rows} rows of notes .* --allow-deletions"):
        ann.send(script)
    assert bob.send().received == 0
    ann.send(allow_deletions=True)
    assert bob.send().received == 1


@pytest.mark.parametrize(("rows", "deleted"), [(9, 9), (300, 150)])
def test_smaller_deletions_are_sent(tmp_path: Path, rows: int, deleted: int) -> None:
    devices = share(tmp_path, table("notes", rows))
    devices[0].write(f"DELETE FROM notes WHERE id <= {deleted}; VACUUM")
    assert converged(devices, "SELECT count(*) FROM notes") == [(rows - deleted,)]


@pytest.mark.parametrize("writer", [0, 1])
@pytest.mark.parametrize("journal", ["DELETE", "WAL"])
def test_an_old_copy_of_the_file_does_not_delete_newer_rows(tmp_path: Path, journal: str, writer: int) -> None:
    ann, _ = devices = share(tmp_path, f"PRAGMA journal_mode = {journal}; {table('notes', 3)}")
    shutil.copyfile(ann.path, tmp_path / "backup")
    devices[writer].send("INSERT INTO notes (text) VALUES ('newer')")
    ann.send()
    shutil.copyfile(tmp_path / "backup", ann.path)
    for _ in range(2):
        with pytest.raises(ConfirmationNeededError, match="older copy: this sync would delete 1 and change 0"):
            ann.send()
    ann.path.unlink()
    assert converged(devices, "SELECT count(*) FROM notes") == [(4,)]
    assert ann.send("DELETE FROM notes WHERE id = 1").sent_bytes


@pytest.mark.parametrize(
    "script", ["INSERT INTO notes VALUES (2, 'tea')", "UPDATE notes SET text = 'tea'", "DELETE FROM notes"]
)
def test_an_old_copy_in_wal_mode_does_not_undo_the_devices_own_changes(tmp_path: Path, script: str) -> None:
    ann, bob = share(
        tmp_path,
        "PRAGMA journal_mode = WAL; CREATE TABLE notes (id INTEGER PRIMARY KEY, text);"
        "INSERT INTO notes VALUES (1, 'milk')",
    )
    shutil.copyfile(ann.path, tmp_path / "backup")
    with closing(sqlite3.connect(ann.path)) as program:
        program.executescript(script)
        ann.send()
        expected = program.execute("SELECT * FROM notes").fetchall()
    shutil.copyfile(tmp_path / "backup", ann.path)
    with pytest.raises(ConfirmationNeededError, match="older copy"):
        ann.send()
    assert converged([bob], "SELECT * FROM notes") == expected
    ann.send(allow_deletions=True)
    assert converged([ann, bob], "SELECT * FROM notes") == [(1, "milk")]


def test_a_restore_needs_no_second_confirmation(tmp_path: Path) -> None:
    devices = share(tmp_path, table("notes", 20))
    report = devices[0].file.restore(1)
    assert converged(devices, "SELECT * FROM notes") == []
    devices[0].file.restore(report.undo_index)
    assert converged(devices, "SELECT count(*) FROM notes") == [(20,)]


def test_a_confirmation_covers_only_what_the_question_named(tmp_path: Path) -> None:
    ann, _ = share(tmp_path, table("notes", 20) + table("others", 2))
    with pytest.raises(ConfirmationNeededError) as first:
        ann.send("DELETE FROM notes")
    with pytest.raises(ConfirmationNeededError, match="2 of 2 rows of others") as second:
        ann.send("DELETE FROM others", confirmed=[first.value.effect])
    assert ann.send(confirmed=[second.value.effect]).sent_bytes
