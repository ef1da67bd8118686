"""Drives a rotation of the certificate authority: it starts each step when all members have applied the last one.

The members' files hold all progress, so a run on any node continues an interrupted one.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from django import db

from anvil_durability.cluster import protocol
from anvil_durability.cluster.authority import AuthorityState, Phase
from anvil_durability.cluster.certificates import creation_time, load_key
from anvil_durability.cluster.database.command_access import collect_reports, known_hosts
from anvil_durability.cluster.membership import ClusterError, ClusterFiles, Member, Role, require_membership
from anvil_durability.cluster.protocol import ClusterUnavailable, Message
from anvil_durability.storage_layout import StorageLayout
from control.services import audit
from control.services.origin import AuditOrigin
from control.services.topology import cluster_members

_POLL_SECONDS = 1.0
_TIMEOUT_SECONDS = 10.0
_REPORT_SECONDS = 15.0
_STEPS = {
    Phase.TRUST_BOTH: "Step 1 of 3: the nodes trust both authorities.",
    Phase.REISSUE: "Step 2 of 3: the nodes get certificates from the new authority.",
    Phase.DROP_OLD: "Step 3 of 3: the nodes drop the old authority.",
    Phase.COMPLETE: "All running nodes trust only the new authority.",
}


class AuthorityRotation:
    def __init__(self, layout: StorageLayout, origin: AuditOrigin, report: Callable[[str], None]) -> None:
        self.absent: list[str] = []
        """The storage nodes that have never responded. They catch up when they return."""
        self.revoked_tokens: list[str] = []
        self._files = ClusterFiles(layout)
        self._origin = origin
        self._report = report
        self._awaited = {require_membership(layout).node}
        self._final_revision: int | None = None
        self._excluded: set[str] = set()
        """The removed members because of which this run has already started another rotation."""

    def run(self, wait_seconds: float) -> None:
        """Complete the rotation that is in progress, or else a new one. Raises `ClusterError`."""
        deadline, report_at = time.monotonic() + wait_seconds, time.monotonic() + _REPORT_SECONDS
        while True:
            try:
                if self._step():
                    return
                continue
            except ClusterUnavailable as error:
                reason = str(error)
            except db.OperationalError, db.InterfaceError:
                reason = "The cluster's database is unavailable."
                db.connections.close_all()
            if time.monotonic() >= deadline:
                raise ClusterError(
                    f"The certificate authority has not been replaced yet. {reason} Check `anvil cluster status`, and "
                    "repeat the command to continue."
                )
            if time.monotonic() >= report_at:
                report_at = time.monotonic() + _REPORT_SECONDS
                self._report(f"Waiting. {reason}")
            time.sleep(_POLL_SECONDS)

    def _step(self) -> bool:
        """Start the next step, or return True if none is left. Raises `ClusterUnavailable` if it is too early."""
        roles = {Member(row.name, row.address, row.port): row.role for row in cluster_members.active_members()}
        issuers = [member for member, role in roles.items() if role == Role.DATABASE]
        if not issuers:
            raise ClusterUnavailable("No database node has registered yet.")
        state = self._common_state(list(roles), issuers)
        if self._final_revision is None:
            self._final_revision = state.revision - state.phase + len(Phase)
        if state.revision >= self._final_revision:
            if not (exposed := _removed_during_rotation(state) - self._excluded):
                return True
            self._excluded |= exposed
            self._final_revision += len(Phase)
            self._report(f"Rotating again, because these nodes were removed meanwhile: {', '.join(sorted(exposed))}.")
        phase = Phase((state.phase + 1) % len(Phase))
        request = {"operation": "rotate-authority", "revision": state.revision}
        with cluster_members.membership_lock():
            # A token names one authority, and anyone with the old key can create tokens until the last step.
            revoked = cluster_members.revoke_unused_tokens(origin=self._origin)
            cluster_id = require_membership(self._files.layout).cluster_id
            audit.record(self._origin, "cluster_authority.rotate", cluster_id, after={"step": phase.name.lower()})
            self._call(issuers[0], protocol.sign(load_key(self._files.key), request))
        self.revoked_tokens += revoked
        self._report(_STEPS[phase])
        return False

    def _common_state(self, members: list[Member], issuers: list[Member]) -> AuthorityState:
        """Return the state that the services of all running members use, or raise `ClusterUnavailable`."""
        with ThreadPoolExecutor(16) as pool:
            responses = zip(members, pool.map(self._identify, members), strict=True)
            found = {member: response for member, response in responses if response is not None}
        if outdated := [member for member, response in found.items() if "authority" not in response]:
            raise ClusterError(
                f"These nodes run a version that cannot replace the certificate authority: {_names(outdated)}. "
                "Upgrade them, and repeat the command."
            )
        reports = collect_reports(self._files.layout, members)
        self._awaited |= {*found, *reports, *issuers, *known_hosts(self._files.layout)}
        self.absent = [member.name for member in members if member not in self._awaited]
        if silent := [each for each in members if each in self._awaited and not (each in found and each in reports)]:
            raise ClusterUnavailable(
                f"These nodes do not respond: {_names(silent)}. Start them, or remove them if they are lost."
            )
        states = {member: AuthorityState.decode(response["authority"]) for member, response in found.items()}
        newest = max((states[member] for member in issuers), key=lambda state: state.revision)
        if behind := [
            each for each in found if states[each] != newest or reports[each].tls_digest != found[each]["tls_digest"]
        ]:
            raise ClusterUnavailable(f"These nodes are still loading their certificates: {_names(behind)}.")
        return newest

    def _identify(self, member: Member) -> Message | None:
        try:
            return self._call(member, {"operation": "identify"})
        except ClusterUnavailable:
            return None

    def _call(self, member: Member, request: Message) -> Message:
        trusted = self._files.ca_certificate.read_text()
        return protocol.call((member.address, member.enrollment_port), request, trusted, _TIMEOUT_SECONDS)


def _removed_during_rotation(state: AuthorityState) -> set[str]:
    """Return the removed members that may have the key of the newest authority, or a certificate from it.

    The time covers a member that was lost before it could report its revision.
    """
    began_at, before = creation_time(state.history[-1][0]), state.revision - (state.phase or len(Phase))
    return {
        row.name
        for row in cluster_members.removed_members()
        if row.authority_revision > before or (row.removed_at is not None and row.removed_at > began_at)
    }


def _names(members: list[Member]) -> str:
    return ", ".join(member.name for member in members)
