"""Moves the primary and etcd's leader away from a node that is impaired or has an impaired link.

The primary only closes its gate and stops, which is as safe as a crash. The usual election follows. Patroni's own
switchover would need the WAL to get through, and would promote a named candidate without comparing positions.
"""

from __future__ import annotations

import contextlib
import logging
import math
import signal
import threading
import time
from collections.abc import Callable, Collection, Sequence

from anvil_durability.cluster.database.clients import EtcdClient, ServiceError
from anvil_durability.cluster.database.failover import Failover
from anvil_durability.cluster.database.grants import BETWEEN_DEPOSALS_SECONDS, GrantStore, GrantView, Handovers
from anvil_durability.cluster.database.patroni import PatroniServer
from anvil_durability.cluster.database.program import Program
from anvil_durability.cluster.database.routing.gate_state import GateState, now
from anvil_durability.cluster.membership import Member
from dataplane.runtime.periodic_thread import PeriodicThread, RunOutcome
from gossip.health.impairment import Cause, Impairment
from gossip.view import MembershipView

logger = logging.getLogger("anvil_durability.cluster.database.upkeep.handover")

_CHECK_SECONDS = 0.25
_SHUTDOWN_SECONDS = 1.0
_ELECTION_SECONDS = 30.0
"""The time after which the node starts its server again if no other has taken over. It exceeds Patroni's TTL."""
_PROMOTION_SECONDS = 3.0
_REPORT_SECONDS = 3.0
"""The time for which the reports may still name this node as the primary."""
_MIN_LEADER_SECONDS = 30.0
"""A new primary is busy with reconnections and rewinds, and its standbys start no second election for 20 s."""
_MIN_LEADER_SECONDS_BY_CAUSE = {Cause.BLOCKED: 0.0, Cause.DRIVE: BETWEEN_DEPOSALS_SECONDS}
"""Load explains neither cause. A primary with a slow drive still serves a little, so it waits for that election."""
_FIRST_WAIT_SECONDS = 30.0
_WAIT_FACTORS = {Cause.BLOCKED: 1, Cause.SLOW: 2, Cause.DISTANT: 2, Cause.DRIVE: 10, Cause.CPU: 10}
_MAX_WAIT_SECONDS = 3600.0
_CLOCK_SKEW_SECONDS = 60.0
_RECORD_ATTEMPTS = 10
_LOG_SECONDS = 300.0
_ETCD_RETRY_SECONDS = 10.0
"""etcd drops all writes while it tries to transfer its leadership, so attempts must not follow each other."""
_ETCD_PAUSE_SECONDS = 3.0
"""This exceeds the longest of etcd's randomized election timeouts."""


def reason_to_leave(name: str, impairments: Collection[Impairment]) -> Impairment | None:
    """Return one of the node's current impairments. One that stops the primary comes first, because it waits least."""
    reasons = (each for each in impairments if name in each.names and not each.is_recovering)
    return max(reasons, key=_stops_primary, default=None)


def _stops_primary(reason: Impairment) -> bool:
    return reason.cause is Cause.BLOCKED or reason.is_hung


def well_reached(view: MembershipView) -> set[str]:
    """Return the names of the live nodes that have no current impairment."""
    alive = (view.names.get(member.node_id) for member in view.members if member.state == "alive")
    return {name for name in alive if name and reason_to_leave(name, view.impairments) is None}


def has_successor(name: str, view: MembershipView, keys: GrantView, database_nodes: Collection[str]) -> bool:
    """Return whether `name` leads, its standbys can elect and commit without it, and one of them is reached well."""
    # The keys still list a standby that has just died or whose drive hangs, but it would not vote.
    alive = {view.names.get(member.node_id) for member in view.members if member.state == "alive"}
    impaired = {
        each.names[0] for each in view.impairments if not (each.is_link or each.is_recovering or each.is_accepted)
    }
    usable = (set(database_nodes) & alive) - impaired
    standbys = keys.synchronous_standbys(name) & usable
    # The successor needs a standby to commit. A node behind an impaired link will be one, although it is none now.
    cut_off = {other for each in view.impairments if name in each.names for other in each.names} - {name}
    if len(standbys | (cut_off & usable)) < 2:
        return False
    return keys.leader.text == name and len(standbys) > keys.quorum and bool(standbys & well_reached(view))


