"""Prepares a stopped database node to continue alone, for `anvil cluster recover`."""

from __future__ import annotations

import dataclasses
import time
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path

import psycopg

from anvil_durability.cluster.database.command_access import collect_reports, collect_wal_ends, known_hosts
from anvil_durability.cluster.database.copies import DatabaseCopy, WalEnd, lineage_of, mirrors_in, newest_copy
from anvil_durability.cluster.database.detach import restore_mirror
from anvil_durability.cluster.database.state import MANUAL, DatabaseState, PendingStep
from anvil_durability.cluster.membership import ClusterError, ClusterFiles, Member, require_membership, save_membership
from anvil_durability.cluster.renewal import explain_refusal
from anvil_durability.databases.binaries import OPTION, EmbeddedPostgresError, selected_version
from anvil_durability.databases.mirrors.directory import MirrorDamaged, MirrorDirectory
from anvil_durability.databases.postgres import data_version
from anvil_durability.drive_calls import START_TIMEOUT_SECONDS, call_on_drives
from anvil_durability.maintenance import version_checks
from anvil_durability.maintenance.loss_preview import ShowRows, preview_losses
from anvil_durability.maintenance.scratch import remove_scratch
from anvil_durability.node_state.node_files import set_aside
from anvil_durability.node_state.primary_store import survey_for_command
from anvil_durability.node_state.startup_checks import ACCEPT_FLAG
from anvil_durability.storage_layout import StorageLayout
from anvil_site.node.cluster.member_stores import is_replicated
from anvil_site.node.drives.storage_lock import StorageLock, is_claimed
from dataplane.shards.store.durable_directory import sync_directory

_NO_PREVIEW = "`anvil recover` lists the unreadable objects when it restores the snapshot."


def prepare_takeover(
    paths: Sequence[Path],
    *,
    from_snapshot: bool,
    is_confirmed: bool,
    notify: Callable[[str], None],
    show_lost: ShowRows,
) -> tuple[str, str]:
    """Record that the next start begins a new generation of the database. Return the node's name and the source.

    Without confirmation, pass the objects that would be unreadable to `show_lost`, and raise `ClusterError`.
    Also raises `EmbeddedPostgresError`, `StorageError` or OSError.
    """
    survey = survey_for_command(paths, START_TIMEOUT_SECONDS)
    if survey.primary is None:
        raise ClusterError(
            "The node's primary store is lost. Start the node, wait until it has restored its files on another store, "
            "and repeat the command. If it cannot, run the command on another database node."
        )
    layout = StorageLayout(survey.primary)
    record = require_membership(layout)
    if not is_replicated(survey):
        raise ClusterError("This node is already the only database node. If it is stopped, run `anvil serve`.")
    version_checks.refuse_interrupted_upgrade(survey)
    _refuse_other_version(layout, survey.paths)
    if is_claimed(survey.paths):
        _, description = _choose_source(layout, survey.paths, from_snapshot=from_snapshot)
        raise ClusterError(f"{description} The node is running. Stop only this node, and repeat the command.")
    lock = StorageLock(survey.paths)
    try:
        if DatabaseState.load(layout).pending == PendingStep.TAKE_OVER and not from_snapshot:
            return record.node.name, "local copy"
        copy, description = _choose_source(layout, survey.paths, from_snapshot=from_snapshot)
        if not is_confirmed:
            losses = _NO_PREVIEW if copy is None else preview_losses(layout, survey.paths, copy, show_lost, notify)
            raise ClusterError(
                f"{description} It may lack acknowledged writes, so nothing was changed. {losses} Start any other "
                f"database node that can be repaired, make sure that the rest stay off, and add {ACCEPT_FLAG}."
            )
        remove_scratch(layout.previewing)
        notify(description)
        source = "snapshot" if copy is None else "local copy"
        if copy is not None and copy.mirror is not None:
            _install_mirror(layout, copy.mirror, copy.end)
            source = "mirror"
        step = PendingStep.CREATE if from_snapshot else PendingStep.TAKE_OVER
        state = DatabaseState.load(layout)
        former_hosts = {*known_hosts(layout), *state.former_hosts} - {record.node}
        state.restarted(record.node, step, time.time(), former_hosts).save(layout)
        save_membership(layout, dataclasses.replace(record, database_members=(record.node,)))
        return record.node.name, source
    finally:
        lock.release()


