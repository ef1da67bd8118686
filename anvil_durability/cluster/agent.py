"""The supervisor's threads that serve enrollment and keep the membership record and the certificate up to date."""

from __future__ import annotations

import contextlib
import json
import logging
import time
from datetime import datetime
from typing import Any, cast

from django.db import Error, connection, connections

from anvil_durability.cluster import renewal
from anvil_durability.cluster.addresses import format_endpoint
from anvil_durability.cluster.authority import AuthorityState, files_lock
from anvil_durability.cluster.certificates import LIFETIME, key_fingerprint, load_key, remaining_validity
from anvil_durability.cluster.database.state import DatabaseState, PendingStep
from anvil_durability.cluster.issuer import Issuer, describe_members, record_certificate, record_peers
from anvil_durability.cluster.membership import (
    ClusterError,
    ClusterFiles,
    Role,
    convert_membership,
    require_membership,
)
from anvil_durability.cluster.protocol import EnrollmentServer, MemberRemoved
from anvil_durability.cluster.revocations import RemovedMember, Revocations, guest_name, is_guest_name
from anvil_durability.cluster.secret_sync import synchronize_secrets
from anvil_durability.cluster.shared_values import JoinPolicy
from anvil_durability.databases.topology_changes import topology_fingerprint
from anvil_durability.storage_layout import StorageError, StorageLayout
from control.global_copy.link import LINK
from control.global_copy.source import CutOff
from control.services.origin import AuditOrigin
from control.services.topology import cluster_members, guest_clusters
from control.services.topology.cluster_members import MemberDetails
from dataplane.errors import AccessDenied, DomainError
from dataplane.runtime.periodic_thread import PeriodicThread, RunOutcome

logger = logging.getLogger("anvil_durability.cluster.agent")

_ROUND_SECONDS = 3.0
_REFRESH_SECONDS = 20.0
"""The minimum interval between two requests to the database nodes."""


