"""Texts that are no UTF-8 are synced and merged like others, and stay the texts that they are."""

from __future__ import annotations

import random
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

pytest.importorskip("apsw")

import apsw

from anvil.personaldb.engine.verify import verify
from anvil.personaldb.format.schema import NotShareable
from anvil.personaldb.format.values import RawText, bind_values, placeholder, read_rows, rows_of, select_rows
from dataplane.personaldb.decoding import _changed_rows, _validate_changeset
from tests.integration.personaldb.test_conflict_clauses import Device
from tests.support.doubles.memory_group import MemoryGroup

LATIN, OTHER = "CAST(x'4de4727a' AS TEXT)", "CAST(x'ff00fe' AS TEXT)"


@pytest.fixture(params=["", "ON CONFLICT REPLACE"])
def devices(request: pytest.FixtureRequest, tmp_path: Path) -> tuple[Device, Device]:
    group = MemoryGroup(random.Random(1))
    laptop, phone = (Device(tmp_path / name, group) for name in ("laptop", "phone"))
    laptop.sql(
        f"CREATE TABLE months (id INTEGER PRIMARY KEY, name TEXT UNIQUE {request.param}, note)",
        "CREATE TABLE tags (name TEXT PRIMARY KEY, colour)",
        "CREATE TABLE days (id INTEGER PRIMARY KEY, month INTEGER REFERENCES months, tag TEXT REFERENCES tags)",
        "INSERT INTO months VALUES (1, 'March', x'ff')",
        f"INSERT INTO tags VALUES ({LATIN}, 'red')",
    )
    laptop.file.create()
    phone.sync()
    return laptop, phone


def agreed(devices: tuple[Device, Device], query: str) -> list[Any]:
    for device in (*devices, devices[0]):
        device.sync()
    laptop, phone = (device.sql(query) for device in devices)
    assert laptop == phone
    assert [verify(device.path).faults for device in devices] == [(), ()]
    return laptop


def test_changes_of_different_columns_both_stay(devices: tuple[Device, Device]) -> None:
    devices[0].sql(f"UPDATE months SET name = {LATIN}")
    devices[1].sql(f"UPDATE months SET note = {OTHER}")
    assert agreed(devices, f"SELECT name = {LATIN}, note = {OTHER} FROM months") == [(1, 1)]


def test_a_conflict_names_both_values(devices: tuple[Device, Device]) -> None:
    devices[0].sql(f"UPDATE months SET name = {LATIN}")
    devices[1].sql(f"UPDATE months SET name = {OTHER}")
    devices[0].sync()
    [conflict] = devices[1].sync().conflicts
    assert (repr(conflict.kept), str(conflict.dropped)) == (r"'\xff\x00\xfe'", r"M\xe4rz")
    assert agreed(devices, f"SELECT name = {OTHER}, note FROM months") == [(1, b"\xff")]


def test_such_a_key(devices: tuple[Device, Device]) -> None:
    for device, colour in zip(devices, ("green", "blue"), strict=True):
        device.sql(f"UPDATE tags SET colour = '{colour}'")
    assert agreed(devices, f"SELECT name = {LATIN}, colour FROM tags") == [(1, "blue")]


def test_a_deleted_row_to_which_another_refers_stays(devices: tuple[Device, Device]) -> None:
    devices[0].sql("DELETE FROM tags")
    devices[1].sql(f"INSERT INTO days VALUES (1, 1, {LATIN})")
    assert agreed(devices, "SELECT colour FROM days JOIN tags ON tag = name") == [("red",)]


def test_the_same_unique_text_on_both_sides(devices: tuple[Device, Device]) -> None:
    devices[0].sql(f"INSERT INTO months VALUES (2, {LATIN}, NULL)")
    devices[1].sql(f"INSERT INTO months VALUES (3, {LATIN}, NULL)", f"INSERT INTO days VALUES (1, 3, {LATIN})")
    assert agreed(devices, f"SELECT month, tag = {LATIN} FROM days") == [(2, 1)]


def test_a_node_takes_them_but_gives_no_rights_by_such_a_key() -> None:
    with closing(apsw.Connection(":memory:")) as database:
        database.execute(f"CREATE TABLE t (name PRIMARY KEY, note); INSERT INTO t VALUES ('a', 1), ({LATIN}, 2)")

        def changeset(statement: str) -> bytes:
            with closing(apsw.Session(database, "main")) as session:
                session.attach("t")
                database.execute(statement)
                return session.changeset()

        of_value = changeset(f"UPDATE t SET note = {OTHER} WHERE name = 'a'")
        of_key = changeset("UPDATE t SET note = 3 WHERE note = 2")
    assert (
        _validate_changeset(of_value, {"t": [2, [0]]})
        == _validate_changeset(of_key, {"t": [2, [0]]})
        == {"t": {"update": 1}}
    )
    assert _changed_rows(of_value, ["t"]) == {"t/a": "t"}
    with pytest.raises(NotShareable, match="no UTF-8: it takes rights to the table"):
        _changed_rows(of_key, ["t"])


VALUES = st.one_of(
    st.none(),
    st.integers(-(2**63), 2**63 - 1),
    st.floats(allow_nan=False),
    st.text(),
    st.binary(),
    st.sampled_from([127, 128, 20_000]).map(bytes),
    st.binary().map(lambda data: RawText(data + b"\xff")),
)


@given(st.lists(VALUES, min_size=1, max_size=5), st.sampled_from([0, 130]))
def test_values_come_back_from_tables_and_changesets(values: list[Any], more_columns: int) -> None:
    row = (1, *values, *[None] * more_columns)
    columns = [f"c{place}" for place in range(len(row))]
    with closing(apsw.Connection(":memory:")) as database:
        database.execute(f"CREATE TABLE t ({', '.join(columns)}, PRIMARY KEY (c0))")

        def changed(statement: str, bindings: tuple[Any, ...] = ()) -> Any:
            with closing(apsw.Session(database, "main")) as session:
                session.attach("t")
                database.execute(statement, bindings)
                [(rows, read)] = [(rows_of(one), read_rows(one)) for one in apsw.Changeset.iter(session.changeset())]
            assert rows == read
            return rows

        assert changed(f"INSERT INTO t VALUES ({', '.join(map(placeholder, row))})", bind_values(row)) == (None, row)
        assert select_rows(database, columns, "FROM t") == [row]
        same = [apsw.no_change] * (len(row) - 2)
        new = RawText(b"\xfe")
        assert changed(f"UPDATE t SET c1 = {placeholder(new)}", bind_values([new])) == (
            (1, row[1], *same),
            (apsw.no_change, new, *same),
        )
        assert changed("DELETE FROM t") == ((1, new, *row[2:]), None)
