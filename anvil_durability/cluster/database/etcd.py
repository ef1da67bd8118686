"""Runs this node's etcd server and keeps it a member of the cluster.

A node joins as a learner, which does not count towards the quorum, and is promoted when it has caught up. A member
that has lost its log must never vote under its old ID, so it removes that ID and joins again. A member that
merely fails to start keeps its vote and its log, because the quorum may need them.
"""

from __future__ import annotations

import json
import logging
import shutil
import signal
import time
from collections.abc import Sequence

from anvil_durability.cluster.addresses import format_endpoint
from anvil_durability.cluster.certificates import split_pem
from anvil_durability.cluster.database.clients import EtcdClient, EtcdMember, EtcdValue, ServiceError, peer_url
from anvil_durability.cluster.database.program import Program
from anvil_durability.cluster.database.requirements import etcd_environment, etcd_output
from anvil_durability.cluster.database.state import DatabaseFiles
from anvil_durability.cluster.database.upkeep.etcd_versions import VersionCheck
from anvil_durability.cluster.database.upkeep.evidence import etcd_error, needs_new_member
from anvil_durability.cluster.membership import Member, MembershipRecord
from anvil_durability.durable_files import write_private
from dataplane.shards.store.durable_directory import sync_directory

logger = logging.getLogger("anvil_durability.cluster.database.etcd")

_RESTART_KEY = "/etcd-restart"
_TURN_SECONDS = 4.0
"""The time within which a node that has written the restart key must stop its server. The others wait that long."""
_CONFIRMATIONS = 3
"""The number of consecutive exits that must report damage before the member is replaced."""
_PROVEN_SECONDS = 3600.0
"""The time for which a replaced member must run before it may be replaced again."""


def prepare_first_member(files: DatabaseFiles, node: Member) -> None:
    """Allow the next start to create a new etcd cluster. Only the node with the standalone database may do this."""
    delete_member_data(files)
    _write_identity(files, "", f"{node.name}={peer_url(node)}")


def delete_member_data(files: DatabaseFiles) -> None:
    files.etcd_identity.unlink(missing_ok=True)
    files.etcd_versions.unlink(missing_ok=True)
    sync_directory(files.directory)
    if files.etcd.exists():
        shutil.rmtree(files.etcd)


def _write_identity(files: DatabaseFiles, member_id: str, initial_cluster: str) -> None:
    """Save the member's ID. `initial_cluster` permits a start without a log, and is cleared before the member votes."""
    content = json.dumps({"id": member_id, "initial_cluster": initial_cluster}).encode()
    write_private(files.etcd_identity, content, inherit_owner=True)


def skip_san_flag(program: str) -> str:
    """Return this etcd's name for the flag that accepts a peer's certificate from any source address.

    etcd 3.4 and 3.5 know only the name with the prefix `experimental-`, and 3.7 only the one without. Raises OSError.
    """
    name = "peer-skip-client-san-verification"
    return name if f"--{name}" in etcd_output(program, "--help") else f"experimental-{name}"


