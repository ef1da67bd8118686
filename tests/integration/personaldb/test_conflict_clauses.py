"""What a table says ON CONFLICT holds for a program's own statements. A sync drops no row because of it."""

from __future__ import annotations

import random
import sqlite3
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

pytest.importorskip("apsw")

from anvil.personaldb.engine.sync import SharedFile, SyncReport
from anvil.personaldb.engine.verify import verify
from tests.support.doubles.memory_group import MemoryGroup


class Device:
    def __init__(self, folder: Path, group: MemoryGroup) -> None:
        folder.mkdir()
        self.path = folder / "notes.db"
        self.file = SharedFile(self.path, group)

    def sql(self, *statements: str) -> list[Any]:
        with closing(sqlite3.connect(self.path)) as database, database:
            return [row for statement in statements for row in database.execute(statement)]

    def sync(self) -> SyncReport:
        return self.file.sync()


@pytest.fixture(params=["REPLACE", "IGNORE", "ROLLBACK", "FAIL", "ABORT"])
def devices(request: pytest.FixtureRequest, tmp_path: Path) -> tuple[Device, Device]:
    group = MemoryGroup(random.Random(1))
    laptop, phone = (Device(tmp_path / name, group) for name in ("laptop", "phone"))
    laptop.sql(
        f"CREATE TABLE seats (guest TEXT PRIMARY KEY, seat INTEGER UNIQUE ON CONFLICT {request.param}, meal TEXT)",
        "CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT)",
        "INSERT INTO seats (guest, seat) VALUES ('ann', 1), ('bob', 2), ('cy', 3)",
    )
    laptop.file.create()
    phone.sync()
    return laptop, phone


def agreed(devices: tuple[Device, Device], query: str = "SELECT guest, seat FROM seats") -> dict[Any, Any]:
    for device in (*devices, devices[0]):
        device.sync()
    laptop, phone = (dict(device.sql(query)) for device in devices)
    assert laptop == phone
    assert [verify(device.path).faults for device in devices] == [(), ()]
    return laptop


def test_rows_that_swap_a_unique_value_all_stay(devices: tuple[Device, Device]) -> None:
    devices[0].sql("UPDATE seats SET seat = -seat", "UPDATE seats SET seat = 4 + seat")
    assert agreed(devices) == {"ann": 3, "bob": 2, "cy": 1}


def test_rows_that_each_take_the_value_of_the_next_all_stay(devices: tuple[Device, Device]) -> None:
    devices[0].sql("UPDATE seats SET seat = -seat", "UPDATE seats SET seat = 1 - seat")
    assert agreed(devices) == {"ann": 2, "bob": 3, "cy": 4}


def test_of_two_rows_with_one_unique_value_the_first_stays_and_the_other_is_listed(
    devices: tuple[Device, Device],
) -> None:
    laptop, phone = devices
    laptop.sql("INSERT INTO seats (guest, seat) VALUES ('dee', 4)", "INSERT INTO notes VALUES (1, 'flowers')")
    phone.sql("INSERT INTO seats (guest, seat) VALUES ('eve', 4), ('fay', 5)", "DELETE FROM seats WHERE seat = 1")
    laptop.sync()
    assert [conflict.dropped for conflict in phone.sync().conflicts] == [{"guest": "eve", "seat": 4, "meal": None}]
    assert agreed(devices) == {"bob": 2, "cy": 3, "dee": 4, "fay": 5}
    assert agreed(devices, "SELECT * FROM notes") == {1: "flowers"}


def test_changes_of_one_value_are_a_conflict_as_in_any_table(devices: tuple[Device, Device]) -> None:
    for device, meal in zip(devices, ("fish", "rice"), strict=True):
        device.sql(f"UPDATE seats SET meal = '{meal}' WHERE guest = 'ann'")
    devices[0].sync()
    assert [(conflict.kept, conflict.dropped) for conflict in devices[1].sync().conflicts] == [("rice", "fish")]
    assert agreed(devices, "SELECT guest, meal FROM seats WHERE seat = 1") == {"ann": "rice"}
