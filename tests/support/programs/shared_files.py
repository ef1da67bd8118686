"""Devices that share a SQLite file through a group in memory, each with a program that uses plain sqlite3."""

from __future__ import annotations

import random
import sqlite3
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path
from typing import Any

from anvil.personaldb.engine.conflict_list import list_conflicts
from anvil.personaldb.engine.conflicts import MergeConflict
from anvil.personaldb.engine.declarations import Declarations
from anvil.personaldb.engine.sync import SharedFile, SyncReport
from anvil.personaldb.engine.verify import verify
from tests.support.doubles.memory_group import MemoryGroup


class WholePages(random.Random):
    """Makes a `MemoryGroup` send as many entries at once as it can."""

    def randint(self, a: int, b: int) -> int:
        return b


class Device:
    def __init__(self, folder: Path, group: MemoryGroup) -> None:
        folder.mkdir()
        self.path, self.group = folder / "file.db", group
        self.file = SharedFile(self.path, group)

    def write(self, script: str) -> None:
        with closing(sqlite3.connect(self.path)) as database:
            database.executescript(script)

    def read(self, query: str) -> list[Any]:
        with closing(sqlite3.connect(self.path)) as database:
            return database.execute(query).fetchall()

    def send(self, script: str = "", **declared: Any) -> SyncReport:
        self.write(script)
        return SharedFile(self.path, self.group, Declarations(**declared)).sync()

    def conflicts(self) -> list[MergeConflict]:
        return [stored.conflict for stored in list_conflicts(self.path)]


def share(folder: Path, script: str, count: int = 2) -> list[Device]:
    """Return devices that all have the file that `script` makes."""
    group = MemoryGroup(WholePages())
    first, *others = (Device(folder / f"device{number}", group) for number in range(count))
    first.write(script)
    first.file.create()
    for device in others:
        device.file.sync()
    return [first, *others]


def converged(devices: Sequence[Device], query: str) -> list[Any]:
    """Sync all devices, check that they agree, and return the sorted answer to `query`."""
    for device in [*devices, *devices]:
        device.file.sync()
    first, *others = (sorted(device.read(query), key=repr) for device in devices)
    assert others == [first] * len(others)
    assert [(found.faults, found.unsent) for found in map(verify, (one.path for one in devices))] == [((), 0)] * len(
        devices
    )
    return first
