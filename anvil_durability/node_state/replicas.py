"""Keeps the node record and the shares of the node's secrets up to date on all stores.

The record names the primary store and the current database mirrors. When a former primary store returns, its outdated
database and secrets are set aside.
"""

from __future__ import annotations

import errno
import shutil
import threading
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from anvil_durability.databases.ballast import free_ballast_if_needed
from anvil_durability.databases.mirrors.directory import MirrorDirectory
from anvil_durability.databases.mirrors.mirror_set import MirrorStoreInfo
from anvil_durability.databases.mirrors.placement import tolerated_losses
from anvil_durability.drive_calls import DriveTimeout, call_on_drive, call_on_drives, probe_writes
from anvil_durability.node_state.node_files import retire_primary, set_aside
from anvil_durability.node_state.record import RECOVERY_DIRECTORY, REPLICATED, NodeRecord, write_record
from anvil_durability.node_state.secret_shares import NodeFiles, ShareSet, read_shares, split_files, write_share
from anvil_durability.node_state.survey import StoragePathInfo, inspect_path
from anvil_durability.storage_layout import StorageLayout
from dataplane.runtime.failpoints import hit
from dataplane.shards.store.durable_directory import sync_directory
from dataplane.shards.store.pinned_directory import pin_store

_TIMEOUT_SECONDS = 3.0
"""Commits wait this long when a mirror must be taken out of the record and a drive has just begun to hang."""
_SLOW_STORE_SECONDS = 30.0


class SplitBrainError(OSError):
    """A store has served as primary independently, so its node record has diverged from the current one."""


@dataclass(frozen=True, slots=True)
class _Replica:
    """The state of a store after a synchronization."""

    room: MirrorStoreInfo
    share_names: frozenset[str] = frozenset()
    set_aside: Sequence[Path] = field(default_factory=tuple)


