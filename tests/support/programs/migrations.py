"""Devices that share a SQLite file within this process, and the statements with which frameworks migrate it."""

from __future__ import annotations

import random
import sqlite3
from contextlib import closing
from pathlib import Path
from typing import Any

from anvil.personaldb.engine.conflict_list import list_conflicts
from anvil.personaldb.engine.declarations import Declarations
from anvil.personaldb.engine.remote import RemoteGroup
from anvil.personaldb.engine.sync import SharedFile, SyncReport
from anvil.personaldb.engine.verify import verify
from tests.support.doubles.memory_group import MemoryGroup


class LocalDevice:
    def __init__(self, folder: Path, group: RemoteGroup) -> None:
        folder.mkdir()
        self.path, self.group = folder / "notes.db", group
        self.file = SharedFile(self.path, group)

    def run(self, script: str) -> None:
        with closing(sqlite3.connect(self.path)) as database:
            database.executescript(script)

    def request(self, query: str) -> list[Any]:
        with closing(sqlite3.connect(self.path)) as database:
            return database.execute(query).fetchall()

    def sync(self, **declarations: Any) -> SyncReport:
        return SharedFile(self.path, self.group, Declarations(**declarations)).sync()

    def dropped(self) -> list[Any]:
        """Return the values and rows that the conflict list keeps."""
        return [one.conflict.dropped for one in list_conflicts(self.path) if one.conflict.dropped is not None]

    def content(self) -> dict[Any, Any]:
        objects = self.request("SELECT type, name, sql FROM sqlite_schema WHERE name NOT LIKE 'sqlite%'")
        return {
            (name, sql): sorted(self.request(f'SELECT * FROM "{name}"'), key=repr) if kind == "table" else None
            for kind, name, sql in objects
        }


def share(folder: Path, script: str) -> tuple[LocalDevice, LocalDevice]:
    """Return two devices with the file that the script makes."""
    group = MemoryGroup(random.Random(1))
    laptop, phone = (LocalDevice(folder / name, group) for name in ("laptop", "phone"))
    laptop.run(script)
    laptop.file.create()
    phone.sync()
    return laptop, phone


def converge(*devices: LocalDevice) -> None:
    """Sync in this order, twice, and check that the devices and a new one have the same, verified content."""
    for device in (*devices, *devices):
        device.sync()
    entries = devices[0].group.head().index
    late = LocalDevice(devices[0].path.parent.with_name(f"late-{entries}"), devices[0].group)
    for device in (late, *devices):
        device.sync()
        assert device.content() == late.content()
        checked = verify(device.path)
        assert (checked.faults, checked.unsent, checked.entries) == ((), 0, entries)


def rebuild(table: str, columns: str, values: str) -> str:
    """Return the statements with which Django, Alembic and Rails alter a table."""
    return f"""
        CREATE TABLE "new__{table}" ({columns});
        INSERT INTO "new__{table}" SELECT {values} FROM "{table}";
        DROP TABLE "{table}";
        ALTER TABLE "new__{table}" RENAME TO "{table}";
    """
