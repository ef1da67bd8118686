"""A workload with one schema, in which row numbers are reused, unique values are swapped and a trigger counts."""

from __future__ import annotations

import random
import sqlite3
from collections import Counter
from collections.abc import Sequence
from contextlib import closing
from dataclasses import replace
from pathlib import Path

from anvil.personaldb.engine.declarations import Declarations
from tests.support.doubles.memory_group import MemoryGroup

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


class Notes:
    def __init__(self, chance: random.Random) -> None:
        self._chance = chance
        self._written: set[str] = set()
        self._deleted: set[str] = set()

    def create(self, database: sqlite3.Connection) -> None:
        database.executescript(SCHEMA)

    def write(self, database: sqlite3.Connection) -> None:
        chance = self._chance
        database.execute("PRAGMA foreign_keys = ON")
        notes = [row for (row,) in database.execute("SELECT id FROM notes ORDER BY id")]
        tags = [row for (row,) in database.execute("SELECT name FROM tags ORDER BY name")]
        places = [row for (row,) in database.execute("SELECT id FROM places ORDER BY id")]
        action = chance.randrange(9)
        if action < 3 or not notes:
            mark = f"m{len(self._written)}"
            database.execute("INSERT INTO notes (title, mark) VALUES (?, ?)", (f"note {mark}", mark))
            self._written.add(mark)
        elif action == 3:
            column = chance.choice(("title", "body"))
            value = str(chance.random())
            database.execute(f"UPDATE notes SET {column} = ? WHERE id = ?", (value, chance.choice(notes)))
        elif action == 4:
            note = chance.choice(notes)
            self._deleted.update(row for (row,) in database.execute("SELECT mark FROM notes WHERE id = ?", (note,)))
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

    def declare(self, known: Declarations, choices: Sequence[str], path: Path, group: MemoryGroup) -> Declarations:
        """Add the true answer to a question of a sync."""
        if "--reference places.place=" in choices:
            return replace(known, references=["places.place="])
        if "--edited-rows notes" in choices:  # A new note would differ in all its values, and cause no question.
            return replace(known, edited_rows=["notes"])
        if "--counter counts.number" in choices:  # A note was counted, and deleted again before the sync.
            return replace(known, counters=["counts.number"])
        assert "--same-value places.place" in choices, f"none of these choices is true: {choices}"
        return replace(known, same_values=["places.place"])

    def check(self, paths: Sequence[Path]) -> None:
        with closing(sqlite3.connect(paths[0])) as database:
            marks = Counter(mark for (mark,) in database.execute("SELECT mark FROM notes"))
        kept = self._written - self._deleted
        assert kept <= marks.keys(), f"notes that are lost: {kept - marks.keys()}"
        assert marks.total() == len(marks), f"notes that are there twice: {marks - Counter(marks.keys())}"
