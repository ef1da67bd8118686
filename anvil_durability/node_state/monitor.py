"""A thread that keeps the node's state on its stores up to date, and notices when the primary store fails."""

from __future__ import annotations

import contextlib
import errno
import logging
import threading
from collections.abc import Callable
from functools import partial
from pathlib import Path

from anvil_durability.databases.wal_activity import WalActivity
from anvil_durability.drive_calls import (
    START_TIMEOUT_SECONDS,
    DriveCall,
    DriveTimeout,
    call_on_drive,
    call_on_drives,
    describe_os_error,
    probe_writes,
)
from anvil_durability.node_state.node_files import read_all_files, refresh_files
from anvil_durability.node_state.replicas import NodeStateReplicas, SplitBrainError
from anvil_durability.storage_layout import StorageLayout
from dataplane.runtime.periodic_thread import PeriodicThread, RunOutcome
from dataplane.shards.store.identity import IDENTITY_FILE
from dataplane.shards.store.pinned_directory import PinnedDirectory, pin_store
from dataplane.shards.store.store_health import probe_without_writing

logger = logging.getLogger("anvil_durability.node_state.monitor")

_ROUND_SECONDS = 2.0
_FAILED_ROUNDS = 2
"""The number of consecutive failed checks after which the primary store counts as failed.

A single error may originate in the process itself, for example if it runs out of file descriptors.
"""
_HUNG_ROUNDS = 5
"""The number of consecutive timeouts after which the primary store counts as hung.

Counting rounds instead of seconds avoids mistaking a suspended machine for a hung drive.
"""
_PROBE_EVERY_ROUNDS = 3