class EtcdServer:
    def __init__(self, files: DatabaseFiles, record: MembershipRecord, scope: str, client: EtcdClient) -> None:
        self.program = Program("etcd", files.directory, signal.SIGKILL)
        self._files = files
        self._record = record
        self._scope = scope
        self._client = client
        self._authorities: set[bytes] = set()
        """The authorities with which the server was started."""
        self._last_turn = 0, float("-inf")
        """The revision of the restart key, and the monotonic time at which this node first saw it."""
        self._versions = VersionCheck(record.node, files, client)
        self._error = ""
        self._damaged_exits = 0
        self._was_replaced = False

    @property
    def problems(self) -> list[str]:
        problem = self.program.problem
        if problem and self._error:
            problem += f" Its last error: {self._error[:300]}."
        if problem and self._was_replaced and self._damaged_exits:
            problem += " Its data was already replaced once. Check the drive, and restart the node to try again."
        return [problem, self._versions.problem]

    @property
    def is_founding(self) -> bool:
        return self._identity().get("id") == ""

    @property
    def is_member(self) -> bool:
        identity = self._identity()
        if not identity or identity["initial_cluster"]:
            return bool(identity)
        log = self._files.etcd / "member" / "wal"
        return log.is_dir() and any(path.suffix == ".wal" for path in log.iterdir())  # `glob` would hide an I/O error.

    def keep_running(self, hosts: Sequence[Member]) -> None:
        if self.program.has_exited():
            self._error = etcd_error(self.program.new_output())
            self._damaged_exits = self._damaged_exits + 1 if needs_new_member(self._error) else 0
        elif self.program.pid is not None and not self.program.failures:
            self._damaged_exits = 0
            self._was_replaced &= self.program.uptime_seconds < _PROVEN_SECONDS
            self._versions.record()
        if self.program.is_due and self.is_member and self._versions.may_start(hosts):
            self.program.start(self._command(), etcd_environment())
            self._authorities = set(split_pem(self._files.ca_certificate.read_bytes()))

    def trusts(self, authorities: bytes) -> bool:
        """Return False if the server must restart to trust exactly these authorities."""
        return self.program.pid is None or self._authorities == set(split_pem(authorities))

    def follow_authorities(self, hosts: Sequence[Member]) -> None:
        """Restart the server, in turn with the others, if the authorities have changed. It reads them only once."""
        if self.trusts(authorities := self._files.ca_certificate.read_bytes()):
            return
        try:
            # A server that does not even trust the issuing authority is of no use to the others.
            if split_pem(authorities)[0] in self._authorities and not self._prepare_restart(hosts):
                return
        except ServiceError as error:
            logger.debug("etcd cannot restart yet", extra={"reason": str(error)})
            return
        logger.info("Restarting etcd, because the certificate authorities have changed")
        self.program.stop(0)  # A graceful stop would keep clients waiting, instead of sending them to another server.
        self.keep_running(hosts)

    def _prepare_restart(self, hosts: Sequence[Member]) -> bool:
        """Take the turn to restart if all other voters work, and give up the leadership. Raises `ServiceError`."""
        node, voters = self._record.node, {each.name: each for each in self._client.members() if not each.is_learner}
        if (own := voters.pop(node.name, None)) is None or not voters:
            return True
        others = [host for host in hosts if host.name in voters]
        turn = self._client.transact({}, {}, [_RESTART_KEY])[1].get(_RESTART_KEY, EtcdValue())
        if turn.revision != self._last_turn[0]:
            self._last_turn = turn.revision, time.monotonic()
        if len(others) < len(voters) or time.monotonic() < self._last_turn[1] + _TURN_SECONDS:
            return False
        for host in others:
            with self._client.only(host) as other:
                other.find_working_server()
        deadline = time.monotonic() + _TURN_SECONDS - 1
        if not self._client.transact({_RESTART_KEY: turn.revision}, {_RESTART_KEY: node.name}, [_RESTART_KEY])[0]:
            return False
        with self._client.only(node) as local:
            if local.leader_id() == own.id:
                local.transfer_leadership(voters[others[-1].name])
        return time.monotonic() < deadline

    def finish_founding(self) -> None:
        _write_identity(self._files, self._client.members()[0].id, "")

    def join(self, hosts: Sequence[Member]) -> None:
        """Take the next step towards being a voter. Raises `ServiceError`, also if etcd has no quorum."""
        url, identity = peer_url(self._record.node), self._identity()
        listed = next((member for member in self._client.members() if member.peer_url == url), None)
        is_damaged = self._damaged_exits >= _CONFIRMATIONS and not self._was_replaced
        if listed is None or listed.id != identity.get("id") or not self.is_member or is_damaged:
            if self._versions.may_start(hosts):
                self._join_as_learner(listed)
                self.keep_running(hosts)
        elif listed.is_learner and listed.name:
            _write_identity(self._files, listed.id, "")
            self._client.promote(listed)
            logger.info("This node now votes in etcd")

    def _join_as_learner(self, previous: EtcdMember | None) -> None:
        node = self._record.node
        self.program.stop(0)
        if previous is not None:
            self._client.remove(previous)
        delete_member_data(self._files)
        if self._damaged_exits >= _CONFIRMATIONS:
            logger.error("This node joins etcd again, because its data is unusable", extra={"reason": self._error})
            self._was_replaced, self._damaged_exits = True, 0
        members = self._client.add_learner(node)
        own = next(member for member in members if member.peer_url == peer_url(node))
        peers = (f"{node.name if each == own else each.name or each.id}={each.peer_url}" for each in members)
        _write_identity(self._files, own.id, ",".join(peers))

    def _identity(self) -> dict[str, str]:
        try:
            return dict(json.loads(self._files.etcd_identity.read_bytes()))
        except FileNotFoundError, ValueError:
            return {}

    def _command(self) -> list[str]:
        files, node, host = self._files, self._record.node, self._record.listen_host
        program = shutil.which("etcd") or "etcd"
        tls = {
            "cert-file": files.certificate,
            "key-file": files.certificate,
            "trusted-ca-file": files.ca_certificate,
            "client-cert-auth": "true",
        }
        flags = {
            "name": node.name,
            "data-dir": f"/proc/self/cwd/{files.etcd.name}",  # A mount or a rename cannot redirect this path.
            "listen-client-urls": f"https://{format_endpoint((host, node.etcd_client_port))}",
            "listen-peer-urls": f"https://{format_endpoint((host, node.etcd_peer_port))}",
            "advertise-client-urls": f"https://{node.endpoint(node.etcd_client_port)}",
            "initial-advertise-peer-urls": peer_url(node),
            "initial-cluster": self._identity()["initial_cluster"] or f"{node.name}={peer_url(node)}",
            "initial-cluster-state": "new" if self.is_founding else "existing",
            "initial-cluster-token": f"{self._record.cluster_id}-{self._scope}",
            **tls,
            **{f"peer-{name}": value for name, value in tls.items()},
            "client-crl-file": files.revocation_list,
            "peer-crl-file": files.revocation_list,
            # A machine with several addresses may connect from one that its certificate does not name.
            skip_san_flag(program): "true",
            "pre-vote": "true",  # A member that returns from a partition must not force an election.
            "heartbeat-interval": 200,
            "election-timeout": 1000,
            "auto-compaction-retention": "1h",
            "snapshot-count": 10000,
            "max-wals": 2,
            "logger": "zap",
            "log-level": "warn",
        }
        return [program, *(f"--{name}={value}" for name, value in flags.items())]
