"""Opens the stores of a cluster member, and moves its database between mirrors and replication.

A member that is the only database node is *standalone*: it runs the embedded server with mirrors, like a single node.
All other members are *replicated*. The node record holds the mode, so a change takes effect with one atomic write.
"""

from __future__ import annotations

import contextlib
import dataclasses
import logging
import os
import socket
from functools import partial
from pathlib import Path

from anvil_durability.child_process import unprivileged_account
from anvil_durability.cluster.addresses import format_endpoint
from anvil_durability.cluster.database.agent_process import AgentProcess
from anvil_durability.cluster.database.anchor import StoreAnchor
from anvil_durability.cluster.database.configuration import PLANNED_NODES, planned_connections
from anvil_durability.cluster.database.detach import detach_database
from anvil_durability.cluster.database.etcd import prepare_first_member
from anvil_durability.cluster.database.node_mirrors import NodeMirrors
from anvil_durability.cluster.database.requirements import missing_programs
from anvil_durability.cluster.database.state import DatabaseFiles, DatabaseState, PendingStep, home_url, primary_url
from anvil_durability.cluster.database.status import read_cluster_database_status, status_path
from anvil_durability.cluster.home import HomeRecord
from anvil_durability.cluster.membership import ClusterError, MembershipRecord, Role, require_membership
from anvil_durability.cluster.renewal import refresh_before_start
from anvil_durability.databases.data_directory import prepare_files
from anvil_durability.databases.inventory import PartialCopy, record_inventory
from anvil_durability.databases.mirrors.directory import MirrorDirectory
from anvil_durability.databases.postgres import GLOBAL_DATABASE, EmbeddedPostgres
from anvil_durability.drive_calls import call_on_drives
from anvil_durability.durable_files import make_private_directory
from anvil_durability.node_state.node_files import set_aside
from anvil_durability.node_state.primary_store import pass_to_children
from anvil_durability.node_state.record import REPLICATED, STANDALONE, NodeRecord
from anvil_durability.node_state.survey import StorageSurvey
from anvil_durability.storage_layout import StorageError, StorageLayout
from anvil_site.configuration.resources import usable_resources
from anvil_site.node.cluster.home_watch import HomeWatch
from anvil_site.node.cluster.member_stores import is_replicated
from anvil_site.node.drives.reserved_space import reserved_bytes
from anvil_site.node.state.node_storage import NodeStorage, StorageFailure
from dataplane.runtime.failpoints import hit
from dataplane.runtime.periodic_thread import PeriodicThread, RunOutcome

logger = logging.getLogger("anvil_site.node.state.member_storage")

_WATCH_SECONDS = 0.5
_STOP_MIRRORS_SECONDS = 3.0
_NEXT_STEPS = {
    PendingStep.DISCARD: PendingStep.NONE,
    PendingStep.DETACH: PendingStep.NONE,
    PendingStep.TAKE_OVER: PendingStep.RESET_MEMBERS,
    PendingStep.CREATE: PendingStep.AWAIT_SNAPSHOT,
}
"""The steps that are carried out while the stores are opened, and the step that follows each."""


