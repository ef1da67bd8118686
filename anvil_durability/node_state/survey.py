"""Reads all storage paths of a node and finds its newest record and its primary store. Nothing is changed."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from anvil_durability.block_devices import drive_type_of
from anvil_durability.databases.mirrors.directory import MirrorDirectory
from anvil_durability.databases.postgres import is_initialized
from anvil_durability.drive_calls import DriveTimeout, call_on_drives, describe_os_error, probe_writes
from anvil_durability.node_state.record import NodeRecord, read_record
from anvil_durability.storage_layout import NESTED_STORE, StorageLayout
from dataplane.contracts.storage import DriveType
from dataplane.shards.store.file_systems import device_of
from dataplane.shards.store.identity import IDENTITY_FILE, NotAStore, read_identity
from dataplane.shards.store.pinned_directory import PinnedDirectory, pin_store


@dataclass(frozen=True, slots=True)
class StoragePathInfo:
    """The result of inspecting one storage path."""

    store_id: str | None
    """The store's ID, or None if the path has no readable `store.json`."""
    record: NodeRecord | None
    is_outdated: bool
    """Whether an attempt to write a newer record to the store has failed."""
    has_identity: bool
    has_database: bool
    was_used: bool
    """Whether a node has ever been started on this path."""
    device: int
    free_bytes: int
    is_read_only: bool
    has_nested_store: bool = False


def inspect_path(path: Path) -> StoragePathInfo:
    """Inspect a storage path. Raises OSError, or `StorageError` if it uses the format of a later version."""
    layout, space = StorageLayout(path), os.statvfs(path)
    try:
        store_id: str | None = read_identity(path).id
    except NotAStore:
        store_id = None
    record, is_outdated = read_record(path)
    return StoragePathInfo(
        store_id=store_id,
        record=record,
        is_outdated=is_outdated,
        has_identity=layout.node.exists(),
        has_database=is_initialized(layout.postgres),
        was_used=record is not None or layout.node.exists() or (path / IDENTITY_FILE).exists(),
        device=device_of(path),
        free_bytes=space.f_bavail * space.f_frsize,
        is_read_only=bool(space.f_flag & os.ST_RDONLY),
        has_nested_store=store_id is None and os.access(path / NESTED_STORE / IDENTITY_FILE, os.F_OK),
    )


