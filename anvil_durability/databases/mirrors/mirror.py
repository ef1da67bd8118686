"""One mirror of the running database: its WAL receiver, its base backups and its scrubs.

A mirror becomes current in four steps. It receives WAL; it gets a base backup; commits begin to wait for it; and it
syncs everything that was committed before they did. `MirrorSet` makes the last two transitions, because they concern
all mirrors.
"""

from __future__ import annotations

import errno
import time
from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import dataclass
from pathlib import Path

import psycopg

from anvil.s3.backoff import Backoff
from anvil_durability.child_process import UnixAccount, account_of
from anvil_durability.databases import wal
from anvil_durability.databases.mirrors.directory import BaseBackup, MirrorDamaged, MirrorDirectory
from anvil_durability.databases.mirrors.primary import PrimaryServer, SlotProgress, WalProgress
from anvil_durability.databases.mirrors.status import MirrorState, MirrorStatus
from anvil_durability.databases.programs import PostgresProgram, ProgramFailed
from anvil_durability.drive_calls import DriveTimeout, call_on_drive, describe_os_error
from dataplane.runtime.daemon_thread import start_in_daemon

MIN_WAL_BYTES = 128 << 20
"""A new base backup is taken when the WAL since the last one exceeds both this and the size of that backup."""
RENEWAL_SECONDS = 60.0
"""The pause between such backups while the WAL has room. Each forces a checkpoint, which increases the WAL in turn."""
STALL_SECONDS = 4.0
"""How long commits wait for a mirror that makes no progress. Requests wait 10 seconds for a lock."""
REPLACE_AFTER_SECONDS = 20.0
"""How long a mirror may make no progress before another store gets one."""
_DRIVE_TIMEOUT_SECONDS = 1.0
_RETRY_BACKOFF = Backoff(first_seconds=0.5, factor=2.0, max_seconds=30.0)
_BROKEN_STREAM_MESSAGES = (
    "has already been removed",
    "is ahead of the WAL flush position",
    "has incorrect size",
    "is not in this server's history",
)


class MirrorLost(Exception):
    """The mirror cannot continue and must be rebuilt. The message gives the reason."""


@dataclass(frozen=True, slots=True)
class _FileState:
    base: BaseBackup | None
    base_bytes: int
    checked_at: float


