"""Measures this machine's scheduling delay and the flush time of its database's drive, each in a thread."""

from __future__ import annotations

import contextlib
import logging
import os
import time
import zlib
from collections import deque
from collections.abc import Callable, Iterator
from pathlib import Path
from statistics import fmean, median_low

from anvil_durability.block_devices import IoCounters, io_counters
from anvil_durability.storage_layout import StorageLayout
from dataplane.runtime.periodic_thread import PeriodicThread, RunOutcome
from gossip.health.report import SLOW_SECONDS, Delay

logger = logging.getLogger("anvil_site.node.cluster.health.machine")

_WAKE_SECONDS = 0.5
_WAKES = 9
_FLUSH_INTERVAL_SECONDS = 1.0
_SLOW_FLUSH_INTERVAL_SECONDS = 0.4
"""The pause after a slow flush, with which a slow drive is reported within ten seconds."""
_FLUSHES = 8
_STALL_SECONDS = 4.0
"""A single flush counts by itself once it has taken this long."""
_OVERLOADED_STALL_SECONDS = 12.0
_HUNG_SECONDS = 12.0
"""A shorter stall is a hang, which escapes the cluster's limit on handovers, only if the drive completes nothing."""
_OVERLOADED_HUNG_SECONDS = 30.0
_OVERLOADED_TASKS_PER_CORE = 2
_LOAD_SAMPLES = 30
_COUNTER_SAMPLES = 7
"""They span less than `_STALL_SECONDS`, so the requests before a stall do not make it look like load."""
_BUSY_REQUESTS_PER_SECOND = 40
"""A healthy hard drive completes more requests than this whenever they queue up."""


class MachineProbe:
    def __init__(self, layout: StorageLayout | None) -> None:
        """`layout` is the primary store of a node that may run the cluster's database."""
        self._layout = layout
        self._boot_id = _read("/proc/sys/kernel/random/boot_id")
        self._delays = deque([0.0] * _WAKES, maxlen=_WAKES)
        self._asleep_since = time.monotonic()
        self._runnable = deque([_count_runnable_tasks()], maxlen=_LOAD_SAMPLES)
        self._flushes = deque([0.0] * _FLUSHES, maxlen=_FLUSHES)
        self._flushing_since: float | None = None
        self._device: int | None = None
        self._counters: deque[tuple[float, IoCounters]] = deque(maxlen=_COUNTER_SAMPLES)
        """The recent counters of the drive, each with its time."""
        self._flusher = _measuring_thread("measure-flush", self.measure_flush, _FLUSH_INTERVAL_SECONDS)

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        sleeper = _measuring_thread("measure-scheduling", self.measure_scheduling, _WAKE_SECONDS)
        with contextlib.ExitStack() as stack:
            for thread in (sleeper, self._flusher):
                thread.start()
                stack.callback(thread.stop)
            yield

    @property
    def scheduling(self) -> Delay:
        return Delay(median_low(self._delays.copy()), self._identify(_read("/proc/self/cgroup")))

    @property
    def flush(self) -> Delay | None:
        """The best of the recent flushes, because a drive that is merely busy completes some of them quickly."""
        if self._device is None:
            return None
        began = self._flushing_since
        pending_seconds = 0.0 if began is None else time.monotonic() - began
        if self._is_overloaded():
            seconds = pending_seconds if pending_seconds >= _OVERLOADED_STALL_SECONDS else 0.0
            hung_seconds = _OVERLOADED_HUNG_SECONDS
        else:
            seconds = pending_seconds if pending_seconds >= _STALL_SECONDS else min(self._flushes.copy())
            hung_seconds = _STALL_SECONDS if self._has_stopped() else _HUNG_SECONDS
        # The thread's own wait for a processor is not the drive's fault.
        seconds = max(0.0, seconds - 2 * max(self._delays.copy()))
        return Delay(seconds, self._identify(self._device), is_hung=seconds >= hung_seconds)

    def _has_stopped(self) -> bool:
        """Return whether the drive has requests, and has lately completed none.

        A file system that is frozen for a snapshot sends it none. ZFS, Btrfs and NFS have no such counters.
        """
        counters = [each for _, each in self._counters.copy()]
        totals = {each.reads + each.writes + each.discards for each in counters}
        return len(counters) == _COUNTER_SAMPLES and len(totals) == 1 and counters[-1].in_flight > 0

    def _is_overloaded(self) -> bool:
        """Return whether load explains a slow flush, which waits for the drive's other requests and for CPU time."""
        if counters := self._counters.copy():
            (began, before), (ended, after) = counters[0], counters[-1]
            requests = after.reads + after.writes - before.reads - before.writes
            if requests > _BUSY_REQUESTS_PER_SECOND * (ended - began):
                return True
            busy_seconds = after.busy_seconds - before.busy_seconds
            if busy_seconds >= SLOW_SECONDS and requests <= _BUSY_REQUESTS_PER_SECOND * busy_seconds:
                return False  # The drive itself takes this long, however many tasks wait for a processor.
        return fmean(self._runnable.copy()) > _OVERLOADED_TASKS_PER_CORE * (os.cpu_count() or 1)

    def _identify(self, resource: object) -> int:
        return zlib.crc32(f"{self._boot_id}/{resource}".encode()) & 0xFFFF

    def measure_scheduling(self) -> RunOutcome:
        self._delays.append(max(0.0, time.monotonic() - self._asleep_since - _WAKE_SECONDS))
        self._runnable.append(_count_runnable_tasks())
        if (device := self._device) is not None and (counters := io_counters(device)) is not None:
            self._counters.append((time.monotonic(), counters))
        # Each system call above waits for the GIL while background jobs run, which is no lack of CPU time.
        self._asleep_since = time.monotonic()
        return RunOutcome.DONE

    def measure_flush(self) -> RunOutcome:
        if self._layout is None:
            return RunOutcome.SKIPPED
        self._flushing_since = time.monotonic()
        try:
            self._device = self._layout.control_file.stat().st_dev
            descriptor = os.open(self._layout.run / "flush-probe", os.O_WRONLY | os.O_CREAT | os.O_DSYNC, 0o600)
            try:
                began = time.monotonic()
                os.write(descriptor, b"\0")
                seconds = time.monotonic() - began
            finally:
                os.close(descriptor)
            # A long flush stands for those that it has displaced, but a single one proves nothing once it has ended.
            self._flushes.extend([seconds] * min(1 + int(seconds / _FLUSH_INTERVAL_SECONDS), _FLUSHES // 2))
            is_slow = seconds >= SLOW_SECONDS
            self._flusher.interval_seconds = _SLOW_FLUSH_INTERVAL_SECONDS if is_slow else _FLUSH_INTERVAL_SECONDS
        except OSError:  # The node has no database, or its drive has failed, which the store's monitor reports.
            self._device = None
        finally:
            self._flushing_since = None
        return RunOutcome.DONE


def _measuring_thread(name: str, measure: Callable[[], RunOutcome], interval_seconds: float) -> PeriodicThread:
    message = "Cannot measure the machine"
    return PeriodicThread(
        name, measure, interval_seconds, logger=logger, failure_message=message, count=lambda *_: None
    )


def _count_runnable_tasks() -> int:
    """Return the length of the run queues. The load average would include the tasks that wait for a drive."""
    return int(_read("/proc/loadavg").partition("/")[0].rpartition(" ")[2] or 0)


def _read(path: str) -> str:
    try:
        return Path(path).read_text()
    except OSError:
        return ""
