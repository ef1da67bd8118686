"""What rights call a row, and that a changeset cannot reach another row than it names."""

from __future__ import annotations

import json
from typing import Any

import pytest

apsw = pytest.importorskip("apsw")

from anvil.personaldb.format.entries import ROWS, EntryKind  # noqa: E402
from anvil.personaldb.format.row_names import MAX_ROWS, SharedRows, row_name  # noqa: E402
from dataplane.personaldb.decoding import _run_task  # noqa: E402


def changeset(before: str, change: str) -> bytes:
    database = apsw.Connection(":memory:")
    database.execute(before)
    session = apsw.Session(database, "main")
    session.attach()
    database.execute(change)
    return bytes(session.changeset())


def named(data: bytes, *tables: str) -> Any:
    return json.loads(_run_task({"kind": ROWS, "tables": tables}, data)[1:])


def test_a_slash_in_a_key_does_not_lead_into_the_rows_of_another() -> None:
    of_ann = SharedRows(frozenset({"notes/ann/"}), frozenset({"notes/bob/7"}))
    assert row_name("notes", ["ann", "x/1"]) in of_ann
    assert row_name("notes", ["bob", 7]) in of_ann
    assert row_name("notes", ["ann/x", 1]) not in of_ann
    assert row_name("notes", ["anna", 1]) not in of_ann
    assert row_name("notes", ["bob", 70]) not in of_ann
    assert row_name("notes", ["a/b", 1]) != row_name("notes", ["a%2Fb", 1])


def test_every_kind_of_change_names_its_row() -> None:
    data = changeset(
        "CREATE TABLE t (id PRIMARY KEY, v); CREATE TABLE other (id PRIMARY KEY); "
        "INSERT INTO t VALUES (1, 0), (2, 0), (3, 0)",
        "UPDATE t SET v = 1 WHERE id = 1; DELETE FROM t WHERE id = 2; UPDATE t SET id = 'né' WHERE id = 3; "
        "INSERT INTO t VALUES (x'00ff', 0); INSERT INTO other VALUES (1)",
    )
    assert named(data, "t") == dict.fromkeys(["t/1", "t/2", "t/3", "t/né", "t/00ff"], "t")


def test_rows_are_named_up_to_a_limit() -> None:
    many = f"WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {2 * MAX_ROWS}) INSERT INTO t SELECT i FROM n"
    assert len(named(changeset("CREATE TABLE t (id PRIMARY KEY)", many), "t")) == MAX_ROWS + 1
    long = changeset("CREATE TABLE t (id PRIMARY KEY)", "INSERT INTO t VALUES (hex(zeroblob(600)))")
    assert b"it takes rights to the table" in _run_task({"kind": ROWS, "tables": ["t"]}, long)


def test_an_update_that_sets_another_key_is_refused() -> None:
    data = changeset("CREATE TABLE t (id PRIMARY KEY, v); INSERT INTO t VALUES (1, 'a')", "UPDATE t SET v = 'b'")
    task = {"kind": EntryKind.CHANGESET, "tables": {"t": [2, [0]]}}
    assert _run_task(task, data) == b'Y{"t": {"update": 1}}'
    unchanged_key, new_value = b"\x00", b"\x03\x01b"
    assert data.endswith(unchanged_key + new_value)
    moving = data[:-4] + b"\x01" + (2).to_bytes(8, "big") + new_value
    assert _run_task(task, moving).startswith(b"Nthe changeset updates a primary key of 't'")


def test_the_longest_name_decides_between_a_share_and_an_exclusion() -> None:
    rows = SharedRows(*map(frozenset, (["", "notes/bob/open/"], ["notes/bob/7"], ["notes/bob/"], ["notes/ann/1"])))
    names = ("notes/ann/1", "notes/ann/2", "notes/bob/1", "notes/bob/7", "notes/bob/open/1")
    assert [name for name in names if name in rows] == ["notes/ann/2", "notes/bob/7", "notes/bob/open/1"]