class HandoverLimit:
    """Spaces out handovers. The wait grows for causes that the primary's own load may produce."""

    def __init__(self) -> None:
        self.handovers: Handovers = {}

    def merge(self, others: Handovers, moment: float) -> None:
        """Count the handovers of other nodes too, except those recorded by a clock that was far ahead."""
        oldest_first = sorted([*self.handovers.items(), *others.items()], key=lambda entry: entry[1])
        self.handovers = {cause: last for cause, last in oldest_first if last[0] <= moment + _CLOCK_SKEW_SECONDS}

    def admit(self, cause: Cause, moment: float) -> bool:
        """Return whether a handover may begin, and count it if so."""
        ages = {name: moment - last_at for name, (last_at, _) in self.handovers.items()}
        age = ages.get(cause, math.inf)
        wait_seconds = self.handovers[cause][1] if age < 2 * _MAX_WAIT_SECONDS else _FIRST_WAIT_SECONDS
        if age < wait_seconds or min(ages.values(), default=math.inf) < _FIRST_WAIT_SECONDS:
            return False
        next_seconds = min(_WAIT_FACTORS[cause] * wait_seconds, _MAX_WAIT_SECONDS)
        self.handovers = {**self.handovers, cause: (moment, next_seconds)}
        return True


class PrimaryHandover:
    """Stops an impaired primary. It does not wait for the agent's rounds, which a bad drive or network blocks."""

    def __init__(
        self,
        hosts: Callable[[], Sequence[Member]],
        gate: GateState,
        patroni: PatroniServer,
        store: GrantStore,
        failover: Failover,
        *,
        may_move: bool = True,
    ) -> None:
        """`hosts` returns the database nodes, starting with this one. Without `may_move`, the primary only logs."""
        self._may_move = may_move
        self._name = hosts()[0].name
        self._hosts = hosts
        self._gate = gate
        self._patroni = patroni
        self._store = store
        self._failover = failover
        self._resume_at = 0.0
        self._cluster_limit = HandoverLimit()
        """The limit for faults that may follow the primary. etcd keeps it, with wall-clock times."""
        self._own_limit = HandoverLimit()
        """The limit for faults that stop the primary for good, which an earlier fault elsewhere must not prolong."""
        self._log_at = 0.0
        self._lock = threading.Lock()
        self._began_at: float | None = None

    @property
    def is_active(self) -> bool:
        return self._began_at is not None

    def resume(self, *, has_primary: bool) -> bool:
        """Lift the gate's suspension and return True, unless the election after a handover is still under way."""
        if (began_at := self._began_at) is not None:
            is_replaced = has_primary and time.monotonic() >= began_at + _REPORT_SECONDS
            if not is_replaced and time.monotonic() < self._resume_at:
                return False
        with self._lock:
            if began_at is not None:
                self._patroni.stop(0)
                self._gate.open_until, self._began_at = 0.0, None  # The grant must not apply to the next server.
            self._gate.is_suspended = self.is_active
            return not self.is_active

    def check(self, view: MembershipView, reason: Impairment) -> None:
        if self._failover.leader_seconds() < _MIN_LEADER_SECONDS_BY_CAUSE.get(reason.cause, _MIN_LEADER_SECONDS):
            return
        with self._lock:
            keys, names = self._failover.last_keys(), [host.name for host in self._hosts()]
            if self._gate.is_suspended or not has_successor(self._name, view, keys, names):
                return
            # Without a term, the keys may be outdated. A new leader must also serve before it can be deposed.
            if not self._gate.leader_revision or not self._admit(reason, keys):
                return
            self._resume_at = time.monotonic() + _ELECTION_SECONDS
            self._began_at, self._gate.is_suspended = time.monotonic(), True
            # A concurrent switchover lifts the suspension when it fails, which must not reopen the gate.
            granted_until, self._gate.open_until = self._gate.open_until, 0.0
            self._patroni.interrupt(_SHUTDOWN_SECONDS)
            self._gate.leader_revision = 0
        for _ in range(3):  # The third attempt uses another server. If all fail, the grant expires.
            if granted_until < now() + _SHUTDOWN_SECONDS:
                break  # Changing an expired grant would make the standbys begin their observations again.
            with contextlib.suppress(ServiceError):
                self._store.end_grant(self._name)
                break
        logger.warning("Gave up the primary role", extra={"reason": str(reason)})
        self._await_election()
        if self._cluster_limit.handovers:
            self._record_handover()

    def _admit(self, reason: Impairment, keys: GrantView) -> bool:
        if not self._may_move:
            is_admitted = False
        elif _stops_primary(reason):
            is_admitted = self._own_limit.admit(reason.cause, time.monotonic())
        else:
            self._cluster_limit.merge(keys.handovers, time.time())
            is_admitted = self._cluster_limit.admit(reason.cause, time.time())
        if not is_admitted and time.monotonic() >= self._log_at:
            self._log_at = time.monotonic() + _LOG_SECONDS
            why = "it has moved recently" if self._may_move else "MOVE_IMPAIRED_PRIMARY is false"
            logger.warning("The impaired primary stays, because %s", why, extra={"reason": str(reason)})
        return is_admitted

    def _record_handover(self) -> None:
        """Tell the other nodes. This follows the election, which must not wait for an impaired node's requests."""
        for _ in range(_RECORD_ATTEMPTS):
            with contextlib.suppress(ServiceError):
                self._cluster_limit.merge(recorded := self._store.read().handovers, time.time())
                if recorded == self._cluster_limit.handovers:
                    return
                self._store.record_handovers(self._cluster_limit.handovers)
            time.sleep(_CHECK_SECONDS)

    def _await_election(self) -> None:
        """Let the node resume soon after the election, because the winner may need it as a standby to serve at all."""
        while self.is_active and time.monotonic() < self._resume_at:
            with contextlib.suppress(ServiceError):
                if self._store.read().leader.text not in ("", self._name):
                    self._resume_at = time.monotonic() + _PROMOTION_SECONDS
                    return
            time.sleep(_CHECK_SECONDS)


