"""Keeps a node from starting on databases that are empty or too old for its stores.

The check runs before the migrations, so a refused start leaves the databases empty for `anvil recover`.
"""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from anvil_durability.backup.rows.snapshot import Connection, open_connection
from anvil_durability.backup.targets.base import BackupFailed
from anvil_durability.databases.configured_urls import urls_by_alias
from anvil_durability.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS
from anvil_durability.options import DurabilityOptions
from anvil_durability.snapshots.catalog import LEASE_NAME, SnapshotCatalog
from anvil_durability.snapshots.introspection import has_table, tables_with_rows
from anvil_durability.snapshots.layout import snapshot_name
from anvil_durability.snapshots.local_files import StorePath, find_stores, shards_in
from anvil_durability.snapshots.reader import LocalShardFiles, finished_prefixes
from anvil_durability.snapshots.recovery.staging import is_in_progress
from anvil_durability.storage_layout import StorageError
from dataplane.contracts.storage import StoreRecord
from dataplane.metadata.database.failover_connection import FailoverConnection
from dataplane.metadata.database.tables import BUCKET_STATE, LEASE
from dataplane.metadata.redundancy.removal_rows import KNOWN_RELEASES, RECORD_REACHED
from dataplane.shards.store.sweep_mark import REMOVAL_MARK_FILE, read_mark

logger = logging.getLogger("anvil_durability.snapshots.start_check")

_GUIDE: Final = "docs/operate/recover.md"


def refuse_lost_databases(options: DurabilityOptions, paths: Sequence[Path], *, accept_loss: bool = False) -> None:
    """Raise `StorageError` if the stores hold data and a database is empty, or if a recovery is unfinished.

    Unless `accept_loss` is set, also refuse a database that may refer to data that the stores no longer have.

    Log an error if the databases are in use but do not know the data, as after the restore of an older dump.
    `paths` are the storage paths whose drives respond.
    """
    urls = urls_by_alias(options)
    stores, _ = find_stores(paths)
    try:
        with open_connection(urls[GLOBAL_ALIAS]) as control, open_connection(urls[REGIONAL_ALIAS]) as regional:
            if is_in_progress(regional):
                raise StorageError(
                    "A recovery of the databases was started and has not finished. Run `anvil recover` again: it "
                    f"continues, or names the nodes that it waits for. To abandon it, use new databases ({_GUIDE})."
                )
            _check_stores(options, stores, control, regional)
            if not accept_loss:
                _refuse_outdated_database(stores, regional)
            _warn_of_later_snapshot(stores, regional)
    except BackupFailed as error:
        raise StorageError(f"The databases cannot be compared with the stores: {error}") from error


def find_database_doubt(stores: Sequence[StorePath], regional: Connection) -> str | None:
    """Return the reason why a starting node would refuse the regional database or warn of it, if there is one."""
    if is_in_progress(regional):
        return "A recovery of the databases has not finished. Run `anvil recover` again."
    if moment := _unknown_removal_time(stores, regional):
        return f"The database is an older copy, from before {moment}. Use a later copy, or see {_GUIDE}."
    if name := _later_snapshot(stores, regional):
        return f"The metadata snapshot {name} on the drives is newer than the database. See {_GUIDE}."
    return None