class NodeStateReplicas:
    """The copies of the node record and the secret shares on the node's stores.

    This is the only writer of the record while the node runs. It is thread-safe.
    """

    def __init__(self, record: NodeRecord, paths: Sequence[Path], *, is_command: bool = False) -> None:
        """Manage the copies on the stores in `paths`. If `is_command` is true, only the record is written."""
        self._paths = paths
        self.record = record
        self.faults: Mapping[Path, OSError] = {}
        """The stores that the last synchronization did not reach."""
        self._is_command = is_command
        self._replicas: Mapping[Path, _Replica] = {}
        self._slow_since: Mapping[Path, float] = {}
        self._split: ShareSet | None = None
        self._found_empty = set(paths)
        """The stores that lacked the record's directory at the last check."""
        self._lock = threading.Lock()
        self._is_closed = False

    @property
    def primary(self) -> Path:
        return Path(self.record.stores[self.record.primary])

    def synchronize(self, timeout_seconds: float = _TIMEOUT_SECONDS) -> None:
        """Bring every store that responds up to date. Raises OSError if the primary store is not among them."""
        with self._lock:
            self._synchronize(timeout_seconds)

    def share(self, files: NodeFiles, timeout_seconds: float = _TIMEOUT_SECONDS) -> None:
        """Replace the shares on the stores by shares of `files`. Raises OSError like `synchronize`."""
        with self._lock:
            paths = [Path(path) for path in self.record.stores.values()]
            if len(paths) > 1:
                names = [name for replica in self._replicas.values() for name in replica.share_names]
                self._split = split_files(files, self.record.node_id, paths, names)
                self._synchronize(timeout_seconds)

    def record_mirrors(self, mirrors: Sequence[MirrorDirectory]) -> None:
        """Record that exactly these mirrors are current. Raises OSError.

        Mirrors also stall when the primary store fails. They stay in the record then, because they will be needed.
        """
        call_on_drive(self.primary, self._require_working_database, _TIMEOUT_SECONDS)
        with self._lock:
            ids = {Path(path): store_id for store_id, path in self.record.stores.items()}
            if not self._is_closed and self.record.cluster != REPLICATED:
                self.record = self.record.changed(mirrors={mirror.id: ids[mirror.store] for mirror in mirrors})
            self._synchronize(_TIMEOUT_SECONDS)
            self._require_enough_copies()

    def record_replication(self) -> None:
        """Record that Patroni manages the database, so that it is never rebuilt from a mirror. Raises OSError."""
        with self._lock:
            self.record = self.record.changed(cluster=REPLICATED, database="", mirrors={})
            self._synchronize(_SLOW_STORE_SECONDS)
            self._require_enough_copies()

    def usable(self) -> Mapping[Path, MirrorStoreInfo]:
        return {path: replica.room for path, replica in self._replicas.items()}

    def notices(self) -> Sequence[str]:
        return [
            f"{folder} holds a database or mirror that was replaced and is not used. After `anvil recover` or an "
            "accepted loss it may be the only copy of later writes (docs/operate/recover.md); otherwise delete it."
            for replica in self._replicas.values()
            for folder in replica.set_aside
        ]

    def close(self) -> NodeRecord:
        """Refuse all further changes, and return the last record."""
        with self._lock:
            self._is_closed = True
            return self.record

    def _require_enough_copies(self) -> None:
        """Raise OSError if slow stores leave so few copies of the node record that a recovery could miss it.

        Absent stores do not cause an error.
        """
        count = len(self.record.stores)
        needed = min(count - self.record.quorum + 1, count - tolerated_losses(count))
        if len(self._replicas) < needed:
            for path, since in self._slow_since.items():
                if time.monotonic() - since < _SLOW_STORE_SECONDS:
                    raise self.faults[path]

    def _require_working_database(self, path: Path) -> None:
        with pin_store(path, self.record.primary) as store:
            StorageLayout(store).control_file.stat()
            free_ballast_if_needed(StorageLayout(store).postgres)
            probe_writes(store)

    def _synchronize(self, timeout_seconds: float) -> None:
        if self._is_closed:
            raise OSError(errno.ESHUTDOWN, "the node is stopping")
        record, split, primary = self.record, self._split, self.primary
        ids = {Path(path): store_id for store_id, path in record.stores.items() if Path(path) in self._paths}
        holders = {path for path, replica in self._replicas.items() if split and split.name in replica.share_names}

        def update(path: Path) -> _Replica:
            with pin_store(path, ids[path]) as store:
                return self._update(store, ids[path], record, split, is_everywhere=holders == ids.keys())

        outcomes = call_on_drives([path for path in ids if path != primary], update, timeout_seconds)
        outcomes |= call_on_drives([primary], update, timeout_seconds)
        self._replicas = {path: found for path, found in outcomes.items() if isinstance(found, _Replica)}
        self.faults = {path: error for path, error in outcomes.items() if isinstance(error, OSError)}
        slow = (path for path, error in self.faults.items() if isinstance(error, DriveTimeout))
        self._slow_since = {path: self._slow_since.get(path, time.monotonic()) for path in slow}
        if primary in self.faults:
            raise self.faults[primary]

    def _update(
        self, path: Path, store_id: str, record: NodeRecord, split: ShareSet | None, *, is_everywhere: bool
    ) -> _Replica:
        """Update the store at the pinned `path`. The paths in the result are not pinned."""
        facts, layout = inspect_path(path), StorageLayout(Path(str(path)))
        if facts.record is not None and record.conflicts_with(facts.record, store_id):
            raise SplitBrainError(errno.EEXIST, "it has run the database without the other stores")
        if facts.is_read_only:
            raise OSError(errno.EROFS, "it is mounted read-only")
        if not self._is_command:
            self._make_directory(path)
            _retire(path, facts, record, is_primary=store_id == record.primary)
        if facts.record != record or facts.is_outdated:
            write_record(path, record)
            hit("node.record_written")
        mirrors = [MirrorDirectory(layout.root, mirror.id) for mirror in MirrorDirectory.all_in(path)]
        room = MirrorStoreInfo(facts.device, facts.free_bytes, mirrors, store_id)
        if self._is_command:
            return _Replica(room)
        shares = read_shares(path)
        if split is not None:
            write_share(path, split, shares, is_everywhere=is_everywhere)
        names = frozenset([*shares, *([split.name] if split else [])])
        return _Replica(room, names, sorted(layout.set_aside.iterdir()) if layout.set_aside.is_dir() else ())

    def _make_directory(self, path: Path) -> None:
        """Create the record's directory if it is missing.

        Raises OSError instead when its loss is first detected, because the store may be in the process of being
        deleted.
        """
        if not (path / RECOVERY_DIRECTORY).is_dir():
            if path not in self._found_empty:
                self._found_empty.add(Path(str(path)))
                raise OSError(errno.ENOENT, f"its directory {RECOVERY_DIRECTORY} is gone")
            (path / RECOVERY_DIRECTORY).mkdir(mode=0o700)
            sync_directory(path)
        self._found_empty.discard(path)


def _retire(path: Path, facts: StoragePathInfo, record: NodeRecord, *, is_primary: bool) -> None:
    """Set aside a store's outdated files: those of a former primary, and mirrors that predate an accepted data loss."""
    if not is_primary:
        if facts.has_identity or facts.has_database:
            retire_primary(path)
        if StorageLayout(path).restoring.exists():
            shutil.rmtree(StorageLayout(path).restoring)
    if facts.record is not None and facts.record.epoch < record.epoch:
        # The operator has accepted a loss since, and such a mirror may be the only copy of what was lost.
        set_aside(path, [mirror.path for mirror in MirrorDirectory.all_in(path) if mirror.id not in record.mirrors])