class EtcdHandover:
    """Passes on the leadership of the local etcd server."""

    def __init__(self, name: str, local: EtcdClient, program: Program, keys: Callable[[], GrantView]) -> None:
        self._name = name
        self._local = local
        self._program = program
        self._keys = keys
        self._limit = HandoverLimit()
        self._check_at = 0.0

    def check(self, view: MembershipView, reason: Impairment) -> None:
        if time.monotonic() < self._check_at:
            return
        if reason.is_accepted:  # This lasts for good, and is not urgent.
            self._check_at = time.monotonic() + _ETCD_RETRY_SECONDS
        try:
            leader, voters = self._local.leader_id(), self._local.known_voters()
        except ServiceError:
            return
        names, primary = well_reached(view), self._keys().leader.text
        targets = sorted((each for each in voters if each.name in names), key=lambda each: each.name == primary)
        if not targets or not any(each.id == leader and each.name == self._name for each in voters):
            return
        # A transfer needs the leader's log to get through. Its small heartbeats alone would prevent an election.
        may_pause = 2 * len(targets) > len(voters)
        if reason.is_link or not (may_pause and reason.cause is Cause.BLOCKED):
            with contextlib.suppress(ServiceError):
                self._local.transfer_leadership(targets[0])
                logger.info("Moved etcd's leader", extra={"successor": targets[0].name, "reason": str(reason)})
                return
            self._check_at = time.monotonic() + _ETCD_RETRY_SECONDS
        if may_pause and self._limit.admit(reason.cause, time.monotonic()):
            self._program.send(signal.SIGSTOP)
            time.sleep(_ETCD_PAUSE_SECONDS)
            self._program.send(signal.SIGCONT)
            logger.warning("Paused etcd, so that another server leads", extra={"reason": str(reason)})


def start_handovers(
    name: str, members: Callable[[], MembershipView | None], handovers: Sequence[PrimaryHandover | EtcdHandover]
) -> None:
    """Check each handover in a thread of its own, because either may have to wait for the other."""
    for handover in handovers:

        def run(handover: PrimaryHandover | EtcdHandover = handover) -> RunOutcome:
            if (view := members()) is not None and (reason := reason_to_leave(name, view.impairments)) is not None:
                handover.check(view, reason)
            return RunOutcome.SKIPPED

        PeriodicThread("handover", run, _CHECK_SECONDS, logger=logger, failure_message="A handover failed").start()
