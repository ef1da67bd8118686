"""Locks the stores of this node and opens its databases for a recovery."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace

from anvil_durability.databases.binaries import find_binaries, select_binaries
from anvil_durability.databases.configured_urls import urls_by_alias
from anvil_durability.databases.database_urls import configure_django_databases
from anvil_durability.databases.external_checks import check_external_databases
from anvil_durability.node_state.primary_store import survey_for_command
from anvil_durability.node_state.record import REPLICATED
from anvil_durability.node_state.startup_checks import refuse_lost_membership
from anvil_durability.node_state.stores import load_identity
from anvil_durability.snapshots.local_files import StorePath
from anvil_durability.snapshots.reader import LocalShardFiles, finished_prefixes
from anvil_durability.snapshots.recovery.procedure import RecoveryRequest, SnapshotRecovery, no_snapshot_error
from anvil_durability.snapshots.recovery.selection import select_snapshot
from anvil_durability.storage_layout import StorageLayout
from anvil_site.configuration.options import Options
from anvil_site.node.cluster.member_stores import guest_cluster
from anvil_site.node.database_access import install_deployment, open_databases
from anvil_site.node.drives.storage_lock import StorageLock
from anvil_site.node.state.command_database import start_database
from anvil_site.node.state.disaster_recovery import abandon_lost_database


@contextmanager
def open_recovery(
    options: Options, stores: Sequence[StorePath], request: RecoveryRequest, notify: Callable[[str], None]
) -> Iterator[SnapshotRecovery]:
    """Lock the stores, open the databases and yield a `SnapshotRecovery`.

    Raises `StorageError` if the node is running, and `BackupFailed` if there is nothing to recover from.
    """
    if options.embedded_database and (layout := _member_layout(options)) is not None:
        # A member that runs meanwhile only waits for the database, so its stores need no lock.
        yield _connect(options, load_identity(layout).node_id, stores, request, notify)
        return
    # In a cluster, a node without a snapshot still has shards to report, and the others wait for it.
    is_standalone = options.embedded_database or options.cluster_secret is None
    if not stores or (is_standalone and not finished_prefixes(LocalShardFiles(stores))):
        raise no_snapshot_error(options.storage_paths)
    options.open_configured_keys()  # If Vault is unavailable, fail before anything is changed.
    if options.embedded_database:
        select_binaries(options.embedded_database_binaries)
        find_binaries()  # The same goes for unsuitable programs.
    lock = StorageLock(options.storage_paths)
    try:
        layout = abandon_lost_database(
            options, lambda keyed: select_snapshot(keyed, LocalShardFiles(stores), request.snapshot)
        )
        node_id = load_identity(layout).node_id  # From here on, commands find the node's database in this store.
        if options.embedded_database:
            start_database(layout, survey_for_command(options.storage_paths))
        yield _connect(options, node_id, stores, request, notify)
    finally:
        lock.release()


def _connect(
    options: Options, node_id: str, stores: Sequence[StorePath], request: RecoveryRequest, notify: Callable[[str], None]
) -> SnapshotRecovery:
    opened = open_databases(options)
    urls = urls_by_alias(opened)
    if not options.embedded_database:
        check_external_databases(urls)
    configure_django_databases(urls)
    install_deployment(opened)
    if guest_cluster():  # Its global database is that of another region.
        request = replace(request, region_only=True)
    return SnapshotRecovery(opened, node_id, stores, request, notify)


def _member_layout(options: Options) -> StorageLayout | None:
    """Return the primary store of a member that recovers into the cluster's database. Raises `StorageError`."""
    survey = survey_for_command(options.storage_paths)
    if survey.record is None or not survey.record.cluster:
        return None
    from anvil_durability.cluster.database.state import DatabaseState, PendingStep  # noqa: PLC0415 - only for members

    if survey.primary is None:
        if survey.record.cluster == REPLICATED:
            refuse_lost_membership(survey)
        return None
    layout = StorageLayout(survey.primary)
    is_waiting = DatabaseState.load(layout).pending == PendingStep.AWAIT_SNAPSHOT
    return layout if is_waiting or survey.record.cluster == REPLICATED else None
