"""Locks the stores of this node and opens its databases for a recovery."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from anvil_site.configuration.options import Options
from anvil_site.databases.external_checks import check_external_databases
from anvil_site.node.database_access import (
    configure_django_databases,
    install_deployment,
    open_databases,
    urls_by_alias,
)
from anvil_site.node.drives.storage_lock import StorageLock
from anvil_site.node.drives.stores import load_identity
from anvil_site.node.state.command_database import start_database
from anvil_site.node.state.disaster_recovery import abandon_lost_database
from anvil_site.node.state.primary_store import survey_for_command
from anvil_site.snapshots.local_files import StorePath
from anvil_site.snapshots.reader import LocalShardFiles, finished_prefixes
from anvil_site.snapshots.recovery.procedure import RecoveryRequest, SnapshotRecovery, no_snapshot_error
from anvil_site.snapshots.recovery.selection import select_snapshot


@contextmanager
def open_recovery(
    options: Options, stores: Sequence[StorePath], request: RecoveryRequest, notify: Callable[[str], None]
) -> Iterator[SnapshotRecovery]:
    """Lock the stores, open the databases and yield a `SnapshotRecovery`.

    Raises `StorageError` if the node is running, and `BackupFailed` if there is nothing to recover from.
    """
    # In a cluster, a node without a snapshot still has shards to report, and the others wait for it.
    is_standalone = options.embedded_database or options.cluster_secret is None
    if not stores or (is_standalone and not finished_prefixes(LocalShardFiles(stores))):
        raise no_snapshot_error(options.storage_paths)
    options.open_configured_keys()  # If Vault is unavailable, fail before anything is changed.
    lock = StorageLock(options.storage_paths)
    try:
        layout = abandon_lost_database(
            options, lambda keyed: select_snapshot(keyed, LocalShardFiles(stores), request.snapshot)
        )
        node_id = load_identity(layout).node_id  # From here on, commands find the node's database in this store.
        if options.embedded_database:
            start_database(layout, survey_for_command(options.storage_paths))
        opened = open_databases(options)
        urls = urls_by_alias(opened)
        if not options.embedded_database:
            check_external_databases(urls)
        configure_django_databases(urls)
        install_deployment(opened)
        yield SnapshotRecovery(opened, node_id, stores, request, notify)
    finally:
        lock.release()
