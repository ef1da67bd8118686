"""Keeps the embedded database mirrored: a thread that builds, watches, replaces and checks its mirrors.

The invariant is that every mirror in the node's record holds every acknowledged commit. Commits therefore wait for
all of them, a mirror is recorded only after commits wait for it, and it is taken out of the record before they stop.
"""

from __future__ import annotations

import errno
import logging
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

import psycopg

from anvil.s3.backoff import Backoff
from anvil_durability.databases.mirrors.directory import MirrorDirectory
from anvil_durability.databases.mirrors.mirror import MIN_WAL_BYTES, Mirror, MirrorLost
from anvil_durability.databases.mirrors.placement import MirrorPlacement
from anvil_durability.databases.mirrors.primary import PrimaryDamaged, PrimaryServer, WalProgress
from anvil_durability.databases.mirrors.primary_check import PrimaryCheck
from anvil_durability.databases.mirrors.status import DatabaseStatus
from anvil_durability.databases.wal_activity import WalActivity
from anvil_durability.drive_calls import call_on_drive, describe_os_error
from anvil_durability.storage_layout import StorageLayout
from dataplane.runtime.daemon_thread import start_in_daemon
from dataplane.runtime.failpoints import hit
from dataplane.runtime.periodic_thread import PeriodicThread, RunOutcome
from dataplane.shards.store.pinned_directory import pin_store

logger = logging.getLogger("anvil_durability.databases.mirrors.mirror_set")

_BUSY_TICK_SECONDS = 0.1
_TICK_SECONDS = 1.0
_IDLE_SECONDS = 4.0
"""The interval at which the server is polled while it writes no WAL."""
_SIZE_SECONDS = 30.0
_SLACK_BYTES = 64 << 20
_COOLDOWN = Backoff(first_seconds=2.0, factor=2.0, max_seconds=600.0)


@dataclass(frozen=True, slots=True)
class MirrorStoreInfo:
    """The device, free space and mirrors of a store that responds and accepts writes."""

    device: int
    free_bytes: int
    mirrors: Sequence[MirrorDirectory]
    """The mirror directories in it, including those that are no longer in use."""
    store_id: str | None


class MirrorStores(Protocol):
    """The interface to the node's stores and the node record that is saved on them."""

    def usable(self) -> Mapping[Path, MirrorStoreInfo]: ...

    def record_mirrors(self, mirrors: Sequence[MirrorDirectory]) -> None:
        """Durably record that exactly these mirrors are current. Raises OSError."""

    def notices(self) -> Sequence[str]: ...


@dataclass(frozen=True, slots=True)
class MirrorMaintenance:
    """The settings for building, replacing and checking mirrors.

    A management command that starts the database omits these settings, and only streams WAL to the current mirrors.
    """

    placement: MirrorPlacement
    retained_wal_bytes: int
    scrub_interval_seconds: float
    on_failure: Callable[[str], None]
    """A callback that receives a message when the database can no longer run on its store."""
    on_damage: Callable[[str], None] | None
    """A callback for when the database is damaged and a mirror could replace it, or None if that was already tried."""


