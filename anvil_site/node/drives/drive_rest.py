"""Decides when probes stop reading from a drive, so that it can spin down."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Final

from anvil_durability.block_devices import IoCounters, io_counters
from dataplane.contracts.storage import StoreRecord

QUIET_SECONDS: Final = 180.0
"""The time without other I/O after which a drive rests. The database and its mirrors are written more often."""


class DriveRest:
    """Tracks the I/O of each drive by the kernel's counters. A store without a block device never rests."""

    def __init__(
        self,
        counters: Callable[[int], IoCounters | None] = io_counters,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._counters = counters
        self._clock = clock
        self._devices: dict[int, int] = {}
        """The device of each store, by store number."""
        self._probe_reads: Counter[int] = Counter()
        """The reads of the probes, by store number."""
        self._other_io: dict[int, tuple[int, int]] = {}
        self._used_at: dict[int, float] = {}

    def note_probe_read(self, store: StoreRecord) -> None:
        """Count a read that is no sign of use. This runs in the probe's thread, and can raise OSError."""
        self._devices[store.number] = Path(store.path).stat().st_dev
        self._probe_reads[store.number] += 1

    def update(self) -> None:
        """Look for other I/O since the last call. Call this between two rounds of probes."""
        devices = dict(self._devices)
        for device in set(devices.values()):
            if (now := self._counters(device)) is None:
                self._used_at.pop(device, None)
                continue
            own = sum(self._probe_reads[number] for number, each in devices.items() if each == device)
            other_io = now.reads - own, now.writes
            if now.in_flight or other_io != self._other_io.get(device) or device not in self._used_at:
                self._other_io[device], self._used_at[device] = other_io, self._clock()

    def rests(self, store: StoreRecord) -> bool:
        used_at = self._used_at.get(self._devices.get(store.number, -1))
        return used_at is not None and self._clock() - used_at >= QUIET_SECONDS
