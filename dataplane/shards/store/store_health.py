"""Probes whether a store's drive works, and reports the reason if it does not.

A probe writes nothing, so it causes no wear and an idle file system stays clean.
"""

from __future__ import annotations

import asyncio
import contextlib
import enum
import errno
import mmap
import os
import time
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from dataplane.contracts.storage import StoreRecord
from dataplane.runtime.daemon_thread import start_in_daemon
from dataplane.runtime.system_limits.shortages import Shortage, shortage_of
from dataplane.shards.store.identity import IDENTITY_FILE, NotAStore, read_identity
from dataplane.shards.store.layout import SHARDS_DIRECTORY, TEMPORARY_DIRECTORY

HANGING_SECONDS = 5.0
"""The time after which a drive that has not responded to a probe counts as hanging."""

_ABSENT_NAME = ".probe"
_BLOCK_BYTES = 4096


class FaultReason(enum.StrEnum):
    """Why a store is lost. The values appear in the database, in the REST API and as a metric label."""

    MISSING = "missing"
    EMPTY = "empty"
    FOREIGN = "foreign"
    DAMAGED = "damaged"
    READ_ONLY = "read_only"
    IO_ERROR = "io_error"
    HANGING = "hanging"
    DETACHED = "detached"
    """No storage path of its node holds the store. The node finds this without a probe."""


@dataclass(frozen=True, slots=True)
class StoreFault:
    reason: FaultReason
    detail: str
    """A clause without the path, such as "the directory does not exist"."""


Probe = Callable[[StoreRecord], StoreFault | None]


def probe_store(
    store: StoreRecord, *, detect_frozen: bool = True, on_read: Callable[[float], None] | None = lambda _: None
) -> StoreFault | None:
    """Return the store's fault, or None if it works. This blocks for as long as the drive hangs.

    `detect_frozen` also blocks on a file system that serves reads but holds back writes. Commands switch it off,
    because a process cannot exit while one of its threads waits there. `on_read` receives the duration of the probe's
    read from the device, in seconds. If it is None, that read is omitted, so that a sleeping drive is not woken.
    """
    path = Path(store.path)
    try:
        fault = _identity_fault(path, store.id) or _layout_fault(path)
        if fault is None:
            if on_read is not None:
                on_read(_read_from_device(path / IDENTITY_FILE))
            _require_writable(path, detect_frozen=detect_frozen)
    except OSError as error:
        return _fault_of(error)
    return fault


def probe_without_writing(path: Path) -> None:
    """Raise OSError unless the store's device serves reads and its file system accepts writes. This may block."""
    _read_from_device(path / IDENTITY_FILE)
    _require_writable(path, detect_frozen=True)


def _identity_fault(path: Path, store_id: str) -> StoreFault | None:
    if not path.is_dir():
        return StoreFault(FaultReason.MISSING, "the directory does not exist")
    if not (path / IDENTITY_FILE).exists():
        return StoreFault(FaultReason.EMPTY, f"it has no {IDENTITY_FILE}, so its drive is unmounted or was emptied")
    try:
        found = read_identity(path).id
    except NotAStore as error:
        if isinstance(error.__cause__, OSError):
            return _fault_of(error.__cause__)
        return StoreFault(FaultReason.DAMAGED, f"its {IDENTITY_FILE} is not valid")
    if found != store_id:
        return StoreFault(FaultReason.FOREIGN, f"the directory holds the store {found[:64]} instead of {store_id}")
    return None


def _layout_fault(path: Path) -> StoreFault | None:
    for name in (SHARDS_DIRECTORY, TEMPORARY_DIRECTORY):
        if not (path / name).is_dir():
            return StoreFault(FaultReason.DAMAGED, f"its directory {name}/ is missing")
    return None


def _read_from_device(file: Path) -> float:
    """Time a read with direct I/O, because the page cache would still serve the file from a dead device."""
    began = time.monotonic()
    try:
        descriptor = os.open(file, os.O_RDONLY | os.O_DIRECT)
        try:
            with mmap.mmap(-1, _BLOCK_BYTES) as aligned:
                os.readv(descriptor, [aligned])
        finally:
            os.close(descriptor)
    except OSError as error:
        if error.errno != errno.EINVAL:  # The file system has no direct I/O.
            raise
    return time.monotonic() - began


def _require_writable(path: Path, *, detect_frozen: bool) -> None:
    temporary = path / TEMPORARY_DIRECTORY
    if os.statvfs(path).f_flag & os.ST_RDONLY:
        raise OSError(errno.EROFS, os.strerror(errno.EROFS))
    if not os.access(temporary, os.W_OK | os.X_OK):
        raise OSError(errno.EACCES, os.strerror(errno.EACCES))
    # After an error, ext4 refuses to open files for writing although its mount flags do not say so.
    with contextlib.suppress(PermissionError):
        os.close(os.open(path / IDENTITY_FILE, os.O_WRONLY))
    if detect_frozen:
        # The kernel waits for write access to the file system before it finds that the name does not exist.
        (temporary / _ABSENT_NAME).unlink(missing_ok=True)


def _fault_of(error: OSError) -> StoreFault:
    if shortage_of(error) is Shortage.OPEN_FILES:
        raise error  # This says nothing about the drive.
    if error.errno == errno.EROFS:
        return StoreFault(FaultReason.READ_ONLY, "its file system is read-only")
    if error.errno == errno.ENOENT:
        return StoreFault(FaultReason.MISSING, "its files are disappearing")
    return StoreFault(FaultReason.IO_ERROR, f"accessing it fails ({error.strerror or error})")


class StoreProber:
    """Probes stores concurrently. A hanging drive occupies only one thread, however often it is probed."""

    def __init__(self, stores: Sequence[StoreRecord], *, timeout_seconds: float, probe: Probe = probe_store) -> None:
        self._stores = stores
        self._timeout_seconds = timeout_seconds
        self._probe = probe
        self._overdue: dict[int, Future[StoreFault | None]] = {}

    async def faults(self) -> dict[int, StoreFault]:
        """Return the faults by store number. A store that is known to hang is not waited for again."""
        self._overdue = {number: call for number, call in self._overdue.items() if not call.done()}
        calls = {
            store.number: start_in_daemon(f"probe-{store.number}", partial(self._probe, store))
            for store in self._stores
            if store.number not in self._overdue
        }
        self._overdue |= calls
        if calls:
            await asyncio.wait([asyncio.wrap_future(call) for call in calls.values()], timeout=self._timeout_seconds)
        hanging = StoreFault(FaultReason.HANGING, f"its drive did not answer within {self._timeout_seconds:g} s")
        found = dict.fromkeys(self._overdue, hanging)
        for number, call in calls.items():
            if call.done():
                del found[number]
                if (fault := call.result()) is not None:
                    found[number] = fault
        return found
