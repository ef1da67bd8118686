"""`make file-histories`: three people write in their copies of a file and sync now and then; answers get lost and syncs
are killed. In the end all files must be equal and verify, and no note may be lost or there twice.

A seed gives the same history each time. Ends with status 1 where one failed, and prints the command that shows it.
"""

from __future__ import annotations

import argparse
import random
import sqlite3
import sys
import tempfile
import time
import traceback
from collections import Counter
from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import lru_cache
from pathlib import Path
from typing import Any
from unittest.mock import patch

import apsw

from anvil.personaldb.engine import sync
from anvil.personaldb.engine.conflicts import Policy
from anvil.personaldb.engine.sync import SharedFile
from anvil.personaldb.engine.verify import verify
from anvil.personaldb.format import entries
from tests.support.doubles.memory_group import AnswerLost, MemoryGroup

MEMORY = Path("/dev/shm")
"""A kill loses nothing that was written, so waiting for a drive would show nothing."""
TOLD_EVERY = 100
SCHEMA = """
    CREATE TABLE notes (id INTEGER PRIMARY KEY, title TEXT NOT NULL, body TEXT, mark TEXT);
    CREATE TABLE tags (name TEXT PRIMARY KEY, colour TEXT);
    CREATE TABLE note_tags (
        note INTEGER REFERENCES notes (id) ON DELETE CASCADE, tag TEXT REFERENCES tags, PRIMARY KEY (note, tag)
    ) WITHOUT ROWID;
    CREATE TABLE places (id INTEGER PRIMARY KEY AUTOINCREMENT, place INTEGER UNIQUE, length INT AS (length(place)));
    CREATE TABLE counts (name TEXT PRIMARY KEY, number INTEGER NOT NULL);
    INSERT INTO counts VALUES ('notes', 0);
    CREATE TRIGGER counted AFTER INSERT ON notes BEGIN UPDATE counts SET number = number + 1; END;
"""


class Killed(BaseException):
    """Nothing after it is done, as after SIGKILL."""


@contextmanager
def killed_sometime(chance: random.Random, seen: Counter[str]) -> Iterator[None]:
    """Before any statement of the sync: from there on SQLite does nothing more, and open transactions are lost."""
    left = chance.choice((5, 40, 110, 300)) * chance.random()

    def live_on(*_: Any) -> bool:
        nonlocal left
        left -= 1
        if left < 0:
            raise Killed
        return True

    def watch(connection: apsw.Connection) -> None:
        connection.exec_trace = live_on

    apsw.connection_hooks.append(watch)
    try:
        yield
    except Killed:
        seen["kills"] += 1
    finally:
        apsw.connection_hooks.remove(watch)


class Person:
    def __init__(self, folder: Path, group: MemoryGroup, chance: random.Random) -> None:
        folder.mkdir()
        self.path = folder / "notes.db"
        self.file = SharedFile(self.path, group)
        self._chance = chance

    def write(self, written: set[str], deleted: set[str]) -> None:
        chance = self._chance
        with closing(sqlite3.connect(self.path)) as database, database:
            database.execute("PRAGMA foreign_keys = ON")
            notes = [row for (row,) in database.execute("SELECT id FROM notes ORDER BY id")]
            tags = [row for (row,) in database.execute("SELECT name FROM tags ORDER BY name")]
            places = [row for (row,) in database.execute("SELECT id FROM places ORDER BY id")]
            action = chance.randrange(9)
            if action < 3 or not notes:
                mark = f"{self.path.parent.name}-{len(written)}"
                database.execute("INSERT INTO notes (title, mark) VALUES (?, ?)", (f"note {mark}", mark))
                written.add(mark)
            elif action == 3:
                column = chance.choice(("title", "body"))
                value = str(chance.random())
                database.execute(f"UPDATE notes SET {column} = ? WHERE id = ?", (value, chance.choice(notes)))
            elif action == 4:
                note = chance.choice(notes)
                deleted.update(row for (row,) in database.execute("SELECT mark FROM notes WHERE id = ?", (note,)))
                database.execute("DELETE FROM notes WHERE id = ?", (note,))
            elif action == 5:
                name = chance.choice("abc")
                database.execute("INSERT OR REPLACE INTO tags VALUES (?, ?)", (name, str(chance.random())))
            elif action == 6 and tags:
                database.execute(
                    "INSERT OR IGNORE INTO note_tags VALUES (?, ?)", (chance.choice(notes), chance.choice(tags))
                )
            elif action == 7:
                database.execute("INSERT OR IGNORE INTO places (place) VALUES (?)", (chance.randrange(9),))
            elif len(places) > 1:  # two rows swap what must be unique
                first, second = chance.sample(places, 2)
                values = dict(database.execute("SELECT id, place FROM places"))
                database.execute("UPDATE places SET place = NULL WHERE id = ?", (first,))
                database.execute("UPDATE places SET place = ? WHERE id = ?", (values[first], second))
                database.execute("UPDATE places SET place = ? WHERE id = ?", (values[second], first))

    def sync(self) -> None:
        self.file.sync(self._chance.choice(list(Policy)))

    def rows(self) -> dict[str, Any]:
        with closing(sqlite3.connect(self.path)) as database:
            assert database.execute("PRAGMA integrity_check").fetchall() == [("ok",)], f"{self.path} is damaged"
            names = [name for (name,) in database.execute("SELECT name FROM sqlite_schema WHERE type = 'table'")]
            return {
                name: sorted(database.execute(f"SELECT * FROM {name}"), key=repr)
                for name in names
                if name != "sqlite_sequence"
            }


