"""The steps of `anvil recover` on one node.

Each run reports what the node's stores hold. The run that completes the reports restores the snapshot. Every step is
a transaction that can be repeated, and the last one drops the staging tables, so a killed run is simply run again.
"""

from __future__ import annotations

import socket
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime

from psycopg import IsolationLevel

from anvil_durability.backup.rows.snapshot import Connection, open_connection
from anvil_durability.backup.targets.base import BackupFailed
from anvil_durability.databases.configured_urls import urls_by_alias
from anvil_durability.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS
from anvil_durability.databases.long_transactions import disable_timeouts
from anvil_durability.options import DurabilityOptions
from anvil_durability.snapshots.descriptor import ListedStore
from anvil_durability.snapshots.local_files import StorePath
from anvil_durability.snapshots.reader import LocalShardFiles, finished_prefixes
from anvil_durability.snapshots.recovery import preconditions, staging
from anvil_durability.snapshots.recovery.restoration import LostObjectsCallback, RecoveryResult, SnapshotRestore
from anvil_durability.snapshots.recovery.selection import newest_contents, select_snapshot
from control.services.origin import AuditOrigin


@dataclass(frozen=True, slots=True)
class RecoveryRequest:
    snapshot: str | None
    """The name of the snapshot to restore; None for the newest complete one."""
    region_only: bool
    without_missing_nodes: bool
    origin: AuditOrigin


@dataclass(frozen=True, slots=True)
class PendingNodes:
    """The recovery cannot continue until these nodes have reported."""

    nodes: list[str]


def no_snapshot_error(paths: Sequence[object]) -> BackupFailed:
    """Return the error for stores without a snapshot."""
    return BackupFailed(
        f"No metadata snapshot was found in {', '.join(map(str, paths))}. Check STORAGE_PATH and that the drives are "
        "mounted. In a cluster, run `anvil recover` on the other nodes too. If no node has a snapshot, keep the "
        "stores as they are and restore a backup (docs/operate/back-up.md)."
    )


class SnapshotRecovery:
    """One run of `anvil recover` on this node.

    The caller holds the storage lock, so the node is not running. All methods can raise `BackupFailed`.
    """

    def __init__(
        self,
        options: DurabilityOptions,
        node_id: str,
        stores: Sequence[StorePath],
        request: RecoveryRequest,
        notify: Callable[[str], None],
    ) -> None:
        self._options = options
        self._region = options.region
        """The region's name in the global database, which may be newer than the snapshot."""
        self._urls = urls_by_alias(options)
        self._stores = stores
        self._request = request
        self._notify = notify
        self._node = staging.ReportedNode(node_id, socket.gethostname(), [store.store_id for store in stores])
        self._local = LocalShardFiles(stores)

    def run(self, show_lost: LostObjectsCallback) -> RecoveryResult | PendingNodes:
        # Detect a wrong key or region before anything is written.
        newest = newest_contents(self._options, self._local, self._request.snapshot)
        is_standalone = newest is not None and not _missing_nodes(newest.stores, [self._node])
        self._begin()
        self._report(share_snapshots=not is_standalone)
        with self._transaction() as guard:
            staging.lock(guard)
            return self._finish(show_lost)

    @contextmanager
    def _transaction(self) -> Iterator[Connection]:
        """Open a regional transaction that sees what other nodes commit while it waits for the lock."""
        with open_connection(self._urls[REGIONAL_ALIAS]) as regional:
            regional.isolation_level = IsolationLevel.READ_COMMITTED
            disable_timeouts(regional)
            yield regional

    def _begin(self) -> None:
        with self._transaction() as regional:
            if staging.is_in_progress(regional):
                return
            staging.lock(regional)
            self._check_databases()
            if not staging.is_in_progress(regional):  # Another node may have been first.
                staging.create(regional)
            regional.commit()

    def _check_databases(self) -> str | None:
        """Check that the databases can be recovered into.

        Return the snapshot that an interrupted run has loaded into the global database, if any.
        """
        with (
            open_connection(self._urls[GLOBAL_ALIAS]) as control,
            open_connection(self._urls[REGIONAL_ALIAS]) as regional,
        ):
            loaded = None
            if staging.is_in_progress(regional):
                loaded = preconditions.loaded_snapshot(control, staging.read_token(regional))
            else:
                preconditions.require_empty_regional(control, regional)
            if self._request.region_only:
                self._region = preconditions.require_region(control, self._options.region)
            elif loaded is None:
                preconditions.require_empty_global(control)
            return loaded

    def _report(self, *, share_snapshots: bool) -> None:
        with self._transaction() as regional:
            staging.lock(regional, shared=True)
            self._check_databases()  # Another node may have finished in the meantime.
            count = staging.report_shards(regional, self._node, self._stores)
            if share_snapshots:
                staging.report_snapshots(regional, self._node.node_id, self._local)
            regional.commit()
        snapshots = len(finished_prefixes(self._local))
        self._notify(
            f"Reported this node. Stores: {len(self._stores)}, shard files: {count:,}, snapshots: {snapshots}."
        )

    def _finish(self, show_lost: LostObjectsCallback) -> RecoveryResult | PendingNodes:
        loaded, wanted = self._check_databases(), self._request.snapshot
        if loaded is not None and wanted not in (None, loaded):
            raise BackupFailed(
                f"An interrupted run has begun to restore the snapshot {loaded}, not {wanted}. Leave out --snapshot to "
                "finish it, or start again with new empty databases."
            )
        with open_connection(self._urls[REGIONAL_ALIAS]) as reader:
            reader.autocommit = True
            files = staging.CollectedFiles(self._local, reader, self._node.node_id)
            if not finished_prefixes(files):
                raise no_snapshot_error(self._options.storage_paths)
            newest, reported = newest_contents(self._options, files, wanted), staging.reported_nodes(reader)
            missing = _missing_nodes(newest.stores if newest else (), reported)
            if missing and loaded is None and not self._request.without_missing_nodes:
                return PendingNodes(missing)
            choice = select_snapshot(self._options, files, wanted, resumed=loaded)
            for sentence in choice.skipped:
                self._notify(f"{sentence} Falling back to an older one.")
            instant = datetime.fromisoformat(choice.contents.manifest.instant)
            self._notify(
                f"Restoring the snapshot {choice.contents.layout.name}, taken {instant:%Y-%m-%d %H:%M:%S} UTC."
            )
            restoration = SnapshotRestore(
                self._options, files, choice, reported, region=self._region, origin=self._request.origin
            )
            token = staging.read_token(reader)
            region_only = self._request.region_only
            return restoration.run(
                token, show_lost, with_global=loaded is None and not region_only, region_only=region_only
            )


def _missing_nodes(listed: Sequence[ListedStore], reported: Sequence[staging.ReportedNode]) -> list[str]:
    """Name the nodes that have not reported. A node that lost its identity is recognized by its stores."""
    store_ids = {store_id for node in reported for store_id in node.store_ids}
    present = {node.node_id for node in reported} | {store.node_id for store in listed if store.store_id in store_ids}
    return sorted({f"{store.hostname} ({store.node_id})" for store in listed if store.node_id not in present})
