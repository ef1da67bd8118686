"""Sums the capacity of stores. Stores on the same drive share its space, even if they belong to different nodes."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Protocol


class DriveReport(Protocol):
    """A store's drive and capacity as last reported by its node."""

    @property
    def pk(self) -> int: ...

    @property
    def drive(self) -> str: ...

    @property
    def capacity_bytes(self) -> int: ...

    @property
    def free_bytes(self) -> int: ...


@dataclass(frozen=True, slots=True)
class Capacity:
    capacity_bytes: int = 0
    free_bytes: int = 0
    drives: int = 0

    @property
    def used_bytes(self) -> int:
        return self.capacity_bytes - self.free_bytes

    @property
    def used_percent(self) -> int:
        return round(100 * self.used_bytes / self.capacity_bytes) if self.capacity_bytes else 0


def total_capacity(stores: Iterable[DriveReport]) -> Capacity:
    """Return the combined capacity of the stores, counting each drive once. If reports differ, the larger is used."""
    drives: dict[str, tuple[int, int]] = {}
    for store in stores:
        drive = store.drive or f"store {store.pk}"
        capacity_bytes, free_bytes = drives.get(drive, (0, 0))
        drives[drive] = max(capacity_bytes, store.capacity_bytes), max(free_bytes, store.free_bytes)
    return Capacity(sum(each[0] for each in drives.values()), sum(each[1] for each in drives.values()), len(drives))
