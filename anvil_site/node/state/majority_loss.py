"""Prepares a stopped database node to continue alone, for `anvil cluster recover`."""

from __future__ import annotations

import dataclasses
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

from anvil_durability.cluster.database.command_access import collect_reports, known_hosts
from anvil_durability.cluster.database.report import AgentReport
from anvil_durability.cluster.database.state import MANUAL, DatabaseState, PendingStep
from anvil_durability.cluster.membership import ClusterError, ClusterFiles, Member, require_membership, save_membership
from anvil_durability.drive_calls import START_TIMEOUT_SECONDS
from anvil_durability.node_state.primary_store import survey_for_command
from anvil_durability.node_state.startup_checks import ACCEPT_FLAG
from anvil_durability.storage_layout import StorageLayout
from anvil_site.node.cluster.member_stores import is_replicated
from anvil_site.node.drives.storage_lock import StorageLock, is_claimed


def prepare_takeover(paths: Sequence[Path], *, from_snapshot: bool, is_confirmed: bool) -> str:
    """Record that the next start begins a new generation of the database, and return the node's name.

    Raises `ClusterError`, `StorageError` or OSError.
    """
    survey = survey_for_command(paths, START_TIMEOUT_SECONDS)
    if is_claimed(survey.paths):
        raise ClusterError("The node is running. Stop it, and repeat the command.")
    if survey.primary is None:
        raise ClusterError(
            "The node's primary store is lost. Start the node once, so that it restores its files on another store. "
            "Then stop it and repeat the command."
        )
    layout, lock = StorageLayout(survey.primary), StorageLock(survey.paths)
    try:
        record = require_membership(layout)
        if not is_replicated(survey):
            raise ClusterError("This node is already the only database node. Start it with `anvil serve`.")
        _refuse_better_sources(collect_reports(layout, known_hosts(layout) - {record.node}))
        if not ClusterFiles(layout).ca_key.exists():
            raise ClusterError(f"{record.node.name} is not a database node. Run the command on one, or see {MANUAL}.")
        if not from_snapshot and not layout.control_file.exists():
            raise ClusterError(
                f"{layout.postgres} holds no copy of the database. Run the command on a node that has one. If no node "
                "does, add --from-snapshot."
            )
        if not is_confirmed:
            source = "A snapshot" if from_snapshot else f"The copy on {record.node.name}"
            raise ClusterError(
                f"{source} may lack acknowledged writes, so nothing was changed. If the other database nodes can be "
                f"repaired, start them instead. Otherwise make sure that they stay off, and add {ACCEPT_FLAG}."
            )
        step = PendingStep.CREATE if from_snapshot else PendingStep.TAKE_OVER
        DatabaseState.load(layout).restarted(record.node, step, time.time()).save(layout)
        save_membership(layout, dataclasses.replace(record, database_members=(record.node,)))
        return record.node.name
    finally:
        lock.release()


def _refuse_better_sources(reports: Mapping[Member, AgentReport]) -> None:
    if primary := next((member for member, report in reports.items() if report.is_primary), None):
        raise ClusterError(f"The database needs no recovery: {primary.name} is its primary. Start this node.")
    if names := sorted(member.name for member, report in reports.items() if report.has_copy):
        raise ClusterError(
            f"These nodes are running and have a copy of the database, which may be newer: {', '.join(names)}. Start "
            f"this node, so that they can elect a primary. If they cannot, stop them too and see {MANUAL}."
        )