class Mirror:
    """A mirror of the running database on one store.

    Use it from a single thread; the WAL receiver is killed when that thread exits.
    """

    def __init__(self, files: MirrorDirectory, primary: PrimaryServer, *, is_current: bool) -> None:
        self.files = files
        self.is_current = is_current
        """Whether the node's record lists the mirror as holding every acknowledged commit."""
        self.is_awaited = is_current
        """Whether commits wait for the mirror."""
        self.fault = ""
        """The reason for the most recent failure of the receiver or a base backup."""
        self._primary = primary
        self._file_state = _FileState(None, 0, time.time())
        self._slot = SlotProgress(None, is_synchronous=False, is_lost=False)
        self._received = 0
        self._target: int | None = None
        self._stalled_seconds = 0.0
        self._receiver: PostgresProgram | None = None
        self._receiver_retry = _Retry()
        self._job: Future[object] | None = None
        self._job_retry = _Retry()
        self._barrier: int | None = None
        self._unchecked_from: int | None = None
        """The start of the WAL that must be verified because a restarted receiver rewrote it or fetched it from the
        server's drive.
        """
        self._pruned_for: BaseBackup | None = None
        self._renew_at = 0.0

    @property
    def received(self) -> int:
        """The last WAL position that the receiver has reported."""
        return self._received

    @property
    def is_stalled(self) -> bool:
        return self._stalled_seconds >= STALL_SECONDS

    @property
    def needs_replacement(self) -> bool:
        return self._stalled_seconds >= REPLACE_AFTER_SECONDS or self._job_retry.failures >= 3

    @property
    def reason(self) -> str:
        """Why the mirror is stalled or needs a replacement."""
        return self.fault or "its drive does not respond"

    @property
    def is_starting(self) -> bool:
        """Whether the mirror is not stalled, but is still being built or waits for its WAL receiver to connect."""
        return not self.is_stalled and (not self.is_current or self._slot.flushed is None)

    @property
    def is_settled(self) -> bool:
        """Whether nothing will change until the server writes WAL again."""
        is_receiving = self._receiver is not None and self._receiver.is_running()
        is_quiet = self._job is None and self._unchecked_from is None and not self._stalled_seconds
        return self.is_current and is_receiving and is_quiet and self._slot.flushed == self._target

    @property
    def may_be_awaited(self) -> bool:
        """Whether commits may start to wait for the mirror: it has a base backup and lags by at most a WAL segment."""
        if (
            self._file_state.base is None
            or self._job is not None
            or self._slot.flushed is None
            or self._stalled_seconds
        ):
            return False
        return self._target is not None and self._target - self._slot.flushed <= wal.SEGMENT_BYTES

    @property
    def has_every_commit(self) -> bool:
        return self.is_awaited and self._slot.is_synchronous and self._has_passed_barrier()

    def status(self) -> MirrorStatus:
        base = self._file_state.base
        state: MirrorState = "current" if self.is_current else "behind" if base and self.is_stalled else "building"
        segments = 1 if base is None else max(0, self._received - base.start) // wal.SEGMENT_BYTES + 1
        return MirrorStatus(str(self.files.store), state, self._file_state.base_bytes + segments * wal.SEGMENT_BYTES)

    def follow(self, progress: WalProgress, elapsed_seconds: float) -> None:
        """Record the server's progress and restart the receiver if necessary.

        May raise `MirrorLost` or `PrimaryDamaged`.
        """
        self._collect_job(progress)
        self._refresh_file_state()
        if (slot := progress.slots.get(self.files.id)) is None:
            try:
                self._primary.create_slot(self.files.id)
            except psycopg.Error as error:  # The mirror will stall, and commits must not keep waiting for it.
                self.fault = " ".join(str(error).split())
        else:
            self._slot = slot
        self._measure(progress, elapsed_seconds)
        self._ensure_receiver()
        # A failing primary can cause these faults too, and then the mirror is needed. Wait for a stall to be sure.
        if self.is_stalled and self._slot.is_lost:
            raise MirrorLost("it fell too far behind")
        if self.is_stalled and any(text in self.fault for text in _BROKEN_STREAM_MESSAGES):
            raise MirrorLost(self.fault)

    def _is_outgrown(self, base: BaseBackup, max_wal_bytes: int) -> bool:
        burst_bytes = max_wal_bytes if time.monotonic() < self._renew_at else 0
        return self._received - base.start > max(MIN_WAL_BYTES, self._file_state.base_bytes, burst_bytes)

    def maintain(self, scrub_interval_seconds: float, max_wal_bytes: int) -> None:
        """Start a base backup, the deletion of older files or a scrub, if one is due."""
        base = self._file_state.base
        if self._job is not None or self._slot.flushed is None or self.is_stalled or not self._job_retry.is_due():
            return
        if base is not None and base != self._pruned_for:
            if self._has_passed_barrier():
                self._start_job(lambda: self._prune(base))
        elif base is None or self._is_outgrown(base, max_wal_bytes):
            self._renew_at = 0.0 if base is None else time.monotonic() + RENEWAL_SECONDS
            self._start_job(lambda: self._primary.back_up(self.files))
        elif self._unchecked_from is not None and not self._stalled_seconds:
            start, received, self._unchecked_from = max(base.start, self._unchecked_from), self._received, None
            self._start_job(lambda: _check_wal(self.files, start, received))
        elif self.is_current and time.time() - self._file_state.checked_at >= scrub_interval_seconds:
            received = self._received
            self._start_job(lambda: _scrub(self.files, base, received))

    def begin_awaiting(self, *, is_first: bool) -> None:
        """Record that the server has been configured to make commits wait for this mirror."""
        self.is_awaited = True
        # Sessions learn of synchronous standbys from the checkpointer, at the latest by its next checkpoint.
        self._start_job(self._primary.checkpoint if is_first else lambda: None)

    def kill_receiver(self) -> None:
        """Kill the WAL receiver, so that it acknowledges no more commits. This may be called from any thread."""
        if (receiver := self._receiver) is not None:
            receiver.kill()

    def close(self) -> None:
        if self._receiver is not None:
            self._receiver.close()
            self._receiver = None

    def _prune(self, base: BaseBackup) -> None:
        self.files.prune(base)
        self._pruned_for = base

    def _has_passed_barrier(self) -> bool:
        """Return whether the mirror has synced all WAL that the server had written when the last job finished."""
        return self._job is None and self._barrier is not None and (self._slot.flushed or 0) >= self._barrier

    def _start_job(self, function: Callable[[], object]) -> None:
        self._job, self._barrier = start_in_daemon("mirror-job", function), None

    def _collect_job(self, progress: WalProgress) -> None:
        if self._job is None:
            # `progress` is known to postdate the last job only in the call after the one that collected the job.
            if self._barrier is None and (self._slot.is_synchronous or not self.is_awaited):
                self._barrier = progress.flushed
            return
        if not self._job.done():
            return
        job, self._job = self._job, None
        try:
            job.result()
        except MirrorDamaged as error:
            raise MirrorLost(str(error)) from error
        except (OSError, ProgramFailed, psycopg.Error) as error:
            self.fault = describe_os_error(error) if isinstance(error, OSError) else " ".join(str(error).split())
            if not self.is_current:
                raise MirrorLost(self.fault) from error
            self._job_retry.failed()
        else:
            self._job_retry = _Retry()

    def _refresh_file_state(self) -> None:
        try:
            self._file_state = call_on_drive(
                self.files.store, lambda _: _read_file_state(self.files), _DRIVE_TIMEOUT_SECONDS
            )
        except DriveTimeout:
            self._barrier = None  # There may be a base backup that has not been seen yet.
        except FileNotFoundError:
            raise MirrorLost("its files are gone") from None
        except OSError as error:
            raise MirrorLost(describe_os_error(error)) from error
        else:
            if self._file_state.base is None and self.is_awaited:
                raise MirrorLost("its base backup is gone")

    def _measure(self, progress: WalProgress, elapsed_seconds: float) -> None:
        # The server must confirm that commits wait for a current mirror.
        flushed = self._slot.flushed if self._slot.is_synchronous or not self.is_current else None
        if flushed is not None and (flushed > self._received or flushed >= (self._target or progress.flushed)):
            self._received, self._target, self._stalled_seconds = flushed, progress.flushed, 0.0
            self._receiver_retry = _Retry()
            self.fault = self.fault if self._job_retry.failures else ""
        else:
            self._stalled_seconds += elapsed_seconds

    def _ensure_receiver(self) -> None:
        if self._receiver is not None and not self._receiver.is_running():
            self.fault = self._receiver.messages() or "its WAL receiver was killed"
            self.close()
        if self._receiver is None and self._receiver_retry.is_due():
            self._receiver_retry.failed()  # The attempt counts as failed until it makes progress.
            try:
                account = call_on_drive(self.files.store, self._prepare_receiver, _DRIVE_TIMEOUT_SECONDS)
                self._receiver = PostgresProgram(
                    "pg_receivewal", self._primary.receiver_arguments(self.files), account=account
                )
            except OSError as error:
                self.fault = describe_os_error(error)

    def _prepare_receiver(self, _: Path) -> UnixAccount | None:
        self.files.prepare_for_receiver()
        if numbers := wal.segments_in(self.files.wal):
            # Start one segment earlier to include the record that extends into the last one.
            start = (max(numbers) - 1) * wal.SEGMENT_BYTES
            self._unchecked_from = min(start, self._unchecked_from or start)
        return account_of(self.files.path)