class MemberAgent:
    """The background work of a cluster member. Other parts of the node notice its changes by reading the files."""

    def __init__(self, layout: StorageLayout, policy: JoinPolicy, node_id: str) -> None:
        self._layout = layout
        self._files = ClusterFiles(layout)
        self._policy = policy
        self._node_id = node_id
        self._origin = AuditOrigin(f"node:{node_id}")
        self._refresh_at = 0.0
        self._revision: int | None = None
        """The latest revision of the authority that a database node has reported."""
        self._members: dict[str, Any] = {}
        self._settled: object = None
        """The state of the database and the files before the last round that left nothing to do."""
        self._server: EnrollmentServer | None = None
        self._thread = PeriodicThread(
            "member-agent",
            self._round,
            _ROUND_SECONDS,
            logger=logger,
            failure_message="Cannot update the cluster membership",
            on_stop=connections.close_all,
        )

    def start(self) -> None:
        """Register the member and start the threads. Raises `ClusterError`, OSError or a database error."""
        record = require_membership(self._layout)
        convert_membership(self._layout)
        self._register()
        with contextlib.suppress(CutOff):  # A rotation waits for the link.
            synchronize_secrets(self._layout, self._policy.configured_secrets)
        self._store_initial_tokens()
        endpoint = record.listen_host, record.node.enrollment_port
        issuer = Issuer(self._layout, self._policy, self._origin)
        try:
            self._server = EnrollmentServer(endpoint, self._files, issuer.respond)
        except OSError as error:
            raise ClusterError(
                f"Cannot bind the enrollment port {format_endpoint(endpoint)}: {error.strerror}. Free that port."
            ) from error
        LINK.make_lasting()
        self._thread.start(immediately=True)

    def stop(self) -> None:
        self._thread.stop()
        if self._server is not None:
            self._server.stop()
            self._server = None

    def _register(self) -> None:
        record, revocations = require_membership(self._layout), Revocations.load(self._files)
        node, key = record.node, key_fingerprint(load_key(self._files.key).public_key())
        # A round saves the revocations before the record, so the record may still list a removed member.
        listed = [each for each in record.database_members if each.name not in revocations.removed]
        others = [MemberDetails(each.name, each.address, each.port) for each in listed]
        details = MemberDetails(node.name, node.address, node.port, key)
        try:
            with cluster_members.membership_lock():
                cluster_members.register_member(details, self._node_id, others, origin=self._origin)
                self._restore_removals(revocations)
        except AccessDenied as error:
            raise ClusterError(str(error)) from error

    def _restore_removals(self, revocations: Revocations) -> None:
        """Record the removals that a recovered database lacks, before this node's list is replaced with its own."""
        has_recovered = DatabaseState.load(self._layout).pending == PendingStep.RESET_MEMBERS
        for name, each in revocations.removed.items():
            if is_guest_name(name):
                continue
            details = MemberDetails(name, each.address, each.port, each.public_key)
            certificates = dict.fromkeys(each.serials, time.time() + LIFETIME.total_seconds())
            cluster_members.restore_removed_member(details, each.node_id, certificates, origin=self._origin)
            if has_recovered:  # On any other start, an active row means that the member was readmitted.
                cluster_members.remove_member(name, origin=self._origin)

    def _store_initial_tokens(self) -> None:
        """Move the hashes of the tokens that `anvil cluster init` has printed into the database."""
        if self._files.initial_tokens.exists():
            for digest, expires_at in json.loads(self._files.initial_tokens.read_bytes()).items():
                cluster_members.add_token(digest, datetime.fromisoformat(expires_at), origin=self._origin)
            self._files.initial_tokens.unlink()

    def _update_secrets(self) -> bool:
        try:
            return synchronize_secrets(self._layout, self._policy.configured_secrets)
        except (ClusterError, DomainError, StorageError, OSError) as error:  # The certificate must still be renewed.
            logger.error("Cannot update the cluster secret", extra={"reason": str(error)})
            return False

    def _follow_database(self) -> dict[str, Any]:
        """Reconcile the files with the database, unless neither has changed. Return the description of the members."""
        state = _current_topology(), self._file_versions(), DatabaseState.load(self._layout).hosts, LINK.switches
        if state != self._settled:
            record = require_membership(self._layout)
            if record.is_guest and not cluster_members.own_members().filter(node_id=self._node_id).exists():
                self._register()  # The home has been recovered, which forgets all members.
            self._members = describe_members(record.node.name)
            self._follow_certificates()
            record_peers(self._layout)
            LINK.secure_reads()
            self._settled = state if self._update_secrets() else None
        return self._members

    def _file_versions(self) -> dict[str, tuple[int, int, int]]:
        files, versions = self._files, {}
        for path in (files.record, files.certificate, files.authority, files.revocations, files.secrets):
            with contextlib.suppress(FileNotFoundError):
                found = path.stat()
                versions[path.name] = found.st_ino, found.st_size, found.st_ctime_ns
        return versions

    def _round(self) -> RunOutcome:
        try:
            members = self._follow_database()
        except CutOff:
            members = self._members  # The region's copy can be read, and the reports wait for the link.
        except Error:
            members = None  # The database may have moved to nodes that only the other members know.
            connections.close_all()
        if self._thread.is_stopping:
            return RunOutcome.SKIPPED
        if members:
            renewal.update_members(self._layout, members)
        is_due = renewal.needs_renewal(self._files, require_membership(self._layout))
        is_due |= self._revision not in (None, AuthorityState.load(self._files).revision)
        if (is_due or members is None) and time.monotonic() >= self._refresh_at:
            self._refresh_at = time.monotonic() + _REFRESH_SECONDS
            try:
                renewal.refresh(self._layout, self._revision or 0)
            except MemberRemoved as error:
                logger.error("The other nodes refuse this one: stop it", extra={"reason": str(error)})
                return RunOutcome.FAILED
            except ClusterError as error:
                if is_due:
                    logger.warning("Cannot renew the cluster certificate", extra={"reason": str(error)})
                    return RunOutcome.FAILED
        return RunOutcome.FAILED if members is None else RunOutcome.DONE

    def _follow_certificates(self) -> None:
        """Report this member's certificate, and read the removed members and the progress of a rotation."""
        name = require_membership(self._layout).node.name
        if remaining_validity(self._files.certificate):
            record_certificate(name, self._files.certificate.read_bytes(), AuthorityState.load(self._files).revision)
        active, removed_rows = cluster_members.active_and_removed_members()
        revision = max((row.authority_revision for row in active if row.role == Role.DATABASE), default=None)
        if revision != self._revision:
            self._revision, self._refresh_at = revision, 0.0
        in_use = {row.node_id for row in active}
        removed = {
            row.name: RemovedMember(
                "" if row.node_id in in_use else row.node_id,
                sorted(row.certificates),
                row.address,
                row.port,
                row.public_key,
            )
            for row in removed_rows
        }
        # A node that was mistaken for lost may be the primary or a needed voter, so it first hands over its role.
        exempt = [name, *(host.name for host in DatabaseState.load(self._layout).hosts)]
        admitted, shut_out = guest_clusters.guests()
        removed |= {guest_name(row.cluster, row.name): RemovedMember("", sorted(row.certificates)) for row in shut_out}
        exempt += [guest_name(row.cluster, row.name) for row in admitted]
        keys, clusters = [row.public_key for row in (*active, *admitted)], guest_clusters.admitted_clusters()
        with files_lock(self._files):
            # A recovered database has forgotten the guests, whose certificates are still valid.
            earlier = {
                name: each for name, each in Revocations.load(self._files).removed.items() if is_guest_name(name)
            }
            if not self._thread.is_stopping:
                Revocations(earlier | removed, keys, clusters).without(exempt).save(self._files)


def _current_topology() -> str:
    """Return the topology's fingerprint, with a new connection if a failover has ended the previous round's."""
    if cast("Any", connection).is_on_copy and not LINK.is_cut_off:
        connection.close()
    if connection.connection is not None:
        with contextlib.suppress(Error):
            return topology_fingerprint()
        connection.close()
    return topology_fingerprint()