@dataclass(frozen=True, slots=True)
class StorageSurvey:
    paths: Sequence[Path]
    found: Mapping[Path, StoragePathInfo]
    """The paths that exist and respond."""
    faults: Mapping[Path, OSError]
    """The paths that cannot be read, or were probed and cannot be written."""
    owners: Mapping[Path, str]
    """The ID of the node that each path belongs to, if known."""
    node_id: str | None
    record: NodeRecord | None
    """The newest record of the node. There is none before its first start with a version that writes records."""
    is_continuous: bool = False
    """Whether `record` comes from a node that is still running, so that no absent store can have a newer one."""

    def path_of(self, store_id: str) -> Path | None:
        return next((path for path, facts in self.found.items() if facts.store_id == store_id), None)

    @property
    def records(self) -> dict[Path, NodeRecord]:
        """The node's records on its stores."""
        return {
            path: facts.record
            for path, facts in self.found.items()
            if facts.record is not None and facts.record.node_id == self.node_id and facts.store_id is not None
        }

    @property
    def primary(self) -> Path | None:
        """The primary store, or None if it is absent or an older drive is in its place."""
        if self.record is None:
            used = [path for path, facts in self.found.items() if facts.has_identity]
            made = [path for path, facts in self.found.items() if facts.has_database]
            return next(iter(used or made), None) or self.initial_primary
        path = self.path_of(self.record.primary)
        own = self.records.get(path) if path is not None else None
        return path if own is None or own.generation_id == self.record.generation_id else None

    @property
    def initial_primary(self) -> Path:
        """The primary store of a new node: the first path, or the first one on an SSD if that is on an HDD."""
        types = {path: self._drive_type(path) for path in self.paths}
        ssds = [path for path in self.paths if types[path] == DriveType.SSD]
        first = self.paths[0]
        # An operator may have prepared the first path with a saved server key.
        if ssds and types[first] == DriveType.HDD and not StorageLayout(first).secret_encryption_key.parent.exists():
            return ssds[0]
        return first

    def _drive_type(self, path: Path) -> str:
        """Return the type of the drive that holds a path, or that will hold it once it has been created."""
        if path in self.found:
            return drive_type_of(self.found[path].device)
        if path in self.faults and not isinstance(self.faults[path], FileNotFoundError):
            return ""
        return next((drive_type_of(parent.stat().st_dev) for parent in path.parents if parent.exists()), "")

    @property
    def witnesses(self) -> list[Path]:
        """The stores whose record counts towards the quorum."""
        records, newest = self.records, self.record
        return [
            path
            for path, record in records.items()
            if newest is not None
            and self.found[path].store_id in newest.stores
            and (not self.found[path].is_outdated or record.rank < newest.rank)
        ]

    @property
    def quorum(self) -> int:
        """The number of stores that show the latest state.

        A running node continues on half of two or four stores. A node that starts on the other half could not know.
        """
        assert self.record is not None
        is_half_enough = self.is_continuous or not self.record.database or self.has_every_copy
        return self.record.quorum if is_half_enough else len(self.record.stores) // 2 + 1

    @property
    def has_quorum(self) -> bool:
        return self.record is not None and len(self.witnesses) >= self.quorum

    @property
    def has_every_copy(self) -> bool:
        """Whether the primary store and all current mirrors are present. No other store can have run the database."""
        assert self.record is not None
        present = {self.found[path].store_id for path in self.witnesses}
        return {self.record.primary, *self.record.mirrors.values()} <= present

    @property
    def current_mirrors(self) -> list[MirrorDirectory]:
        """The mirrors that are listed in the record and whose stores are present."""
        listed = self.record.mirrors.items() if self.record is not None else ()
        return [MirrorDirectory(path, mirror_id) for mirror_id, store in listed if (path := self.path_of(store))]

    @property
    def diverged_stores(self) -> list[Path]:
        """The stores that were primary in a history which the newest record does not continue."""
        return [
            path
            for path, record in self.records.items()
            if self.record is not None and self.record.conflicts_with(record, self.found[path].store_id or "")
        ]

    def record_at_present_paths(self, *, new_epoch: bool = False) -> NodeRecord:
        """Return the newest record with the paths at which its stores are now."""
        assert self.record is not None
        present = {store_id: path for store_id in self.record.stores if (path := self.path_of(store_id))}
        # An absent store stays listed at its old path, unless another store now uses that path.
        stores = {
            store_id: str(present.get(store_id, path))
            for store_id, path in self.record.stores.items()
            if store_id in present or Path(path) not in present.values()
        }
        return self.record.changed(stores=stores, epoch=self.record.epoch + new_epoch)

    def pin(self, path: Path) -> PinnedDirectory:
        """Open the directory that was inspected at `path`. Raises OSError if another store has taken its place."""
        return pin_store(path, self.found[path].store_id if path in self.found else None)

    def describe_lost_database(self) -> str:
        """Return a sentence that says where the embedded database should be."""
        assert self.record is not None
        if self.primary is None or self.primary in self.faults:
            return f"The embedded database was on {self.describe_absence(self.record.primary)}."
        return f"The embedded database is missing from {StorageLayout(self.primary).postgres}."

    def describe_absence(self, store_id: str) -> str:
        """Describe why a store of the record cannot be used, starting with its path."""
        assert self.record is not None
        path = self.path_of(store_id) or Path(self.record.stores[store_id])
        if path in self.faults:
            reason = describe_os_error(self.faults[path])
        elif path not in self.paths:
            reason = "not in STORAGE_PATH"
        elif self.found[path].store_id != store_id:
            reason = "another store is there" if self.found[path].store_id else "not mounted, or emptied"
        else:
            reason = "its files are outdated or missing"
        return f"{path} ({reason})"


def survey_storage(
    paths: Sequence[Path], timeout_seconds: float, *, probe: bool = False, last_record: NodeRecord | None = None
) -> StorageSurvey:
    """Inspect the storage paths. With `probe`, also test that the stores are writable. Raises `StorageError`.

    `last_record` is the last record known to a running process. It may be newer than any on the remaining stores.
    """
    outcomes = call_on_drives(paths, inspect_path, timeout_seconds)
    found = {path: facts for path, facts in outcomes.items() if isinstance(facts, StoragePathInfo)}
    faults = {path: error for path, error in outcomes.items() if isinstance(error, OSError)}
    if probe:
        stores = [path for path, facts in found.items() if facts.store_id is not None]
        faults |= {
            path: error for path, error in call_on_drives(stores, probe_writes, timeout_seconds).items() if error
        }
        found = {path: facts for path, facts in found.items() if not isinstance(faults.get(path), DriveTimeout)}
    owners = {path: owner for path, facts in found.items() if (owner := _owner(path, facts))}
    # A drive that was moved here from another node has that node's record, but not its identity.
    node_id = next((owners[path] for path in sorted(owners, key=lambda path: not found[path].has_identity)), None)
    node_id = last_record.node_id if last_record else node_id
    records = [last_record, *(facts.record for facts in found.values())]
    own = [record for record in records if record is not None and record.node_id == node_id]
    newest = max(own, key=lambda record: record.rank, default=None)
    return StorageSurvey(paths, found, faults, owners, node_id, newest, is_continuous=last_record is not None)


def _owner(path: Path, facts: StoragePathInfo) -> str | None:
    if facts.record is not None:
        return facts.record.node_id
    if not facts.has_identity:
        return None
    from anvil_durability.node_state.stores import stored_node_id  # noqa: PLC0415 - loads the cryptography library

    return stored_node_id(StorageLayout(path))
