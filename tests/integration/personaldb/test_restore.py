"""The file as it was: beside the present one, or again for everybody."""

from __future__ import annotations

import random
import sqlite3
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

pytest.importorskip("apsw")

from anvil.personaldb.engine import sync
from anvil.personaldb.engine.errors import SyncError
from anvil.personaldb.engine.sync import SharedFile
from anvil.personaldb.engine.verify import verify
from tests.support.doubles.memory_group import MemoryGroup


def run(path: Path, script: str) -> None:
    with closing(sqlite3.connect(path)) as database:
        database.executescript(script)


def rows(path: Path) -> list[Any]:
    with closing(sqlite3.connect(path)) as database:
        return database.execute("SELECT * FROM notes ORDER BY id").fetchall()


@pytest.fixture
def files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> list[tuple[Path, SharedFile]]:
    """The phone begins with a snapshot: it does not have the first entries."""
    monkeypatch.setattr(sync, "SNAPSHOT_ENTRIES", 3)
    group = MemoryGroup(random.Random(1))
    found = []
    for name in ("laptop", "phone"):
        (tmp_path / name).mkdir()
        found.append((tmp_path / name / "notes.db", SharedFile(tmp_path / name / "notes.db", group)))
    (laptop, file), (_, late) = found
    run(laptop, "CREATE TABLE notes (id INTEGER PRIMARY KEY, title TEXT); INSERT INTO notes VALUES (1, 'milk')")
    file.create()
    run(laptop, "INSERT INTO notes VALUES (2, 'tea')")
    file.sync()
    run(laptop, "ALTER TABLE notes ADD COLUMN pinned INTEGER DEFAULT 0; DELETE FROM notes WHERE id = 1")
    file.sync()
    late.sync()
    return found


def test_a_former_file_beside_the_present_one(files: list[tuple[Path, SharedFile]], tmp_path: Path) -> None:
    for number, (path, file) in enumerate(files):
        before = path.read_bytes()
        for moment, expected in ((2, [(1, "milk")]), (3, [(1, "milk"), (2, "tea")])):
            new = tmp_path / f"{number}-{moment}.db"
            assert file.restore_to_file(moment, new) == moment
            assert rows(new) == expected
        assert path.read_bytes() == before
        with pytest.raises(SyncError, match="name a new file"):
            file.restore_to_file(2, new)
        with pytest.raises(SyncError, match="has the entries 1 to"):
            file.restore_to_file(99, tmp_path / "never.db")
        assert not (tmp_path / "never.db").exists()
        now = file.restore_to_file(datetime(2000, 1, 1, tzinfo=UTC), tmp_path / f"{number}-now.db")
        assert now == verify(path).entries


def test_everybody_gets_the_former_rows(files: list[tuple[Path, SharedFile]]) -> None:
    (laptop, file), (phone, late) = files
    run(phone, "INSERT INTO notes VALUES (3, 'bread', 1)")
    late.restore(3)
    file.sync()
    assert rows(laptop) == rows(phone) == [(1, "milk", 0), (2, "tea", 0)]
    assert [verify(path).faults for path in (laptop, phone)] == [(), ()]
