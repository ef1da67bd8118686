"""Whatever a merge drops is stored exactly, survives interruptions, and stays until the user clears it."""

from __future__ import annotations

import json
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

pytest.importorskip("apsw")

from anvil.personaldb.engine.base_copy import BaseCopy, base_copy_path
from anvil.personaldb.engine.conflict_list import clear_conflicts, list_conflicts
from anvil.personaldb.engine.conflicts import conflict_fields
from anvil.personaldb.engine.errors import SyncError
from tests.support.doubles.memory_group import AnswerLost
from tests.support.programs.shared_files import Device, converged, share


@pytest.fixture
def devices(tmp_path: Path) -> list[Device]:
    return share(tmp_path, "CREATE TABLE kv (k BLOB PRIMARY KEY, v); INSERT INTO kv VALUES (x'00', 0), (x'01', 0)")


def fail(*_: object) -> None:
    raise AnswerLost


@pytest.mark.parametrize(
    "value", ["x'00ff'", "'00ff'", "CAST(x'ff27' AS TEXT)", "'it''s' || char(0)", "1.0", "-9e999", "NULL", "0.1 + 0.2"]
)
def test_a_dropped_value_can_be_restored_exactly(devices: list[Device], value: str) -> None:
    laptop, phone = devices
    laptop.send(f"UPDATE kv SET v = {value} WHERE k = x'00'")
    phone.send("UPDATE kv SET v = 'later' WHERE k = x'00'")
    (conflict,) = phone.conflicts()
    assert (conflict.key, conflict.column, conflict.kept) == ((b"\0",), "v", "later")
    literal = conflict_fields(conflict)["dropped_sql"]
    assert laptop.read(f"SELECT v IS {literal}, typeof(v) = typeof({literal}) FROM kv WHERE k = x'00'") == [(1, 1)]


@pytest.mark.parametrize("interrupted", ["before the base copy", "before sending"])
def test_an_interrupted_sync_keeps_its_conflicts_once(devices: list[Device], interrupted: str) -> None:
    laptop, phone = devices
    laptop.send("UPDATE kv SET v = x'aa' WHERE k = x'00'")
    laptop.send("UPDATE kv SET v = 1 WHERE k = x'01'")
    with pytest.MonkeyPatch.context() as patch:
        if interrupted == "before sending":
            patch.setattr(phone.group, "submit", fail)
        else:
            patch.setattr(BaseCopy, "append", fail)
        with pytest.raises(AnswerLost):
            phone.send("UPDATE kv SET v = x'bb' WHERE k = x'00'")
    assert [conflict.dropped for conflict in phone.conflicts()] == [b"\xaa"]
    assert [conflict.dropped for conflict in phone.send().conflicts] == [b"\xaa"]
    report = phone.send()
    assert (report.conflicts, report.kept_conflicts) == ([], 1)
    assert converged(devices, "SELECT v FROM kv") == [(1,), (b"\xbb",)]


def test_only_the_named_conflicts_are_cleared_and_ids_are_not_reused(devices: list[Device]) -> None:
    laptop, phone = devices
    laptop.send("UPDATE kv SET v = 1")
    phone.send("UPDATE kv SET v = 2")
    with pytest.raises(SyncError, match="has no conflict 7"):
        clear_conflicts(phone.path, [1, 7])
    assert [stored.id for stored in clear_conflicts(phone.path, [2])] == [2]
    laptop.send("UPDATE kv SET v = 3 WHERE k = x'00'")
    phone.send("UPDATE kv SET v = 4 WHERE k = x'00'")
    assert [stored.id for stored in list_conflicts(phone.path)] == [1, 3]


def test_conflicts_of_an_earlier_release_are_listed(devices: list[Device]) -> None:
    _, phone = devices
    document = {"table": "kv", "key": [1], "what": "left out", "column": "", "kept": None, "dropped": {"blob": "x"}}
    with closing(sqlite3.connect(base_copy_path(phone.path))) as base, base:
        base.execute("DELETE FROM _anvil_state WHERE name = 'conflicts_reported'")
        base.execute("INSERT INTO _anvil_conflict VALUES (1, 2, ?)", (json.dumps(document),))
    assert phone.send().conflicts == []
    assert [(conflict.key, conflict.dropped) for conflict in phone.conflicts()] == [((1,), {"blob": "x"})]
