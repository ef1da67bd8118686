"""The supervisor's threads that serve enrollment and keep the membership record and the certificate up to date."""

from __future__ import annotations

import json
import logging
import threading
import time
from datetime import datetime

from django.db import Error, connections

from anvil_durability.cluster import renewal
from anvil_durability.cluster.addresses import format_endpoint
from anvil_durability.cluster.certificates import key_fingerprint, load_key
from anvil_durability.cluster.issuer import Issuer, describe_members
from anvil_durability.cluster.membership import ClusterError, ClusterFiles, MembershipRecord, require_membership
from anvil_durability.cluster.protocol import EnrollmentServer
from anvil_durability.cluster.shared_values import JoinPolicy
from anvil_durability.storage_layout import StorageLayout
from control.services.origin import AuditOrigin
from control.services.topology import cluster_members
from control.services.topology.cluster_members import MemberDetails
from dataplane.errors import AccessDenied

logger = logging.getLogger(__name__)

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
        self._server: EnrollmentServer | None = None
        self._stopping = threading.Event()

    def start(self) -> None:
        """Register the member and start the threads. Raises `ClusterError`, OSError or a database error."""
        record = require_membership(self._layout)
        self._register(record)
        self._store_initial_tokens()
        endpoint = record.listen_host, record.node.enrollment_port
        issuer = Issuer(self._layout, self._policy, self._origin)
        try:
            self._server = EnrollmentServer(endpoint, self._files, issuer.respond)
        except OSError as error:
            raise ClusterError(
                f"Cannot bind the enrollment port {format_endpoint(endpoint)}: {error.strerror}. Free that port."
            ) from error
        threading.Thread(target=self._run, name="member-agent", daemon=True).start()

    def stop(self) -> None:
        self._stopping.set()
        if self._server is not None:
            self._server.stop()
            self._server = None

    def _register(self, record: MembershipRecord) -> None:
        node, key = record.node, key_fingerprint(load_key(self._files.key).public_key())
        others = [MemberDetails(each.name, each.address, each.port) for each in record.database_members]
        details = MemberDetails(node.name, node.address, node.port, key)
        try:
            cluster_members.register_member(details, self._node_id, others, origin=self._origin)
        except AccessDenied as error:
            raise ClusterError(str(error)) from error

    def _store_initial_tokens(self) -> None:
        """Move the hashes of the tokens that `anvil cluster init` has printed into the database."""
        if self._files.initial_tokens.exists():
            for digest, expires_at in json.loads(self._files.initial_tokens.read_bytes()).items():
                cluster_members.add_token(digest, datetime.fromisoformat(expires_at), origin=self._origin)
            self._files.initial_tokens.unlink()

    def _run(self) -> None:
        while not self._stopping.is_set():
            try:
                self._round()
            except Exception:  # The next round may succeed, and nothing else renews the certificate.
                logger.exception("Cannot update the cluster membership")
            self._stopping.wait(_ROUND_SECONDS)

    def _round(self) -> None:
        try:
            members = describe_members(require_membership(self._layout).node.name)
        except Error:
            members = None  # The database may have moved to nodes that only the other members know.
        finally:
            connections.close_all()
        if self._stopping.is_set():
            return
        if members is not None:
            renewal.update_members(self._layout, members)
        is_due = renewal.needs_renewal(self._files, require_membership(self._layout))
        if (is_due or members is None) and time.monotonic() >= self._refresh_at:
            self._refresh_at = time.monotonic() + _REFRESH_SECONDS
            try:
                renewal.refresh(self._layout)
            except ClusterError as error:
                if is_due:
                    logger.warning("Cannot renew the cluster certificate", extra={"reason": str(error)})
