"""Measures the latency and utilization of a node's drives whenever they are probed.

The probe's own read keeps the latency current while requests avoid a drive. A failing drive may serve that one block
from its cache, so the kernel's mean over all reads counts instead if it is higher.
"""

from __future__ import annotations

import logging
import time
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from statistics import median_low
from typing import Final, NamedTuple

from prometheus_client.multiprocess import MultiProcessCollector

from anvil_durability.block_devices import IoCounters, io_counters
from control.services.topology import drive_performance
from control.services.topology.drive_performance import SLOW_SECONDS, DrivePerformance
from control.services.topology.store_faults import escape_text
from dataplane.contracts.storage import StoreRecord
from dataplane.telemetry import metrics

logger = logging.getLogger("anvil_site.node.drives.drive_meter")

WINDOW_SAMPLES: Final = 5


class _Sample(NamedTuple):
    at: float
    device: int
    latency_seconds: float
    counters: IoCounters | None


class DriveMeter:
    def __init__(self, region: str, stores: Sequence[StoreRecord], metrics_directory: Path) -> None:
        self._region = region
        self._stores = stores
        self._metrics_directory = metrics_directory
        self._windows: dict[int, Sequence[_Sample]] = {store.number: () for store in stores}
        self._recorded_suspects: set[int] = set()
        self._slow: set[int] = set()
        for store in stores:  # Prometheus misses the first error of a series that did not start at 0.
            metrics.STORE_ERRORS.labels(store.number, "io")

    def observe(self, store: StoreRecord, read_seconds: float) -> None:
        """Add the duration of a probe's read. This runs in the probe's thread, and can raise OSError."""
        device = Path(store.path).stat().st_dev
        window = [sample for sample in self._windows[store.number] if sample.device == device]
        now, before = io_counters(device), window[-1].counters if window else None
        if now and before and now.reads > before.reads:
            read_seconds = max(read_seconds, (now.read_seconds - before.read_seconds) / (now.reads - before.reads))
        window.append(_Sample(time.monotonic(), device, read_seconds, now))
        window = self._windows[store.number] = window[-WINDOW_SAMPLES:]
        metrics.STORE_LATENCY_SECONDS.labels(store.number).set(_latency(window))
        if (utilization := _utilization(window)) is not None:
            metrics.STORE_UTILIZATION.labels(store.number).set(utilization)

    @property
    def has_changed(self) -> bool:
        """Whether a drive may have become slow or recovered since the last `record`."""
        return self._suspects() != self._recorded_suspects

    def record(self, errors: Counter[int] | None = None) -> None:
        """Write the measurements to the database, from which all nodes learn of slow drives. This blocks.

        A caller with an open transaction passes `error_counts()`, because that reads from a drive.
        """
        errors, suspects = self.error_counts() if errors is None else errors, self._suspects()
        measured = {
            number: DrivePerformance(_latency(window), _utilization(window), errors[number])
            for number, window in self._windows.items()
            if window
        }
        slow = drive_performance.record(self._region, measured)
        for store in self._stores:
            metrics.STORE_SLOW.labels(store.number, escape_text(store.path)).set(store.number in slow)
            if store.number in slow - self._slow:
                logger.warning("Store is slow", extra={"store": store.number, "path": store.path})
            elif store.number in self._slow - slow:
                logger.info("Store is no longer slow", extra={"store": store.number, "path": store.path})
        self._slow, self._recorded_suspects = slow, suspects

    def _suspects(self) -> set[int]:
        return {number for number, window in self._windows.items() if window and _latency(window) >= SLOW_SECONDS}

    def error_counts(self) -> Counter[int]:
        """Return the errors that all processes of the node have counted, by store number."""
        files = [str(path) for path in self._metrics_directory.glob("counter_*.db")]
        counts: Counter[int] = Counter()
        for family in MultiProcessCollector.merge(files):  # type: ignore[no-untyped-call]
            for sample in family.samples:
                if sample.name == "anvil_store_errors_total":
                    counts[int(sample.labels["store"])] += int(sample.value)
        return counts


def _latency(window: Sequence[_Sample]) -> float:
    return median_low(sample.latency_seconds for sample in window)


def _utilization(window: Sequence[_Sample]) -> float | None:
    first, last = window[0], window[-1]
    if first.counters is None or last.counters is None or last.at <= first.at:
        return None
    return min(1.0, max(0.0, last.counters.busy_seconds - first.counters.busy_seconds) / (last.at - first.at))
