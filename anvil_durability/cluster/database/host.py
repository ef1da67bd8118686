"""The services that an agent runs on a database node: etcd, Patroni, the gate and the primary's duties."""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import logging
import shutil
import ssl
import time
from collections.abc import Callable, Collection, Mapping

import psycopg

from anvil_durability.cluster.certificates import revocation_list
from anvil_durability.cluster.database.clients import EtcdClient, HttpsClient, ServiceError
from anvil_durability.cluster.database.configuration import (
    PATRONI_AUTHORIZATION,
    ServerSizes,
    node_configuration,
    shared_settings,
)
from anvil_durability.cluster.database.coordinator import Coordinator
from anvil_durability.cluster.database.etcd import EtcdServer, delete_member_data
from anvil_durability.cluster.database.failover import Failover
from anvil_durability.cluster.database.gate import LocalSession
from anvil_durability.cluster.database.grants import GrantStore
from anvil_durability.cluster.database.patroni import PatroniServer
from anvil_durability.cluster.database.report import AgentReport
from anvil_durability.cluster.database.routing.gate_state import GateState
from anvil_durability.cluster.database.routing.tunnel import TlsContexts
from anvil_durability.cluster.database.state import DatabaseFiles
from anvil_durability.cluster.database.timelines import TimelineFiles
from anvil_durability.cluster.database.upkeep import space
from anvil_durability.cluster.database.upkeep.handover import EtcdHandover, PrimaryHandover, start_handovers
from anvil_durability.cluster.database.upkeep.replacement import CopyReplacement
from anvil_durability.cluster.database.upkeep.restarts import RestartTurn, connection_limit
from anvil_durability.cluster.membership import ClusterFiles, Member, MembershipRecord, TlsFiles
from anvil_durability.cluster.revocations import Revocations
from anvil_durability.databases.postgres import server_pid
from anvil_durability.durable_files import write_private
from anvil_durability.storage_layout import StorageLayout
from gossip.view import MembershipView

logger = logging.getLogger("anvil_durability.cluster.database.host")

_PATRONI_STOP_SECONDS = 22.0
_ETCD_STOP_SECONDS = 3.0
_SWITCHOVER_SECONDS = 30.0
_MAINTENANCE_SECONDS = 5.0
_DEFRAGMENT_SECONDS = 3600.0
_MEASURE_SECONDS = 30.0
_CHECKPOINT_SECONDS = 5.0
_ELECTION_SECONDS = 3.0
_ETCD_START_SECONDS = 5.0


