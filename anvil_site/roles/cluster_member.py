"""The additional startup steps of a supervisor whose node belongs to a cluster that manages its own database."""

from __future__ import annotations

import dataclasses
import logging
import time
from collections.abc import Callable

import psycopg
from django import db

from anvil_durability.backup.rows.snapshot import open_connection
from anvil_durability.backup.targets.base import BackupFailed
from anvil_durability.cluster.addresses import reachable_url
from anvil_durability.cluster.agent import MemberAgent
from anvil_durability.cluster.database.requirements import missing_programs
from anvil_durability.cluster.database.state import DatabaseFiles, DatabaseState, PendingStep
from anvil_durability.cluster.database.status import read_cluster_database_status
from anvil_durability.cluster.renewal import refresh_in_background
from anvil_durability.databases.postgres import REGIONAL_DATABASE
from anvil_durability.drive_calls import call_on_drive, call_on_drives, describe_os_error
from anvil_durability.node_state.record import NodeRecord
from anvil_durability.snapshots.introspection import tables_with_rows
from anvil_durability.snapshots.recovery.staging import is_in_progress
from anvil_durability.snapshots.start_check import accept_older_database
from anvil_durability.storage_layout import StorageError
from anvil_site.cluster.shared_options import join_policy
from anvil_site.configuration.options import Options
from anvil_site.node.processes.running_node import RunningNode
from anvil_site.node.state.member_storage import MemberStorage
from anvil_site.node.state.node_storage import StorageFailure
from control.global_copy.link import LINK
from control.services.origin import AuditOrigin
from control.services.topology import database_roles, nodes
from dataplane.metadata.database.tables import LEASE
from dataplane.metadata.database.timeout_connection import is_connection_lost

logger = logging.getLogger("anvil_site.roles.cluster_member")

_POLL_SECONDS = 0.1
_LOG_SECONDS = 15.0
_MAX_ATTEMPTS = 10
_RETRY_START_SECONDS = 30.0
"""How long workers may fail to start while the database is available. The agent notices an outage much sooner."""


class ClusterMemberStorage(MemberStorage):
    """A member's storage, which also waits for the database and registers the member in it."""

    is_member = True
    _member_agent: MemberAgent | None = None
    _first_failure: tuple[int, float] | None = None
    """The modification time of the availability marker, and the monotonic time of the first failed start after it."""

    @property
    def provisions(self) -> bool:
        return self.membership.is_founder and not self.membership.is_guest

    @property
    def has_accepted_loss(self) -> bool:
        return DatabaseState.load(self.layout).pending == PendingStep.RESET_MEMBERS

    @property
    def promotion(self) -> int:
        return self.membership.promotion

    @property
    def has_new_home(self) -> bool:
        return self._home_watch is not None and self._home_watch.has_news

    def url_for_others(self, local_url: str, listen_host: str) -> str:
        return reachable_url(local_url, listen_host, self.membership.node.address)

    def when_available(self, register: Callable[[], RunningNode], wait: Callable[[float], bool]) -> RunningNode | None:
        if self._agent is None:
            self.start_agent()
        self._stop_member_agent()
        assert self._home_watch is not None
        attempts = 0
        while self._wait_for_database(wait):
            try:
                if (record := self._home_watch.settle()) is None:
                    continue
                self.membership = record
                return register()
            except (db.Error, psycopg.Error, StorageError) as error:
                # A guest without a usable copy keeps its own database up, so that the region can be promoted.
                attempts += not self.membership.is_guest
                if attempts >= _MAX_ATTEMPTS or not _is_interruption(error):
                    raise
                logger.warning("The database connection was lost during the start", extra={"reason": str(error)})
                self._stop_member_agent()
                db.connections.close_all()
                wait(2.0)
        return None

    def finish_start(self, options: Options) -> None:
        name, origin = self.membership.node.name, AuditOrigin(f"node:{self.identity.node_id}")
        state = DatabaseState.load(self.layout)
        is_recovered = state.pending in (PendingStep.RESET_MEMBERS, PendingStep.AWAIT_SNAPSHOT)
        if state.pending == PendingStep.RESET_MEMBERS:
            accept_older_database(options, list(nodes.stores_of(options.region)))
            database_roles.make_sole_database_node(name, origin=origin)
        policy = join_policy(options, self.layout)
        self._member_agent = MemberAgent(self.layout, policy, self.identity.node_id)
        self._member_agent.start()
        if is_recovered:
            dataclasses.replace(state, pending=PendingStep.NONE).save(self.layout)
        if not missing_programs() and not LINK.is_cut_off:
            database_roles.fill_vacancy(name, self.membership.database_nodes, origin=origin)
        super().finish_start(options)

    def should_retry_start(self) -> bool:
        """Retry as long as a failover can explain the failure, because a worker cannot start without a primary."""
        marker = DatabaseFiles(self.layout).available
        try:
            available_since = call_on_drive(self.layout.root, lambda _: marker.stat().st_mtime_ns)
        except OSError:
            return True
        if self._first_failure is None or self._first_failure[0] != available_since:
            self._first_failure = available_since, time.monotonic()
        return time.monotonic() - self._first_failure[1] < _RETRY_START_SECONDS

    def maintain(self) -> None:
        try:
            self.replicate_if_possible()
        except OSError as error:
            self._on_failure(StorageFailure(f"The database cannot be replicated: {describe_os_error(error)}."))

    def close(self) -> None:
        self._stop_member_agent()
        super().close()

    def abandon(self) -> NodeRecord | None:
        self._stop_member_agent()
        return super().abandon()

    def _stop_member_agent(self) -> None:
        if self._member_agent is not None:
            self._member_agent.stop()

    def _wait_for_database(self, wait: Callable[[float], bool]) -> bool:
        """Wait without a time limit, because the other nodes may start much later. Return False on a failure."""
        root, log_at = self.layout.root, time.monotonic() + _LOG_SECONDS
        while wait(_POLL_SECONDS):
            reason = call_on_drives([root], lambda _: self._unavailable_reason())[root]
            if not reason and self.database is not None and self._awaits_snapshot():
                reason = "It is empty. Run `anvil recover` on every node, including this one."
                wait(2.0)
            if not reason:
                return True
            if time.monotonic() >= log_at:
                log_at = time.monotonic() + _LOG_SECONDS
                logger.warning("Waiting for the cluster's database", extra={"reason": str(reason)})
                refresh_in_background(self.layout)
        return False

    def _unavailable_reason(self) -> str:
        if DatabaseFiles(self.layout).available.exists():
            return ""
        status = read_cluster_database_status(self.layout)
        return " ".join(status.problems if status else ()) or "It is starting or being recovered."

    def _awaits_snapshot(self) -> bool:
        if DatabaseState.load(self.layout).pending != PendingStep.AWAIT_SNAPSHOT:
            return False
        try:
            with open_connection(self.database_url(REGIONAL_DATABASE)) as regional:
                regional.autocommit = True
                return not tables_with_rows(regional, (LEASE,)) or is_in_progress(regional)
        except BackupFailed, psycopg.OperationalError:
            return True


def _is_interruption(error: BaseException | None) -> bool:
    """Return whether the error was caused by a lost or refused connection, as during a failover."""
    return error is not None and (is_connection_lost(error) or _is_interruption(error.__cause__ or error.__context__))