class MemberStorage(NodeStorage):
    """The open stores of a cluster member, with its database agent."""

    membership: MembershipRecord
    _agent: AgentProcess | None = None
    _anchor: StoreAnchor | None = None
    _listener: socket.socket | None = None
    _watcher: PeriodicThread | None = None
    _home_watch: HomeWatch | None = None
    _has_partner = False
    """Whether another database node is waiting to replicate the standalone database."""

    def database_url(self, name: str) -> str:
        sockets = DatabaseFiles(self.layout).sockets
        return home_url(sockets) if name == GLOBAL_DATABASE and self.membership.is_guest else primary_url(sockets, name)

    def start_agent(self) -> None:
        """Start the database agent. Raises `ClusterError`, `EmbeddedPostgresError` or OSError."""
        self.membership = refresh_before_start(self.layout)
        self._home_watch = HomeWatch(self.layout)
        self._home_watch.start()
        if self.membership.role == Role.DATABASE and (missing := missing_programs()):
            raise ClusterError(f"This node runs the cluster's database. {' '.join(missing)}")
        endpoint = self.membership.listen_host, self.membership.node.postgres_port
        family = socket.AF_INET6 if ":" in endpoint[0] else socket.AF_INET
        try:
            self._listener = socket.create_server(endpoint, family=family)
        except OSError as error:
            raise ClusterError(
                f"Cannot bind the database port {format_endpoint(endpoint)}: {error.strerror}. Free that port."
            ) from error
        EmbeddedPostgres(self.layout.postgres).make_directories()
        if self.database is None:
            _prepare_copy(self.layout)
        make_private_directory(self.layout.run)
        _remove_status(self.layout.root)
        pass_to_children(self.primary)
        self._anchor = StoreAnchor(self.layout)
        self._spawn_agent()
        self._start_watcher()

    def replicate_if_possible(self) -> None:
        """Hand the standalone database to Patroni once a second database node runs. Raises OSError."""
        if self.database is None or not self._has_partner:
            return
        assert self._agent is not None and self._replicas is not None and self._watch is not None
        logger.info("Restarting the database under Patroni, because a second database node has started")
        self._agent.stop(gracefully=True)
        self.database.stop()
        self.database, self._watch.has_database = None, False
        hosts = require_membership(self.layout).database_members
        dataclasses.replace(DatabaseState.load(self.layout), hosts=hosts, former_hosts=(), is_sole_voter=True).save(
            self.layout
        )
        prepare_first_member(DatabaseFiles(self.layout), self.membership.node)
        hit("cluster.replication_prepared")
        self._replicas.record_replication()
        hit("cluster.replication_recorded")
        self._spawn_agent()

    def close(self) -> None:
        self._stop_agent(gracefully=True)
        if self._agent is not None and self.database is None:
            record_inventory(self.layout.postgres)
        super().close()

    def abandon(self) -> NodeRecord | None:
        self._stop_agent(gracefully=False)
        return super().abandon()

    def _open_database(
        self, survey: StorageSurvey, *, accept_loss: bool, failure: StorageFailure | None
    ) -> NodeRecord | None:
        primary = survey.primary if survey.primary not in survey.faults else None
        if not is_replicated(survey) and (primary is None or _step(StorageLayout(primary)) not in _NEXT_STEPS):
            return super()._open_database(survey, accept_loss=accept_loss, failure=failure)
        record = self._open_without_database(survey, accept_loss=accept_loss)
        record = record and record.changed(database="", mirrors={})
        layout, step = self.layout, _step(self.layout)
        files = DatabaseFiles(layout)
        remains = (files.data, files.outdated_data, files.etcd_identity)
        if step in (PendingStep.DISCARD, PendingStep.CREATE) and any(path.exists() for path in remains):
            set_aside(layout.root, [layout.postgres])
        if step in (PendingStep.DISCARD, PendingStep.CREATE):
            call_on_drives(survey.records, _set_mirrors_aside)
        if step in (PendingStep.DETACH, PendingStep.TAKE_OVER):
            detach_database(layout)
        elif step != PendingStep.CREATE:
            return record
        self.is_first_start = True
        return self._start_database(layout, survey, record)

    def _server_settings(self) -> dict[str, str]:
        """Give a standalone server room for the nodes of other regions."""
        settings = super()._server_settings()
        limit = planned_connections(require_membership(self.layout), int(settings["max_connections"]), PLANNED_NODES)
        return settings | {"max_connections": str(limit)}

    def _cluster_mode(self) -> str:
        return REPLICATED if self.database is None else STANDALONE

    def _finish_pending_step(self) -> None:
        if (state := DatabaseState.load(self.layout)).pending in _NEXT_STEPS:
            dataclasses.replace(state, pending=_NEXT_STEPS[state.pending]).save(self.layout)

    def _spawn_agent(self) -> None:
        assert self._listener is not None
        if self.database is None:
            self.layout.database_status.unlink(missing_ok=True)
        arguments = {
            "store": str(self.layout.root),
            "settings": super()._server_settings(),
            "stores": [str(store.path) for store in self.stores],
            "min_free_bytes": reserved_bytes(self.layout.root) // 2,
            "workers": self._options.workers,
            "planned_nodes": usable_resources(os.environ).planned_nodes,
            "old_binaries": str(self._options.embedded_database_old_binaries or ""),
            "may_move_primary": self._options.move_impaired_primary,
            "is_standalone": self.database is not None,
            "listener": self._listener.fileno(),
            "log_level": self._options.log_level,
            "log_format": self._options.log_format,
        }
        failure = StorageFailure("The cluster's database continues from a single copy.")
        inherited = [self._listener.fileno(), *self._lock.descriptors]
        self._agent = AgentProcess(
            "anvil_site.cluster.database", arguments, inherited, lambda: self._on_failure(failure)
        )

    def _stop_agent(self, *, gracefully: bool) -> None:
        if self._home_watch is not None:
            self._home_watch.stop()
        if self._watcher is not None:
            self._watcher.stop(_STOP_MIRRORS_SECONDS)  # A base backup would delay the shutdown of the server.
        if self._agent is not None:
            self._agent.stop(gracefully=gracefully)
            call_on_drives([self.layout.root], _remove_status)
        if self._anchor is not None:
            self._anchor.stop()
        if self._listener is not None:
            self._listener.close()

    def _start_watcher(self) -> None:
        assert self._replicas is not None
        placement = dataclasses.replace(self._placement, is_replicated=True)
        upkeep = dataclasses.replace(self._maintenance_settings(), placement=placement, on_damage=None)
        mirrors = NodeMirrors(
            self.layout, {store.path: store.store_id for store in self.stores}, self._replicas, upkeep
        )
        self._watcher = PeriodicThread(
            "database-peers",
            partial(self._watch_peers, mirrors),
            _WATCH_SECONDS,
            logger=logger,
            failure_message="Cannot follow the state of the database nodes",
            on_stop=mirrors.stop,
        )
        self._watcher.start()

    def _watch_peers(self, mirrors: NodeMirrors) -> RunOutcome:
        """Look for a second database node, and keep a replicated database mirrored."""
        if self._anchor is not None and self._anchor.has_exited:
            self._on_failure(StorageFailure("The process through which the database reaches its files was killed."))
        if self.membership.is_guest:
            self._stop_if_shut_out()
        status = read_cluster_database_status(self.layout)
        roles = {each.name: each.role for each in status.members} if status is not None and status.primary else {}
        self._has_partner = "starting" in roles.values()
        if self.database is not None:
            return RunOutcome.DONE
        role = roles.get(self.membership.node.name)
        try:
            mirrors.update(is_replicating=role in ("primary", "standby"))
            if role is None and status and status.tolerated_failures and not self.layout.control_file.exists():
                mirrors.delete()
        except OSError, StorageError, ClusterError:  # They come from the primary store, whose monitor reports them.
            return RunOutcome.FAILED
        return RunOutcome.DONE

    def _stop_if_shut_out(self) -> None:
        with contextlib.suppress(OSError, StorageError):  # The monitor of the primary store reports these.
            if refusal := HomeRecord.load(self.layout).refusal:
                self._on_failure(StorageFailure(refusal, is_fatal=True))


