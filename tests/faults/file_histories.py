"""Three people write in their copies of a file and synchronize them: `make proof NAME=file-histories`.

Responses get lost and syncs are killed. In the end all files must be equal and verify, and pass the checks of the
workload (`tests/support/histories`).

A seed gives the same history each time. Ends with status 1 where one failed, and prints the command that shows it.

The histories avoid one known limit: reusing the row number of an unsent deletion after a rebuild.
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
from anvil.personaldb.engine.conflicts import ConflictPolicy
from anvil.personaldb.engine.declarations import Declarations
from anvil.personaldb.engine.errors import DeclarationNeededError
from anvil.personaldb.engine.sync import SharedFile
from anvil.personaldb.engine.verify import verify
from anvil.personaldb.format import entries, layout, schema
from tests.support.doubles.memory_group import AnswerLost, MemoryGroup
from tests.support.histories.notes import Notes
from tests.support.histories.shop import Shop
from tests.support.temporary_files import fastest_directory

TOLD_EVERY = 100
WORKLOADS = ("notes", "shop")


class Killed(BaseException):
    """Nothing after it is done, as after SIGKILL."""


@contextmanager
def killed_sometime(chance: random.Random, seen: Counter[str], scale: int) -> Iterator[None]:
    """Before any statement of the sync: from there on SQLite does nothing more, and open transactions are lost."""
    left = chance.choice((5, 40, 110, 300)) * chance.random() * scale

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
    def __init__(self, folder: Path, group: MemoryGroup, chance: random.Random, workload: Notes | Shop) -> None:
        folder.mkdir()
        self.path = folder / "notes.db"
        self._group, self._chance, self._workload = group, chance, workload

    def write(self) -> None:
        with closing(sqlite3.connect(self.path)) as database, database:
            self._workload.write(database)

    def sync(self) -> None:
        """Sync, and answer each question truthfully."""
        policy, declarations, asked = self._chance.choice(list(ConflictPolicy)), Declarations(allow_deletions=True), []
        while True:
            try:
                SharedFile(self.path, self._group, declarations).sync(policy)
                if isinstance(self._workload, Shop):
                    self._workload.unsent_deletions.discard(self.path)
                return
            except DeclarationNeededError as error:
                if error.choices in asked:
                    raise
                asked.append(error.choices)
                for choices in error.choices:
                    declarations = self._workload.declare(declarations, choices, self.path, self._group)

    def rows(self) -> dict[str, Any]:
        with closing(sqlite3.connect(self.path)) as database:
            assert database.execute("PRAGMA integrity_check").fetchall() == [("ok",)], f"{self.path} is damaged"
            names = [name for (name,) in database.execute("SELECT name FROM sqlite_schema WHERE type = 'table'")]
            return {
                name: sorted(database.execute(f"SELECT * FROM {name}"), key=repr)
                for name in names
                if name != "sqlite_sequence"
            }


def live_through(name: str, seed: int, folder: Path) -> Counter[str]:
    """Raises where a rule is broken. What has happened."""
    layout._layout.cache_clear()  # A kill counts statements, so earlier histories must not save any.
    schema._tables_cache.clear()
    chance = random.Random(seed)
    group = MemoryGroup(chance)
    seen = Counter[str]()
    workload = Notes(chance) if name == "notes" else Shop(chance, seen)
    people = [Person(folder / device, group, chance, workload) for device in "abc"]
    with closing(sqlite3.connect(people[0].path)) as database, database:
        if seed % 2:
            database.execute("PRAGMA journal_mode = WAL")
        workload.create(database)
    with patch.object(sync, "SNAPSHOT_ENTRIES", 8 if seed % 3 else 1000):
        SharedFile(people[0].path, group).create()
        for person in people[1:]:
            person.sync()
        group.loss = 0.1
        for _ in range(60):
            person = chance.choice(people)
            try:
                if chance.random() < 0.7:
                    person.write()
                elif chance.random() < 0.3:
                    with killed_sometime(chance, seen, 1 if name == "notes" else 4):
                        person.sync()
                else:
                    person.sync()
            except AnswerLost:
                seen["lost answers"] += 1
        group.loss = 0.0
        _sync_to_the_end(people, group)
        people.append(Person(folder / "late", group, chance, workload))
        people[-1].sync()
    _judge(people, len(group.log))
    workload.check([person.path for person in people])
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


def _judge(people: list[Person], last: int) -> None:
    first, *others = [person.rows() for person in people]
    for person, rows in zip(people[1:], others, strict=True):
        assert rows == first, f"{person.path} has {rows}, {people[0].path} has {first}"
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
    parser = argparse.ArgumentParser(prog="make proof NAME=file-histories", description=__doc__)
    parser.add_argument("--histories", type=int, default=10_000, help="how many (default 10000)")
    parser.add_argument("--first", type=int, default=0, help="the seed of the first (default 0)")
    parser.add_argument("--workload", choices=WORKLOADS, help="only this one (default: each seed runs both)")
    options = parser.parse_args()
    _save_time()
    failed, seen = [], Counter[str]()
    for done, seed in enumerate(range(options.first, options.first + options.histories), 1):
        for name in [options.workload] if options.workload else WORKLOADS:
            with tempfile.TemporaryDirectory(dir=fastest_directory()) as folder:
                try:
                    seen += live_through(name, seed, Path(folder))
                except Exception:  # whatever a sync raises is a finding
                    failed.append(seed)
                    again = f'make proof NAME=file-histories HISTORIES=1 ARGS="--first {seed} --workload {name}"'
                    print(f"seed {seed} failed: {again}\n{traceback.format_exc()}", flush=True)
        if done % TOLD_EVERY == 0 or done == options.histories:
            counts = "".join(f"{count} {name}, " for name, count in sorted(seen.items()))
            cost = f"{time.process_time() / done:.2f} s of CPU each"
            print(f"seeds {options.first} to {seed}: {counts}{cost}; failed: {failed or 'none'}", flush=True)
    return int(bool(failed))


if __name__ == "__main__":
    sys.exit(main())
