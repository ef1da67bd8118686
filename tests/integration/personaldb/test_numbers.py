"""SQLite gives the number of a deleted row again. No row is lost by it, and none is there twice."""

from __future__ import annotations

import random
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

pytest.importorskip("apsw")

from anvil.personaldb.engine.sync import SharedFile
from anvil.personaldb.engine.verify import verify
from tests.support.doubles.memory_group import AnswerLost, MemoryGroup

DELETE = "DELETE FROM notes WHERE id = 1"


class Unhurried(random.Random):
    """The group sends as many entries at once as it can."""

    def randint(self, a: int, b: int) -> int:
        return b


class Person:
    def __init__(self, path: Path, group: MemoryGroup) -> None:
        self.path, self.file = path, SharedFile(path, group)
        self._group = group

    def write(self, *statements: str) -> None:
        with closing(sqlite3.connect(self.path)) as database:
            database.executescript(";".join(statements))

    def send(self, *statements: str) -> None:
        self.write(*statements)
        self.file.sync()

    def only_receive(self) -> None:
        def lose(*_: object) -> None:
            raise AnswerLost

        with pytest.MonkeyPatch.context() as patch, pytest.raises(AnswerLost):
            patch.setattr(self._group, "submit", lose)
            self.file.sync()


def add(title: str) -> str:
    return f"INSERT INTO notes (title, body) VALUES ('{title}', 'about {title}')"


def agreed(people: list[Person], query: str = "SELECT title, body FROM notes") -> list[tuple[str, ...]]:
    for person in people * 2:
        person.file.sync()
    found = []
    for person in people:
        assert verify(person.path).faults == ()
        with closing(sqlite3.connect(person.path)) as database:
            found.append(sorted(database.execute(query)))
    assert found == found[:1] * len(people)
    return found[0]


@pytest.fixture
def people(tmp_path: Path) -> list[Person]:
    """All have the note 1."""
    group = MemoryGroup(Unhurried())
    first, *others = (Person(tmp_path / f"{name}.db", group) for name in "abc")
    first.write(
        "CREATE TABLE notes (id INTEGER PRIMARY KEY, title TEXT, body TEXT)",
        "CREATE TABLE tags (name TEXT PRIMARY KEY, note INTEGER REFERENCES notes)",
        add("milk"),
    )
    first.file.create()
    for person in others:
        person.file.sync()
    return [first, *others]


def test_a_higher_row_that_came_later_does_not_make_new_rows_edits(people: list[Person]) -> None:
    ann, bob, cat = people
    ann.write(DELETE, add("tea"))
    bob.write(DELETE, add("rice"))
    cat.send(add("salt"))
    bob.only_receive()
    ann.send()
    assert [title for title, _ in agreed(people)] == ["rice", "salt", "tea"]


def test_a_row_that_was_brought_back_leaves_its_number_to_a_new_one(people: list[Person]) -> None:
    ann, bob, _ = people
    bob.write("UPDATE notes SET title = 'oat milk'")
    ann.send(DELETE)
    bob.only_receive()
    ann.send(add("tea"))
    assert agreed(people) == [("oat milk", "about milk"), ("tea", "about tea")]


def test_a_row_that_two_bring_back_under_new_numbers_is_there_once(people: list[Person]) -> None:
    ann, bob, cat = people
    ann.send(DELETE, add("tea"))
    bob.send("UPDATE notes SET title = 'oat milk'")
    cat.write("UPDATE notes SET body = 'a litre'", "INSERT INTO tags VALUES ('food', 1)")
    cat.file.sync()
    query = "SELECT title, body, name FROM notes LEFT JOIN tags ON note = id"
    assert agreed(people, query) == [("oat milk", "a litre", "food"), ("tea", "about tea", None)]


def test_a_reference_follows_a_row_that_another_has_brought_back(people: list[Person]) -> None:
    ann, bob, cat = people
    ann.send(DELETE, add("tea"))
    bob.send("UPDATE notes SET title = 'oat milk'")
    ann.send(DELETE)
    cat.send("INSERT INTO tags VALUES ('food', 1)")
    assert agreed(people, "SELECT title, name FROM notes LEFT JOIN tags ON note = id") == [("oat milk", "food")]


def test_a_new_row_that_is_like_one_brought_back_stays(people: list[Person]) -> None:
    ann, bob, _ = people
    bob.write("UPDATE notes SET title = 'oat milk'")
    ann.send(DELETE, "INSERT INTO notes (id, title, body) VALUES (7, 'cream', 'about milk')")
    assert [title for title, _ in agreed(people)] == ["cream", "oat milk"]