def _refuse_other_version(layout: StorageLayout, stores: Sequence[Path]) -> None:
    """Refuse programs that would take the node's intact copies for damaged ones."""
    if (version := data_version(layout.postgres)) not in (None, selected_version()):
        raise ClusterError(
            f"The copy in {layout.postgres} needs PostgreSQL {version}, but the programs are those of version "
            f"{selected_version()}. Set {OPTION} to the bin directory of version {version}, and repeat the command."
        )
    lineage = lineage_of(layout)
    for found in call_on_drives(stores, lambda store: mirrors_in(store, lineage)).values():
        version_checks.refuse_mirrors_of_other_version(() if isinstance(found, OSError) else found)


def _choose_source(
    layout: StorageLayout, stores: Sequence[Path], *, from_snapshot: bool
) -> tuple[DatabaseCopy | None, str]:
    """Return this node's copy, or None for a snapshot, with a description. Raise if there is a better source."""
    if (state := DatabaseState.load(layout)).pending == PendingStep.DISCARD:
        raise ClusterError(
            f"The copy in {layout.postgres} is outdated, because the database was restarted on {_names(state.hosts)}. "
            "Start this node, which sets the copy aside. If the cluster then has no primary, repeat the command."
        )
    node, hosts = require_membership(layout).node, known_hosts(layout)
    reports = collect_reports(layout, hosts)
    if refusal := explain_refusal(layout, hosts - reports.keys()):
        raise ClusterError(f"The database needs no recovery. {refusal}")
    if primary := next((member for member, report in reports.items() if report.is_primary), None):
        raise ClusterError(f"The database needs no recovery: {primary.name} is its primary. Let this node run.")
    if starting := next((member for member, report in reports.items() if report.elects_alone), None):
        raise ClusterError(f"The database is starting on {starting.name}. Wait for it, or stop that node if it fails.")
    reports.pop(node, None)
    copy, ends = newest_copy(layout, stores), collect_wal_ends(layout, reports)
    holders = [member for member, report in reports.items() if report.has_copy]
    can_elect = len(holders) + layout.control_file.exists() > len(hosts) // 2
    if holders and (can_elect or not ends.keys() >= set(holders)):
        raise ClusterError(
            f"These nodes are running and have a copy of the database, which may be newer: {_names(holders)}. Let "
            f"this node run, so that they can elect a primary. If they cannot, stop them and see {MANUAL}."
        )
    # All nodes must name the same one of equal copies, or an operator might recover on several.
    own = {} if copy is None or from_snapshot else {node: copy.end}
    found = {member: end for member, end in (ends | own).items() if end.position}
    with_data = {*holders, *([node] if layout.control_file.exists() else [])}
    best = max(found, key=lambda member: (found[member], member in with_data, member.name), default=node)
    if best != node:
        raise ClusterError(f"The newest copy of the database is on {best.name}. Run `anvil cluster recover` there.")
    if not ClusterFiles(layout).ca_key.exists():
        raise ClusterError(f"{node.name} is not a database node. Run the command on one, or see {MANUAL}.")
    silent = _names(hosts - ends.keys() - {node})
    caveat = f" These database nodes did not respond, and may have a newer copy: {silent}." if silent else ""
    if from_snapshot:
        if copy is not None and copy.mirror is not None:
            raise ClusterError(
                f"{copy.mirror.path} is a mirror of the database, which is usually newer than a snapshot. Omit "
                "--from-snapshot or, if the mirror is unusable, move it away."
            )
        return None, f"The database would be restored from a snapshot.{caveat}"
    if copy is None:
        raise ClusterError(
            f"{node.name} has no usable copy of the database.{caveat} If no node has one, add --from-snapshot."
        )
    written_at = time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(copy.written_at))
    place = layout.postgres if copy.mirror is None else copy.mirror.path
    return copy, f"The newest copy is {place} on {node.name}, last written at {written_at}.{caveat}"


def _install_mirror(layout: StorageLayout, mirror: MirrorDirectory, end: WalEnd) -> None:
    try:
        restore_mirror(mirror, end, layout.restoring)
    except (MirrorDamaged, EmbeddedPostgresError, psycopg.Error) as error:
        raise ClusterError(
            f"The mirror {mirror.path} cannot be restored: {' '.join(str(error).split()).rstrip('.')}. Nothing was "
            "changed. To use the next best copy, move that directory out of the store and repeat the command."
        ) from error
    set_aside(layout.root, [layout.postgres])
    layout.restoring.rename(layout.postgres)
    sync_directory(layout.root)


def _names(members: Iterable[Member]) -> str:
    return ", ".join(sorted(member.name for member in members))
