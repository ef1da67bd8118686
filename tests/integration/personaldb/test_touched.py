"""What a sync finds by a file's pages is what comparing all rows finds."""

from __future__ import annotations

import random
import sqlite3
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import pytest

pytest.importorskip("apsw")

from anvil.personaldb.engine.base_copy import BaseCopy, base_copy_path
from anvil.personaldb.engine.declarations import Declarations
from anvil.personaldb.engine.local_changes import find_changes
from anvil.personaldb.engine.pull import open_live
from anvil.personaldb.engine.sync import SharedFile
from anvil.personaldb.format.changesets import changes_in, compute_changeset
from tests.support.doubles.memory_group import MemoryGroup

SCHEMA = """
    PRAGMA page_size = 512;
    CREATE TABLE notes (id INTEGER PRIMARY KEY, body BLOB, mark UNIQUE);
    CREATE TABLE sizes (id INTEGER PRIMARY KEY, body, length INT AS (length(body)));
    CREATE TABLE backwards (id INTEGER PRIMARY KEY DESC, body);
    CREATE TABLE words (word TEXT PRIMARY KEY NOT NULL, body);
    CREATE TABLE pairs (one, two, body, PRIMARY KEY (one, two)) WITHOUT ROWID;
"""
KEYS = {"notes": "id", "sizes": "id", "backwards": "id", "words": "word", "pairs": "one"}


def write(database: sqlite3.Connection, chance: random.Random) -> None:
    table, key = chance.choice(list(KEYS.items()))
    body = chance.randbytes(chance.choice((3, 30, 30, 2_000)))
    number = chance.randint(-(1 << 63), (1 << 63) - 1) if chance.random() < 0.1 else chance.randrange(2_000)
    match chance.randrange(7):
        case 0 | 1:
            for each in range(number, min(number + chance.choice((1, 50)), (1 << 63) - 1)):
                given = {"words": (str(each), body), "pairs": (each, each % 3, body)}.get(table, (each, body))
                columns = "one, two, body" if table == "pairs" else f"{key}, body"
                marks = ", ".join("?" * len(given))
                database.execute(f"INSERT OR REPLACE INTO {table} ({columns}) VALUES ({marks})", given)
        case 2 | 3:
            database.execute(f"UPDATE {table} SET body = ? WHERE {key} = ?", (body, str(number)))
        case 4:  # a long row changes in its last byte, where it stands
            changed = "CAST(substr(body, 1, length(body) - 1) || 'x' AS BLOB)"
            database.execute(f"UPDATE {table} SET body = {changed} WHERE length(body) > 999")
        case 5:
            few = f"SELECT {key} FROM {table} WHERE {key} >= ? LIMIT {chance.choice((1, 100))}"
            database.execute(f"DELETE FROM {table} WHERE {key} IN ({few})", (str(number),))
        case _:
            if chance.random() < 0.1:
                database.commit()
                database.execute("VACUUM")


def check(path: Path) -> None:
    agreed = BaseCopy(base_copy_path(path))
    live = open_live(path, agreed.path)
    found = find_changes(live, agreed)
    whole = compute_changeset(live, agreed.tables)
    assert found.pages
    assert sorted(map(repr, changes_in(found.changes))) == sorted(map(repr, changes_in(whole)))
    live.close()
    agreed.close()


@pytest.fixture
def people(tmp_path: Path) -> Callable[[random.Random], list[tuple[Path, SharedFile]]]:
    def make(chance: random.Random) -> list[tuple[Path, SharedFile]]:
        group = MemoryGroup(chance)
        paths = [tmp_path / f"{name}" / "notes.db" for name in "ab"]
        for path in paths:
            path.parent.mkdir()
        with closing(sqlite3.connect(paths[0])) as database:
            database.executescript(SCHEMA + ("PRAGMA journal_mode = WAL" if chance.random() < 0.5 else ""))
        files = [SharedFile(path, group, Declarations(allow_deletions=True)) for path in paths]
        files[0].create()
        files[1].sync()
        return list(zip(paths, files, strict=True))

    return make


@pytest.mark.parametrize("seed", range(6))
@pytest.mark.long
def test_the_pages_tell_all_changes(people: Callable[..., list[tuple[Path, SharedFile]]], seed: int) -> None:
    chance = random.Random(seed)
    found = people(chance)
    for _ in range(40):
        path, file = chance.choice(found)
        with closing(sqlite3.connect(path)) as database, database:
            for _ in range(chance.choice((0, 1, 1, 20))):
                write(database, chance)
        check(path)
        if chance.random() < 0.7:
            file.sync()
            check(path)