class NodeStateMonitor:
    """A background monitor that synchronizes the node's state and detects failures of the primary store.

    `on_failure` is called from its thread with a sentence that explains why the node must reopen its stores, and
    `on_displaced` if another store has taken the place of the primary one and the node's other stores cannot take over.
    """

    def __init__(
        self,
        replicas: NodeStateReplicas,
        primary: PinnedDirectory,
        *,
        has_database: bool,
        on_failure: Callable[[str], None],
        on_displaced: Callable[[], None],
    ) -> None:
        """Read the node's identity and secret files and distribute their shares to the stores. Raises OSError."""
        self._replicas = replicas
        self._primary = primary
        self._layout = StorageLayout(primary.as_path())
        self._on_displaced = on_displaced
        self._is_absent = False
        self.has_database = has_database
        self._on_failure = on_failure
        self._files = read_all_files(self._layout)
        self._log = WalActivity(self._layout.postgres)
        self._files_lock = threading.Lock()
        self._probe: DriveCall[None] | None = None
        self._failed_rounds = 0
        self._hung_rounds = 0
        self._rounds = 0
        self._thread = PeriodicThread(
            "state-watch",
            self._round,
            _ROUND_SECONDS,
            logger=logger,
            failure_message="Cannot update the node's state on its stores",
        )
        replicas.share(self._files, START_TIMEOUT_SECONDS)

    def start(self) -> None:
        self._thread.start()

    def stop(self) -> None:
        self._thread.stop()

    def share_changed_files(self) -> None:
        """Distribute new shares if the node's files have changed. Raises OSError if the primary store fails."""
        with self._files_lock:
            files = call_on_drive(self._layout.root, lambda _: refresh_files(self._layout, self._files))
            if files != self._files:
                self._files = files
                self._replicas.share(files)

    def _round(self) -> RunOutcome:
        self._rounds += 1
        self._check_place()
        if len(self._replicas.record.stores) == 1:
            return RunOutcome.DONE
        fault = self._primary_fault(probe=self._rounds % _PROBE_EVERY_ROUNDS == 0)
        self._hung_rounds = self._hung_rounds + 1 if isinstance(fault, DriveTimeout) else 0
        self._failed_rounds = self._failed_rounds + 1 if fault and not self._hung_rounds else 0
        if self._thread.is_stopping:
            return RunOutcome.SKIPPED
        diverged = [path for path, error in self._replicas.faults.items() if isinstance(error, SplitBrainError)]
        if diverged and self.has_database:
            self._on_failure(f"The store {diverged[0]} has run the database without the other stores.")
        has_failed = self._failed_rounds >= _FAILED_ROUNDS or self._hung_rounds >= _HUNG_ROUNDS
        if fault is not None and has_failed and self._can_recover():
            if self._probe is not None:
                self._probe.outcome(0)  # Abandon the probe, so that nothing waits for this drive again.
            self._on_failure(f"The primary store {self._layout.root} has failed: {describe_os_error(fault)}.")
        return RunOutcome.DONE if fault is None else RunOutcome.FAILED

    def _check_place(self) -> None:
        """React if the path of the primary store no longer leads to the directory that the node runs on."""
        root = self._replicas.primary
        try:
            is_in_place, has_store = call_on_drive(root, self._look_at_place)
        except OSError:
            return  # The probes find a drive that hangs.
        if self._thread.is_stopping:
            return
        was_absent, self._is_absent = self._is_absent, not is_in_place
        if has_store and self._can_recover():
            self._on_failure(f"Another directory has taken the place of the primary store {root}.")
        elif has_store:
            self._on_displaced()
        elif self._is_absent and not was_absent:
            logger.error("The primary store was unmounted or moved; put it back", extra={"path": str(root)})

    def _look_at_place(self, root: Path) -> tuple[bool, bool]:
        """Return whether the primary store is at its path, and whether a store in another directory is."""
        # In this order, a primary store that returns between the two calls is not taken for another one.
        was_in_place = self._primary.is_in_place()
        has_store = not was_in_place and (root / IDENTITY_FILE).exists() and not self._primary.is_in_place()
        return was_in_place, has_store

    def _primary_fault(self, *, probe: bool) -> OSError | None:
        try:
            self._replicas.synchronize()
            call_on_drive(self._layout.root, self._require_files)
            if self._probe is None and (probe or self._failed_rounds):
                self._probe = DriveCall(
                    self._layout.root, partial(self._probe_primary, has_failed=self._failed_rounds > 0)
                )
            if self._probe is not None:
                # A slow probe stays in flight for later rounds, and does not block other calls to the drive.
                if not self._probe.is_done(1.0):
                    return DriveTimeout()
                finished, self._probe = self._probe, None
                if (error := finished.outcome(0)) is not None:
                    return error
        except OSError as error:
            return None if error.errno in (errno.ENOSPC, errno.EDQUOT) else error
        with contextlib.suppress(OSError):
            self.share_changed_files()
        return None

    def _probe_primary(self, path: Path, *, has_failed: bool) -> None:
        """Probe the primary store, but write to it only if the database has done so, because that costs flushes."""
        if self._log.is_untouched() and not has_failed:
            probe_without_writing(path)
        else:
            probe_writes(path)

    def _require_files(self, _: Path) -> None:
        layout = self._layout
        for path in (layout.identity, *([layout.control_file] if self.has_database else [])):
            if not path.exists():
                raise OSError(errno.ENOENT, f"the file {path.relative_to(layout.root)} is gone")

    def _can_recover(self) -> bool:
        """Return whether opening the stores again would help. Otherwise the node serves what it still can."""
        record = self._replicas.record
        # Do not fail over if all drives stall together, as under heavy load.
        ids = {Path(path): store_id for store_id, path in record.stores.items()}

        def probe(path: Path) -> None:
            with pin_store(path, ids[path]) as store:
                probe_writes(store)

        probes = call_on_drives(self._replicas.usable().keys() - {self._layout.root}, probe)
        working = [path for path, error in probes.items() if error is None]
        mirrors = (Path(record.stores[store_id]) for store_id in record.mirrors.values())
        return len(working) >= record.quorum and (not self.has_database or any(path in working for path in mirrors))