def live_through(seed: int, folder: Path) -> Counter[str]:
    """Raises where a rule is broken. What has happened."""
    chance = random.Random(seed)
    group = MemoryGroup(chance)
    people = [Person(folder / name, group, chance) for name in "abc"]
    with closing(sqlite3.connect(people[0].path)) as database:
        if seed % 2:
            database.execute("PRAGMA journal_mode = WAL")
        database.executescript(SCHEMA)
    written: set[str] = set()
    deleted: set[str] = set()
    seen = Counter[str]()
    with patch.object(sync, "SNAPSHOT_ENTRIES", 8 if seed % 3 else 1000):
        people[0].file.create()
        for person in people[1:]:
            person.sync()
        group.loss = 0.1
        for _ in range(60):
            person = chance.choice(people)
            try:
                if chance.random() < 0.7:
                    person.write(written, deleted)
                elif chance.random() < 0.3:
                    with killed_sometime(chance, seen):
                        person.sync()
                else:
                    person.sync()
            except AnswerLost:
                seen["lost answers"] += 1
        group.loss = 0.0
        _sync_to_the_end(people, group)
        people.append(Person(folder / "late", group, chance))
        people[-1].sync()
    _judge(people, written - deleted, len(group.log))
    seen["entries"] = len(group.log)
    return seen


def _sync_to_the_end(people: list[Person], group: MemoryGroup) -> None:
    """Mostly in two rounds. A request that seemed lost may arrive in the first, and its author undo it in the next."""
    for _ in range(4):
        before = len(group.log)
        for person in people:
            person.sync()
        if len(group.log) == before:
            return
    raise AssertionError("somebody has always something to send")


def _judge(people: list[Person], kept: set[str], last: int) -> None:
    first, *others = [person.rows() for person in people]
    for person, rows in zip(people[1:], others, strict=True):
        assert rows == first, f"{person.path} has {rows}, {people[0].path} has {first}"
    marks = Counter(row[3] for row in first["notes"])
    assert kept <= marks.keys(), f"notes that are lost: {kept - marks.keys()}"
    assert marks.total() == len(marks), f"notes that are there twice: {marks - Counter(marks.keys())}"
    for person in people:
        checked = verify(person.path)
        assert (checked.faults, checked.unsent, checked.entries) == ((), 0, last), f"{person.path}: {checked}"


def _save_time() -> None:
    """What a process with one thread and four devices in it can do without."""
    apsw.shutdown()
    apsw.config(apsw.SQLITE_CONFIG_SINGLETHREAD)
    apsw.config(apsw.SQLITE_CONFIG_MEMSTATUS, 0)
    apsw.initialize()
    patch.object(entries, "is_signed", lru_cache(entries.is_signed)).start()  # the same bytes, the same answer


def main() -> int:
    parser = argparse.ArgumentParser(prog="make file-histories", description=__doc__)
    parser.add_argument("--histories", type=int, default=10_000, help="how many (default 10000)")
    parser.add_argument("--first", type=int, default=0, help="the seed of the first (default 0)")
    options = parser.parse_args()
    _save_time()
    failed, seen = [], Counter[str]()
    for done, seed in enumerate(range(options.first, options.first + options.histories), 1):
        with tempfile.TemporaryDirectory(dir=MEMORY if MEMORY.is_dir() else None) as folder:
            try:
                seen += live_through(seed, Path(folder))
            except Exception:  # whatever a sync raises is a finding
                failed.append(seed)
                again = f'make file-histories HISTORIES=1 ARGS="--first {seed}"'
                print(f"seed {seed} failed: {again}\n{traceback.format_exc()}", flush=True)
        if done % TOLD_EVERY == 0 or done == options.histories:
            counts = "".join(f"{count} {name}, " for name, count in sorted(seen.items()))
            cost = f"{time.process_time() / done:.2f} s of CPU each"
            print(f"seeds {options.first} to {seed}: {counts}{cost}; failed: {failed or 'none'}", flush=True)
    return int(bool(failed))


if __name__ == "__main__":
    sys.exit(main())