class MirrorSet:
    """Supervises the mirrors of the embedded database in a background thread.

    Pass the mirrors that the server's configuration names. Call `start()` after starting the server, and `stop()` last.
    """

    def __init__(
        self,
        layout: StorageLayout,
        primary: PrimaryServer,
        current: Sequence[MirrorDirectory],
        stores: MirrorStores,
        upkeep: MirrorMaintenance | None,
        *,
        publishes: bool = True,
    ) -> None:
        """Create the set. With `publishes`, it writes its status to `run/database.json`."""
        self._publishes = publishes
        self._layout = layout
        self._primary = primary
        self._stores = stores
        self._maintenance = upkeep
        self._target_count = upkeep.placement.wanted_mirrors(layout.root) if upkeep else len(current)
        self._mirrors = [Mirror(files, primary, is_current=True) for files in current]
        self._check = PrimaryCheck(primary)
        self._is_checked = bool(self._target_count) or primary.is_replicated
        self._log = WalActivity(layout.postgres)
        self._polled_at = float("-inf")
        self._is_configured = False
        self._slots_are_clean = False
        self._is_recorded = True
        """Whether the list of mirrors recorded on the stores is known to match `current()`."""
        self._faults: dict[Path, _Fault] = {}
        self._deletions: dict[MirrorDirectory, Future[None]] = {}
        self._needed_bytes = 0
        self._size = 0, float("-inf")
        self._published: DatabaseStatus | None = None
        self._complete = threading.Event()
        self._thread = PeriodicThread(
            "mirrors",
            self._round,
            0.0,  # The first round starts at once, and each round sets the next interval.
            logger=logger,
            failure_message="Supervision of the database's mirrors failed",
            on_stop=self._close,
        )

    def start(self) -> None:
        self._thread.start()

    @property
    def damage(self) -> str:
        return self._check.damage

    def current(self) -> list[MirrorDirectory]:
        return [mirror.files for mirror in self._mirrors if mirror.is_current]

    def positions(self) -> dict[MirrorDirectory, int]:
        """Return the WAL position that each current mirror has received."""
        return {mirror.files: mirror.received for mirror in tuple(self._mirrors) if mirror.is_current}

    def lasting_problems(self) -> tuple[str, ...]:
        """Return the status's problems, unless they only reflect that the first mirrors are still being built."""
        is_first_build = not self._complete.is_set() and not any(each.is_stalled for each in tuple(self._mirrors))
        return () if is_first_build and not self._faults and not self._check.damage else self.status().problems

    def wait_until_complete(self, timeout_seconds: float) -> None:
        """Wait until all mirrors are current or no more of them can be built."""
        self._complete.wait(timeout_seconds)

    def cancel_backups(self) -> None:
        """End base backups and checks, which would delay the shutdown of the server."""
        self._maintenance = None
        self._primary.cancel_backups()

    def stop(self) -> None:
        """End the thread and with it the receivers. A thread that is stuck on a hung drive is abandoned."""
        self._thread.stop()
        self.cancel_backups()
        self._thread.stop(wait_seconds=3.0)
        for mirror in tuple(self._mirrors):
            mirror.kill_receiver()

    def _round(self) -> RunOutcome:
        try:
            self._tick(self._thread.interval_seconds)
        except psycopg.Error as error:  # The server is restarting, so nothing is being committed.
            self._check.note_error(error)
            return RunOutcome.FAILED
        except OSError as error:
            logger.warning("Cannot update the database's mirrors", extra={"reason": describe_os_error(error)})
            self._fail_if_drive_full(error)
            return RunOutcome.FAILED
        finally:
            is_busy = any(mirror.is_starting for mirror in self._mirrors)
            self._thread.interval_seconds = _BUSY_TICK_SECONDS if is_busy else _TICK_SECONDS
            self._report()
        return RunOutcome.DONE

    def _close(self) -> None:
        for mirror in self._mirrors:
            mirror.close()
        self._primary.close()

    def _fail_if_drive_full(self, error: OSError) -> None:
        """Report a failure if commits wait for a stalled mirror and the database's drive is too full to drop it.

        At this point, deleting the ballast (a file that reserves space) has not helped.
        """
        is_blocked = any(mirror.is_awaited and mirror.is_stalled for mirror in self._mirrors)
        if error.errno in (errno.ENOSPC, errno.EDQUOT) and is_blocked and (upkeep := self._maintenance) is not None:
            upkeep.on_failure(f"The primary store {self._layout.root} is full.")

    def _tick(self, elapsed_seconds: float) -> None:
        """Run one round of supervision.

        `elapsed_seconds` is the intended pause before this call, so that time during which the whole process was
        suspended does not count as a stall.
        """
        upkeep = self._maintenance
        if self._is_idle():
            return
        progress = self._primary.progress()
        self._polled_at = time.monotonic()
        for mirror in tuple(self._mirrors):
            try:
                mirror.follow(progress, elapsed_seconds)
            except MirrorLost as error:
                self._discard(mirror, str(error))
            except PrimaryDamaged as error:
                self._check.damage = str(error)
        self._release([mirror for mirror in self._mirrors if mirror.is_awaited and mirror.is_stalled])
        if not self._is_recorded:
            self._record(self.current())
        if upkeep is not None:
            self._maintain(upkeep, progress)

    def _is_idle(self) -> bool:
        if not self._is_checked and not self._mirrors and self._slots_are_clean:
            self._primary.close()
            self._delete_unused()
            return True
        is_settled = self._slots_are_clean and self._is_recorded and all(mirror.is_settled for mirror in self._mirrors)
        return self._log.is_untouched() and is_settled and time.monotonic() - self._polled_at < _IDLE_SECONDS

    def _maintain(self, upkeep: MirrorMaintenance, progress: WalProgress) -> None:
        if self._target_count and not self._is_configured:
            self._primary.limit_retained_wal(upkeep.retained_wal_bytes)
            self._is_configured = True
        if self._is_checked:
            self._check.run(progress.checksum_failures, upkeep.scrub_interval_seconds)
        for mirror in self._mirrors:
            self._promote(mirror)
            if not self._check.damage:
                mirror.maintain(upkeep.scrub_interval_seconds, upkeep.retained_wal_bytes)
        if not self._check.damage:
            self._place_mirrors(upkeep.placement)
            self._delete_unused()
        unused_slots = progress.slots.keys() - {mirror.files.id for mirror in self._mirrors}
        for mirror_id in unused_slots:
            self._primary.drop_slot(mirror_id)
        self._slots_are_clean = not unused_slots
        if all(mirror.is_current for mirror in self._mirrors):
            self._complete.set()

    def _promote(self, mirror: Mirror) -> None:
        if not mirror.is_awaited and mirror.may_be_awaited:
            awaited = [other.files.id for other in self._mirrors if other.is_awaited]
            self._primary.wait_for([*awaited, mirror.files.id])
            mirror.begin_awaiting(is_first=not self.current())
        elif not mirror.is_current and mirror.has_every_commit:
            hit("mirror.caught_up")
            mirror.is_current = True
            self._record(self.current())
            self._faults.pop(mirror.files.store, None)
            logger.info("Database mirror is current", extra={"path": str(mirror.files.store)})

    def _record(self, mirrors: Sequence[MirrorDirectory]) -> None:
        self._is_recorded = False
        self._stores.record_mirrors(mirrors)
        self._is_recorded = True

    def _release(self, mirrors: Sequence[Mirror]) -> None:
        """Record that these mirrors are no longer current, then stop commits from waiting for them."""
        if not any(mirror.is_awaited for mirror in mirrors):
            return
        others = [mirror for mirror in self._mirrors if mirror not in mirrors]
        self._record([mirror.files for mirror in others if mirror.is_current])
        for mirror in mirrors:
            mirror.is_current = False
        hit("mirror.unrecorded")
        self._primary.wait_for([mirror.files.id for mirror in others if mirror.is_awaited])
        for mirror in mirrors:
            mirror.is_awaited = False
            if mirror.is_stalled:
                extra = {"path": str(mirror.files.store), "reason": mirror.reason}
                logger.error("Database mirror is behind; commits go on without it", extra=extra)

    def _discard(self, mirror: Mirror, fault: str = "") -> None:
        self._release([mirror])
        mirror.close()
        self._mirrors.remove(mirror)
        if fault:
            logger.error("Database mirror lost", extra={"path": str(mirror.files.store), "reason": fault})
            self._note_fault(mirror.files.store, fault)

    def _note_fault(self, store: Path, reason: str) -> None:
        earlier = self._faults.get(store)
        seconds = _COOLDOWN.next_seconds(earlier.cooldown_seconds if earlier else 0.0)
        self._faults[store] = _Fault(reason, seconds, time.monotonic() + seconds)

    def _place_mirrors(self, placement: MirrorPlacement) -> None:
        """Build mirrors on the best stores, and discard the others once those are current."""
        usable = self._stores.usable()
        healthy = [mirror for mirror in self._mirrors if not mirror.needs_replacement]
        occupied = [mirror.files.store for mirror in sorted(healthy, key=lambda mirror: not mirror.is_current)]
        devices = {path: room.device for path, room in usable.items() if path in occupied or self._is_free(path)}
        # A drive that is slow for a moment keeps its mirror. It counts as a device of its own meanwhile.
        devices |= {path: -1 - number for number, path in enumerate(occupied) if path not in usable}
        used = [usable[self._layout.root].device] if self._layout.root in usable else []
        chosen = placement.choose(self._target_count, devices, occupied, used)
        if not set(chosen) <= set(occupied):
            # A store with room for the next base backup is better, but a tight one is better than no mirror.
            size_bytes = self._database_bytes()
            for needed_bytes in (2 * size_bytes + MIN_WAL_BYTES + _SLACK_BYTES, size_bytes + _SLACK_BYTES):
                with_space = {
                    path: device
                    for path, device in devices.items()
                    if path in occupied or usable[path].free_bytes >= needed_bytes
                }
                chosen, self._needed_bytes = (
                    placement.choose(self._target_count, with_space, occupied, used),
                    needed_bytes,
                )
                if len(chosen) == self._target_count:
                    break
        for store in (path for path in chosen if path not in occupied):
            self._build(store, usable[store].store_id)
        if sum(files.store in chosen for files in self.current()) >= self._target_count:
            for mirror in [mirror for mirror in self._mirrors if mirror.files.store not in chosen]:
                self._discard(mirror, mirror.reason if mirror.needs_replacement else "")

    def _database_bytes(self) -> int:
        """Return the size of the database. The result is cached, because measuring it examines every file."""
        size_bytes, measured_at = self._size
        if time.monotonic() - measured_at >= _SIZE_SECONDS:
            size_bytes = self._primary.size_bytes()
            self._size = size_bytes, time.monotonic()
        return size_bytes

    def _is_free(self, store: Path) -> bool:
        """Return whether a new mirror may be built on the store now."""
        if store == self._layout.root or any(mirror.files.store == store for mirror in self._mirrors):
            return False
        return store not in self._faults or time.monotonic() >= self._faults[store].until

    def _build(self, store: Path, store_id: str | None) -> None:
        files = MirrorDirectory.new(store)

        def create(path: Path) -> None:
            # Later writes need no pin, because no other store has a directory with the mirror's random id.
            with pin_store(path, store_id) as pinned:
                MirrorDirectory(pinned, files.id).create()

        try:
            call_on_drive(store, create, 2.0)
        except OSError as error:
            self._note_fault(store, describe_os_error(error))
        else:
            self._mirrors.append(Mirror(files, self._primary, is_current=False))
            logger.info("Building a database mirror", extra={"path": str(store)})

    def _delete_unused(self) -> None:
        """Delete old mirrors, except while the first new one is built: until then they are better than nothing."""
        if not self.current() and any(mirror.is_starting for mirror in self._mirrors):
            return
        in_use = {mirror.files for mirror in self._mirrors}
        found = {files for room in self._stores.usable().values() for files in room.mirrors}
        self._deletions = {files: job for files, job in self._deletions.items() if not job.done()}
        for files in found - in_use - self._deletions.keys():
            self._deletions[files] = start_in_daemon("mirror-job", files.delete)

    def _report(self) -> None:
        upkeep = self._maintenance
        if upkeep is None:
            return
        if self._check.damage and self.current() and upkeep.on_damage is not None:
            upkeep.on_damage(self._check.damage)
        status = self.status()
        if self._publishes and status != self._published:
            try:
                call_on_drive(self._layout.root, lambda _: status.write(self._layout))
            except OSError:
                return  # The primary store's monitor reports this failure.
            self._published = status

    def status(self) -> DatabaseStatus:
        mirrors = tuple(mirror.status() for mirror in tuple(self._mirrors))
        failing = (
            f"The mirror on {mirror.files.store} is current, but cannot be renewed or checked: {mirror.reason}."
            for mirror in tuple(self._mirrors)
            if mirror.is_current and mirror.needs_replacement
        )
        unrecorded = "" if self._is_recorded else "The list of the database's mirrors cannot be written to the stores."
        problems = tuple(filter(None, (self._damage_problem(), self._shortage_problem(), unrecorded, *failing)))
        needed_bytes = self._needed_bytes if len(self.current()) < self._target_count else 0
        return DatabaseStatus(
            str(self._layout.root), self._target_count, mirrors, problems, tuple(self._stores.notices()), needed_bytes
        )

    def _damage_problem(self) -> str:
        if not self._check.damage:
            return ""
        return (
            f"The embedded database on {self._layout.root} is damaged ({self._check.damage}), and no mirror has "
            f"replaced it. {self._primary.damage_advice}"
        )

    def _shortage_problem(self) -> str:
        count = len(self.current())
        if count >= self._target_count:
            return ""
        sentences = [f"The embedded database has {count} of {self._target_count} current mirrors."]
        others = [mirror for mirror in tuple(self._mirrors) if not mirror.is_current]
        for mirror in others:
            state = f"is behind: {mirror.reason}" if mirror.is_stalled else "is being built"
            sentences.append(f"The mirror on {mirror.files.store} {state}.")
        if count + sum(not mirror.needs_replacement for mirror in others) < self._target_count:
            sentences += [f"The mirror on {path} failed: {fault.reason}." for path, fault in dict(self._faults).items()]
            room = f" with {self._needed_bytes >> 20} MiB free" if self._needed_bytes else ""
            sentences.append(f"Another mirror needs a working store{room}: replace the failed drive or free space.")
        return " ".join(sentences)


@dataclass(frozen=True, slots=True)
class _Fault:
    """The reason why the last mirror on a store failed, and the cooldown before another is built there."""

    reason: str
    cooldown_seconds: float
    until: float