def _check_stores(
    options: DurabilityOptions, stores: Sequence[StorePath], control: Connection, regional: Connection
) -> None:
    known: set[str] = set()
    if has_table(control, "control_store"):
        known = {store_id for (store_id,) in control.execute("SELECT store_id FROM control_store")}
    # A deleted region may have had all the buckets.
    is_global_empty = not tables_with_rows(control, ("control_bucket", "control_formerregion"))
    if not is_global_empty and has_table(regional, "store_number"):  # These stores get their numbers back.
        known |= {store_id for (store_id,) in regional.execute("SELECT store_id FROM store_number")}
    is_regional_empty = not tables_with_rows(regional, (LEASE, BUCKET_STATE))
    unknown = [store for store in stores if (is_regional_empty or store.store_id not in known) and has_data(store)]
    if not unknown:
        return
    paths = [str(store.path) for store in unknown]
    if (is_regional_empty or is_global_empty) and not options.allow_empty_database:
        raise StorageError(
            f"The {'global' if is_global_empty and not is_regional_empty else 'regional'} database is empty, but "
            f"these stores hold shards or metadata snapshots: {', '.join(paths)}. Check the database URLs. If the "
            f"database was lost, leave the stores as they are and run `anvil recover` ({_GUIDE}). To start an empty "
            "store beside the old data instead, set ALLOW_EMPTY_DATABASE=true."
        )
    logger.error(
        "Stores hold data that the database does not know. The files are kept, but their objects are not served. If a "
        "database was lost, stop the node and run `anvil recover` (%s)",
        _GUIDE,
        extra={"paths": paths},
    )


def has_data(store: StorePath) -> bool:
    try:
        return next(shards_in(store), None) is not None
    except OSError:
        return False  # A failed drive is reported by the node and must not keep it from starting.


def _unknown_removal_time(stores: Sequence[StorePath], regional: Connection) -> str | None:
    """Return the time up to which the stores have removed data, if the database is older than that."""
    removed = 0.0
    for store in stores:
        with contextlib.suppress(OSError):
            removed = max(removed, read_mark(store.path, REMOVAL_MARK_FILE) or 0.0)
    row = regional.execute(KNOWN_RELEASES).fetchone() if removed and has_table(regional, LEASE) else None
    if row is not None and row[0] < removed:
        return f"{datetime.fromtimestamp(removed, UTC):%Y-%m-%d %H:%M:%S} UTC"
    return None


def _refuse_outdated_database(stores: Sequence[StorePath], regional: Connection) -> None:
    if moment := _unknown_removal_time(stores, regional):
        raise StorageError(
            f"The regional database is an older copy, from before {moment}. Data that was deleted or moved until then "
            "has left the stores, so even objects that nobody changed may be unreadable with it. Use a later copy, "
            "`anvil recover` or a backup. To start on this one, run `anvil serve --accept-data-loss` once. In future, "
            "RECOVERY_WINDOW_SECONDS can keep such copies usable (docs/operate/recover.md)."
        )


def _later_snapshot(stores: Sequence[StorePath], regional: Connection) -> str | None:
    """Return the name of the stores' newest snapshot, if it is newer than any that the database knows."""
    prefixes: list[str] = []
    for store in stores:
        with contextlib.suppress(OSError):
            prefixes += finished_prefixes(LocalShardFiles([store]))
    if not prefixes or not has_table(regional, LEASE):
        return None
    row = regional.execute(f"SELECT cursor FROM {LEASE} WHERE name = %s", [LEASE_NAME]).fetchone()  # noqa: S608
    catalog = SnapshotCatalog.from_cursor(row and row[0])
    if max(prefixes) > max((layout.prefix for layout in catalog.kept + catalog.discarded), default=""):
        return snapshot_name(max(prefixes))
    return None


def _warn_of_later_snapshot(stores: Sequence[StorePath], regional: Connection) -> None:
    if name := _later_snapshot(stores, regional):
        logger.warning(
            "The stores hold a metadata snapshot that is newer than any that the database knows. If the database was "
            "restored or replaced, `anvil recover` can bring back a later state (%s)",
            _GUIDE,
            extra={"snapshot": name},
        )


def accept_older_database(options: DurabilityOptions, stores: Sequence[StoreRecord]) -> None:
    """Let all nodes start on this database, and keep the shards that it does not know in case a newer one is found."""
    from anvil_durability.snapshots.recovery import loader  # noqa: PLC0415 - needed in this case only

    with FailoverConnection.connect(urls_by_alias(options)[REGIONAL_ALIAS]) as connection:
        connection.execute(RECORD_REACHED, {"seconds": 0.0})
        loader.hold_unknown_shards(connection, [store.number for store in stores])
