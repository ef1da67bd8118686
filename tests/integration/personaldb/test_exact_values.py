"""A change is synced even if SQL takes the old and the new value for equal."""

from __future__ import annotations

import random
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

pytest.importorskip("apsw")

from anvil.personaldb.engine.declarations import Declarations
from anvil.personaldb.engine.sync import SharedFile
from anvil.personaldb.engine.verify import verify
from tests.support.doubles.memory_group import MemoryGroup


def run(path: Path, statement: str) -> list[tuple[str, ...]]:
    with closing(sqlite3.connect(path)) as database, database:
        return database.execute(statement).fetchall()


@pytest.mark.parametrize("concurrent", [False, True])
@pytest.mark.parametrize(
    ("table", "old", "new"),
    [
        ("(id INTEGER PRIMARY KEY, value, other)", "1", "1.0"),
        ("(id TEXT PRIMARY KEY, value BLOB, other)", "1.0", "1"),
        ("(id, value, other)", "1", "1.0"),
        ("(id INT PRIMARY KEY, value ANY, other INT) STRICT, WITHOUT ROWID", "1", "1.0"),
        ("(id INT PRIMARY KEY, value TEXT COLLATE NOCASE, other INT) WITHOUT ROWID", "'a'", "'A'"),
    ],
)
def test_the_exact_value_arrives(tmp_path: Path, table: str, old: str, new: str, concurrent: bool) -> None:
    group = MemoryGroup(random.Random(1))
    laptop, phone = tmp_path / "laptop.db", tmp_path / "phone.db"
    run(laptop, f"CREATE TABLE t {table}")
    run(laptop, f"INSERT INTO t VALUES (1, {old}, 0)")
    SharedFile(laptop, group).create()
    SharedFile(phone, group).sync()
    run(laptop, f"UPDATE t SET value = {new}")
    if concurrent:
        run(laptop, "UPDATE t SET other = 1")
        run(phone, "UPDATE t SET other = 2")
    for path in (phone, laptop, phone):
        SharedFile(path, group, Declarations(edited_rows=["t"])).sync()
    for path in (laptop, phone):
        assert run(path, "SELECT quote(value) FROM t") == [(new,)]
        assert verify(path).faults == ()