def _step(layout: StorageLayout) -> PendingStep:
    return DatabaseState.load(layout).pending


def _prepare_copy(layout: StorageLayout) -> None:
    """Prepare the files of PostgreSQL and etcd, and keep a partial copy of the database from ever being elected.

    A copy without `pg_control` cannot start, and the agent replaces it once a primary delivers data.
    """
    renamed = DatabaseFiles(layout).data / "pg_control.incomplete"  # PostgreSQL takes files in `global` for tables.
    try:
        prepare_files(layout.postgres, unprivileged_account())
    except PartialCopy as error:
        layout.control_file.replace(renamed)
        logger.error(
            "The local copy of the database is incomplete, and will be replaced from the primary. If no node has a "
            "complete copy, stop this node and copy its stores again",
            extra={"reason": str(error), "salvage": f"Move {renamed} to {layout.control_file}, and {error.salvage}."},
        )


def _remove_status(root: Path) -> None:
    files = DatabaseFiles(StorageLayout(root))
    for path in (status_path(StorageLayout(root)), files.available, files.copies, files.home_route):
        path.unlink(missing_ok=True)


def _set_mirrors_aside(store: Path) -> None:
    """Keep the mirrors of an earlier generation, which may hold writes that the recovered database lacks."""
    set_aside(store, [mirror.path for mirror in MirrorDirectory.all_in(store)])