class DatabaseHost:
    def __init__(
        self,
        layout: StorageLayout,
        record: MembershipRecord,
        scope: str,
        tls: TlsContexts,
        sizes: ServerSizes,
        *,
        gate: GateState,
        members: Callable[[], MembershipView | None],
        may_move_primary: bool,
    ) -> None:
        node, files = record.node, DatabaseFiles(layout)
        self.view = AgentReport()
        """The state of replication, if this node is the primary."""
        self._cluster_files = ClusterFiles(layout)
        self._files = files
        self._scope = scope
        self._sizes = sizes
        self.connection_limit = self.size_bytes = 0
        self._retained_wal, self._measure_at = sizes.settings["max_wal_size"], 0.0
        self._lost_slots = space.LostSlots(files.sockets)
        self._restart_turn = RestartTurn(node)
        self._hosts: tuple[Member, ...] = ()
        self._first_etcd = node
        self._tls_files = self._loaded_by_patroni = TlsFiles()
        self._revoked: frozenset[int] | None = None
        self._configuration: Mapping[str, object] = {}
        self._configured_for: object = None
        self._maintain_at = 0.0
        self._defragment_at = time.monotonic() + _DEFRAGMENT_SECONDS

        def servers() -> list[Member]:
            return list(dict.fromkeys([node, *self._hosts]))

        self._client = EtcdClient(tls, servers, scope)
        self._new_local_client = functools.partial(EtcdClient, tls, lambda: [node], scope)
        self._local_client = self._new_local_client()
        self._name = node.name
        self.failover = Failover(servers, files, tls, scope, gate)
        self.gate = gate
        self._etcd = EtcdServer(files, record, scope, self._client)
        self._patroni_api = HttpsClient(tls, node.address, node.patroni_port, 3.0)
        self._patroni = PatroniServer(files, self._patroni_api, self._etcd.program)
        self.replacement = CopyReplacement(node, files, self._patroni, self._client, sizes.min_free_bytes)
        self._coordinator = Coordinator(
            self._client,
            self._local_client,
            HttpsClient(tls, node.address, node.patroni_port, _SWITCHOVER_SECONDS),
            LocalSession(files.sockets),
            self.gate,
            int(sizes.settings["max_connections"]),
            sizes.planned_nodes,
        )
        self._coordinator.patroni.headers["Authorization"] = PATRONI_AUTHORIZATION
        self._members, keys = members, self.failover.last_keys
        store = GrantStore(EtcdClient(tls, servers, scope))
        self._handover = PrimaryHandover(servers, gate, self._patroni, store, self.failover, may_move=may_move_primary)
        etcd_handover = EtcdHandover(node.name, self._new_local_client(), self._etcd.program, keys)
        start_handovers(node.name, members, [self._handover, etcd_handover])

    @property
    def problems(self) -> list[str]:
        return list(filter(None, (*self._etcd.problems, self._patroni.program.problem, *self.replacement.problems)))

    @property
    def runs_patroni(self) -> bool:
        return self._patroni.program.pid is not None

    def has_loaded(self, tls: TlsFiles) -> bool:
        """Return whether etcd and Patroni use these files, as far as they run. This does not touch a drive."""
        return self._etcd.trusts(tls.authorities) and (not self._patroni.program.pid or self._loaded_by_patroni == tls)

    def reap(self) -> None:
        if not self._handover.is_active:
            self._patroni.reap()

    def keep_running(
        self,
        record: MembershipRecord,
        hosts: tuple[Member, ...],
        primary: AgentReport | None,
        reports: Mapping[Member, AgentReport],
    ) -> None:
        """Run etcd and Patroni. `primary` is the primary's report. Raises OSError or `ServiceError`."""
        self._hosts, name = hosts, record.node.name
        may_run = self._handover.resume(has_primary=primary is not None)
        self._copy_certificate()
        self._etcd.keep_running(hosts)
        self._etcd.follow_authorities(hosts)
        if self._etcd.is_founding:
            connections, nodes = self._coordinator.node_connections, self._sizes.planned_nodes
            self._client.put_document("config", shared_settings({}, record, connections, planned_nodes=nodes))
            self._etcd.finish_founding()
        if not may_run:
            return
        with contextlib.suppress(OSError):  # A missing or damaged copy is replaced below.
            if server_pid(self._files.directory) is None and not self._patroni.is_copying():
                TimelineFiles(self._files.wal).undo_skipping()
        self._measure()
        self._lost_slots.drop_if_due()
        self.replacement.step(hosts, reports, primary)
        if self._restart_turn.is_due(reports, primary, time.monotonic()):
            reason = self.replacement.damage or "the cluster needs more connections"
            logger.info("Restarting the database server", extra={"reason": reason})
            self._stop_server(gracefully=True)
            return
        is_member = self._etcd.is_member
        is_streaming = primary is not None and name in primary.lag_bytes
        # Patroni exits if its first etcd server is unreachable, and keeps using it otherwise. It should be the local
        # one, because a server that fails together with the primary delays the election by a timeout.
        if self._patroni.program.pid is None:
            self._first_etcd = self._client.find_working_server()
            is_starting = not self._etcd.program.failures and self._etcd.program.uptime_seconds < _ETCD_START_SECONDS
            if self._first_etcd != record.node and is_starting:
                return
        elif self._first_etcd != record.node and primary is not None and is_streaming and name in primary.voters:
            self._first_etcd = self._client.find_working_server()
            self._patroni.needs_restart = self._first_etcd == record.node
        self._configure(record, may_lead=is_member)
        if not self.replacement.lacks_room and not self._handover.is_active:
            self._patroni.keep_running(self._configuration)
        # Two voters are less available than one, so etcd grows only when three nodes have the database.
        is_voter = is_member and not self._etcd.program.failures and (primary is None or name in primary.voters)
        if not is_voter and record.node in record.database_members and self._is_strict(primary):
            self._etcd.join(hosts)
        if is_voter and primary is not None and time.monotonic() >= self._defragment_at:
            self._defragment_at = time.monotonic() + _DEFRAGMENT_SECONDS
            self._local_client.defragment_if_needed()

    def _configure(self, record: MembershipRecord, *, may_lead: bool) -> None:
        affected = self._affected_names(with_recovering=False)
        is_preferred = bool(affected) and self._name not in affected
        inputs = record, self._hosts, self._first_etcd, may_lead, self._retained_wal, is_preferred
        if inputs != self._configured_for:
            settings = {**self._sizes.settings, "max_slot_wal_keep_size": self._retained_wal}
            self._configuration = node_configuration(
                self._files,
                record,
                self._scope,
                self._hosts,
                settings,
                etcd=self._first_etcd,
                may_lead=may_lead,
                is_preferred=is_preferred,
            )
            self._configured_for = inputs

    def _affected_names(self, *, with_recovering: bool) -> set[str]:
        """Return the nodes that are impaired or have an impaired link."""
        impairments = view.impairments if (view := self._members()) is not None else ()
        return {name for each in impairments if with_recovering or not each.is_recovering for name in each.names}

    def coordinate(self, record: MembershipRecord, reachable: Collection[Member]) -> tuple[Member, ...]:
        """Do the primary's duties and return the new hosts. Raises `ServiceError` or psycopg.Error."""
        previous = self.view
        try:
            self.view = self._coordinator.observe(record, self._hosts, reachable)
        except Exception:
            self.view = dataclasses.replace(previous, recent_position=0)  # No copy counts while its lag is unknown.
            raise
        has_changed = (self.view.hosts, self.view.synchronous) != (self._hosts, previous.synchronous)
        if (has_changed or time.monotonic() >= self._maintain_at) and not self._handover.is_active:
            self._maintain_at = time.monotonic() + _MAINTENANCE_SECONDS
            self._coordinator.remove_former_members(self.view.hosts)
            affected = self._affected_names(with_recovering=True)
            self._coordinator.maintain(record, self.view, [each for each in reachable if each.name not in affected])
        return self.view.hosts

    def stop(self, *, gracefully: bool) -> None:
        """Stop the services. After a graceful stop of the primary, a standby takes over at once."""
        self._stop_server(gracefully=gracefully)
        self._etcd.program.stop(_ETCD_STOP_SECONDS * gracefully)

    def _stop_server(self, *, gracefully: bool) -> None:
        deadline = time.monotonic() + _PATRONI_STOP_SECONDS * gracefully
        if gracefully and self.gate.is_open() and self.view.is_strict:
            self._hand_over(deadline)
        self.gate.is_suspended = True
        self._patroni.stop(max(0.0, deadline - time.monotonic()))
        self.gate.open_until = 0.0  # The grant must not apply to the next server.

    def retire(self, *, delete: bool) -> None:
        """Stop the services after the role has moved, and optionally delete the local copy."""
        if self._patroni.program.pid or self._etcd.program.pid:
            self.stop(gracefully=True)
        if delete and self._files.data.exists():
            delete_member_data(self._files)
            self._files.control_file.unlink(missing_ok=True)
            shutil.rmtree(self._files.outdated_data, ignore_errors=True)
            shutil.rmtree(self._files.data)
            logger.info("Deleted the local copy of the database, because other nodes have taken over its role")

    def _measure(self) -> None:
        """Update the figures for the node's report, and the amount of WAL that it keeps for the others."""
        data, sizes = self._files.data, self._sizes
        self.connection_limit = connection_limit(data)
        if time.monotonic() >= self._measure_at and self._files.control_file.exists():
            self._measure_at = time.monotonic() + _MEASURE_SECONDS
            self.size_bytes = space.directory_bytes(data / "base")
            room_bytes = space.room_for_wal(data, sizes.min_free_bytes)
            self._retained_wal = space.retained_wal(sizes.settings["max_wal_size"], self.size_bytes, room_bytes)
            self._patroni.needs_reload |= space.remove_stored_limit(data)

    def _hand_over(self, deadline: float) -> None:
        """Stop the primary's server with little left to flush, and start the election as soon as it has exited."""
        with contextlib.suppress(psycopg.Error):
            session = LocalSession(self._files.sockets)
            session.query(b"SET statement_timeout = %d" % (_CHECKPOINT_SECONDS * 1000))
            session.query(b"CHECKPOINT")
        self.gate.is_suspended = True
        # The signal to stop may have interrupted a request of the other clients. If etcd fails, the grant expires.
        with contextlib.suppress(ServiceError), contextlib.closing(self._new_local_client()) as etcd:
            store = GrantStore(etcd)
            store.end_grant(self._name)
            if not self._patroni.stop_server_directly(deadline):
                return
            store.resign(self._name)
            # The standbys' Patroni may be using this node's etcd for the election.
            deadline = min(deadline, time.monotonic() + _ELECTION_SECONDS)
            while not store.read().is_grant_of_leader and time.monotonic() < deadline:
                time.sleep(0.2)

    def _is_strict(self, primary: AgentReport | None) -> bool:
        if primary is not None:
            return primary.is_strict
        return bool(self._client.get_document("config").get("synchronous_mode_strict"))

    def _copy_certificate(self) -> None:
        """Pass on the TLS files. etcd rereads the certificate and the CRL by itself, and Patroni when it reloads."""
        source, api = self._cluster_files, self._patroni_api
        if (tls := TlsFiles.read(source)) != self._tls_files:
            write_private(self._files.ca_certificate, tls.authorities, inherit_owner=True)
            write_private(self._files.certificate, tls.certificate + source.key.read_bytes(), inherit_owner=True)
            self._tls_files, self._patroni.needs_reload = tls, True
        elif api.peer_certificate is not None:
            if ssl.DER_cert_to_PEM_cert(api.peer_certificate).encode() == tls.certificate:
                self._loaded_by_patroni = tls
            else:  # Patroni overlooks a new certificate if its configuration has changed too.
                self._patroni.needs_reload = True
        api.peer_certificate = None
        if (revoked := Revocations.load(source).serials) != self._revoked:
            write_private(self._files.revocation_list, revocation_list(source, revoked), inherit_owner=True)
            self._revoked = revoked