class _Retry:
    """An exponential backoff for an operation that fails repeatedly."""

    def __init__(self) -> None:
        self.failures = 0
        self._due_at = 0.0

    def is_due(self) -> bool:
        return time.monotonic() >= self._due_at

    def failed(self) -> None:
        self.failures += 1
        self._due_at = time.monotonic() + _RETRY_BACKOFF.delay_seconds(self.failures)


def _read_file_state(files: MirrorDirectory) -> _FileState:
    files.wal.stat()
    base = next(iter(files.base_backups()), None)
    try:
        checked_at = files.checked_marker.stat().st_mtime
    except FileNotFoundError:
        checked_at = 0.0
    return _FileState(base, 0 if base is None else base.path.stat().st_size, checked_at)


def _scrub(files: MirrorDirectory, base: BaseBackup, received: int) -> None:
    """Verify the base backup and the WAL up to `received`. Raises `MirrorDamaged` or OSError."""
    try:
        base.verify()
    except OSError as error:
        if error.errno != errno.EIO:
            raise
        raise MirrorDamaged(f"its base backup cannot be read: {describe_os_error(error)}") from error
    _check_wal(files, base.start, received)
    files.checked_marker.touch()


def _check_wal(files: MirrorDirectory, start: int, received: int) -> None:
    """Verify the WAL from `start` up to `received`, which may be the end of a page inside a record."""
    for _ in range(2):  # The receiver may complete and rename a segment during the first attempt.
        segments = wal.segments_in(files.wal)
        end = wal.valid_end(segments, start)
        if end >= received or (end and received % wal.PAGE_BYTES == 0 and wal.is_clean_end(segments, end)):
            return
    raise MirrorDamaged("its WAL is damaged or incomplete")
