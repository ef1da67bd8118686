"""The serving grant in etcd, and the decisions that follow from it.

The primary writes its grant every 0.3 s, in a transaction that requires Patroni's leader key to be unchanged. It is not
an etcd lease, because a stalled etcd leader still confirms those. A standby knows that a grant has expired once a read
with a quorum has found it unchanged for its duration, so only the rates of the clocks must agree.

After the expiry, each standby records where its WAL ends, and whether the primary's Patroni answers. If enough standbys
for an election miss the primary and none finds it, one deletes the leader key, unless the grant has been renewed. These
rules close the remaining gaps:

- The key is deleted at most once in `BETWEEN_DEPOSALS_SECONDS`.
- A deposed Patroni could overwrite the list of synchronous standbys, so the new gate opens only after Patroni has
  recorded the new primary.
- It could also renew its lease and promote again, so its `pre_promote` script waits until the agent has read the key.
- A new primary may fail at once, and an older copy with more unacknowledged WAL could win the next election. The first
  grant therefore records the new timeline in Patroni's history, which excludes older ones. See also `timelines.py`.
- etcd may end Patroni's lease early, so the new gate also waits for the old grant.
"""

from __future__ import annotations

import contextlib
import dataclasses
import json
from collections.abc import Generator, Mapping, Sequence
from datetime import UTC, datetime
from typing import Any

from anvil_durability.cluster.database.clients import EtcdClient, EtcdValue
from anvil_durability.cluster.database.routing.gate_state import now

_PATRONI_KEYS = ("leader", "sync", "history", "config")
_ABSENT = EtcdValue()
BETWEEN_DEPOSALS_SECONDS = 20.0
"""This is Patroni's own TTL. Sooner, a slow candidate could win with WAL positions from the previous election."""

Handovers = Mapping[str, tuple[float, float]]
"""For each cause, the time of the last handover and the seconds that must pass before the next."""


@dataclasses.dataclass(frozen=True, slots=True)
class Grant:
    """A primary's permission to answer clients for `seconds`, counted from before it was written."""

    node: str = ""
    term: int = 0
    """The revision of Patroni's leader key."""
    seconds: float = 0.0
    standbys: Sequence[str] = ()
    """All other database nodes if they follow this primary and each commit waits for one. Otherwise it is empty."""


@dataclasses.dataclass(frozen=True, slots=True)
class Observation:
    """The state of a standby after the expiry of the grant with the given revision."""

    revision: int = 0
    position: int = 0
    """The end of the standby's WAL, or 0 unless it has replayed all of it."""
    finds_primary: bool | None = None
    is_candidate: bool = False
    """Whether the standby had this position before the election began, while all standbys were synchronous."""


@dataclasses.dataclass(frozen=True, slots=True)
class Reservation:
    """The last timeline that a leader was allowed to begin."""

    timeline: int = 0
    term: int = 0


@dataclasses.dataclass(frozen=True, slots=True)
class GrantView:
    """The grant and Patroni's keys at one revision of etcd."""

    keys: Mapping[str, EtcdValue]

    def revision(self, name: str) -> int:
        return self.keys.get(name, _ABSENT).revision

    def _document(self, name: str) -> Any:
        return json.loads(self.keys.get(name, _ABSENT).text or "{}")

    @property
    def leader(self) -> EtcdValue:
        return self.keys.get("leader", _ABSENT)

    @property
    def grant(self) -> Grant:
        return Grant(**self._document("grant"))

    @property
    def is_grant_of_leader(self) -> bool:
        return 0 < self.grant.term == self.leader.revision

    @property
    def is_strict(self) -> bool:
        return bool(self._document("config").get("synchronous_mode_strict"))

    @property
    def quorum(self) -> int:
        """The number of other synchronous standbys with which a candidate must compare itself."""
        return int(self._document("sync").get("quorum") or 0)

    def synchronous_standbys(self, primary: str) -> set[str]:
        """Return the standbys of which at least one has each commit of `primary`, if there is such a guarantee."""
        sync = self._document("sync")
        names = sync.get("sync_standby") if self.is_strict and sync.get("leader") == primary else None
        return set(names.split(",") if names else ())

    @property
    def awaits_majority_election(self) -> bool:
        """Whether no election has begun, and its winner must compare itself with a majority of the nodes."""
        standbys = set(self.grant.standbys)
        are_synchronous = self.synchronous_standbys(self.grant.node) == standbys
        return self.is_grant_of_leader and are_synchronous and self.quorum >= len(standbys) // 2

    def observation(self, node: str) -> Observation:
        """Return the node's observation, which is empty unless it concerns the current grant."""
        found = Observation(**self._document(f"observed/{node}"))
        return found if found.revision == self.revision("grant") else Observation()

    def may_depose(self) -> bool:
        """Return whether enough standbys for an election miss the leader, and none finds it."""
        found = [self.observation(name).finds_primary for name in self.synchronous_standbys(self.grant.node)]
        return self.is_grant_of_leader and not any(found) and found.count(False) > self.quorum

    @property
    def reservation(self) -> Reservation:
        return Reservation(**self._document("timeline"))

    @property
    def handovers(self) -> Handovers:
        return {cause: (moment, seconds) for cause, (moment, seconds) in self._document("handovers").items()}

    def corrected_history(self, node: str, timeline: int, position: int) -> list[Any] | None:
        """Return Patroni's history for a primary whose timeline begins at `position`, or None if it is correct.

        Patroni elects no node whose timeline is below the successor of the last entry. It writes that entry only some
        time after a promotion, and with too low a number if timelines were skipped. It keeps a correct one.
        """
        history = self._document("history") or []
        if (history[-1][0] if history else 0) == timeline - 1:
            return None
        entry = [timeline - 1, position, "promoted", datetime.now(UTC).isoformat(), node]
        return [*(each for each in history if each[0] < timeline - 1), entry] if timeline > 1 else []

    def is_promotion_recorded(self, node: str) -> bool:
        """Return False while a deposed Patroni, which may not know it yet, could still win the next election."""
        # The term shows whether a successor has served since. The deposed node may still change the grant's revision.
        if self._document("deposed").get("term") != self.grant.term:
            return True
        return bool(self._document("sync").get("leader") == node)

    def may_read(self, node: str, position: int) -> bool:
        """Return whether a standby whose WAL ends at `position` may answer reads.

        One of the standbys has each acknowledged commit, so the most advanced one has all of them. No election can
        undo what it shows if the others have it too, or if as many candidates have it as a commit requires.
        """
        grant = self.grant
        # Any other leader may run a version that serves without a grant.
        if not (self.is_grant_of_leader or self.leader.text in ("", *grant.standbys)):
            return False
        observed = [self.observation(name) for name in grant.standbys]
        if node not in grant.standbys or not all(0 < each.position <= position for each in observed):
            return False
        level = [each for each in observed if each.position == position]
        has_majority = 2 * sum(each.is_candidate for each in level) >= len(observed)  # The primary counts too.
        return len(level) == len(observed) or has_majority


class GrantStore:
    """Reads and changes the keys. Only one thread may use an instance. Methods raise `ServiceError`."""

    def __init__(self, etcd: EtcdClient) -> None:
        self.etcd = etcd
        self.view = GrantView({})
        """The result of the last request."""
        self._prefix = f"/anvil/v1/{etcd.scope}/"
        self._first_seen: dict[str, float] = {}
        self.asked_at = 0.0
        self._watched = 0, 0.0
        """The last revision of the grant that `watch_grant` has received, and the time at which it arrived."""

    def unchanged_seconds(self, name: str) -> float:
        """Return the time for which a key is known to have kept its revision, by this machine's clock."""
        return max(0.0, self.asked_at - self._first_seen[name]) if name in self.view.keys else float("inf")

    @property
    def has_grant_expired(self) -> bool:
        return self.unchanged_seconds("grant") >= self.view.grant.seconds

    @property
    def is_deposal_recent(self) -> bool:
        return self.unchanged_seconds("deposed") < BETWEEN_DEPOSALS_SECONDS

    def read(self) -> GrantView:
        self._change((), {})
        return self.view

    def watch_grant(self) -> Generator[Grant]:
        """Yield each new grant. Another thread may do this. The view stays as it is, because a watch can lag."""
        with contextlib.closing(self.etcd.watch(self._key("grant"))) as values:
            for value in values:
                self._watched = value.revision, now()
                yield GrantView({"grant": value}).grant

    def reserve_timeline(self, newest: int) -> int | None:
        """Return a timeline above `newest` that no other leader may have begun, or None if the leader has changed."""
        last, term = self.view.reservation, self.view.leader.revision
        timeline = max(newest + 1, last.timeline if last.term == term else last.timeline + 1)
        return timeline if self._change(("leader", "timeline"), {"timeline": Reservation(timeline, term)}) else None

    def record_history(self, history: list[Any]) -> None:
        self._change(("leader",), {"history": history})

    def record_handovers(self, handovers: Handovers) -> None:
        """Replace the record, unless another node has changed it since the last request."""
        self._change(("handovers",), {"handovers": handovers})

    def renew(self, grant: Grant, history: list[Any] | None = None) -> bool:
        """Write the grant and any history, unless the grant or the leader has changed. Return whether it did.

        This also deletes the record of an old deposal, which an agent that has just started would take for recent.
        """
        changes: dict[str, object] = {"grant": grant} if history is None else {"grant": grant, "history": history}
        if self.view.revision("deposed") and not self.is_deposal_recent:
            changes["deposed"] = None
        return self._change(("leader", "grant"), changes)

    def observe(self, node: str, observation: Observation) -> None:
        self._change(("leader", "grant", "sync"), {f"observed/{node}": observation})

    def depose(self) -> bool:
        """Delete Patroni's leader key, which starts its election, unless the grant has been renewed."""
        return self._change(("leader", "grant", "sync", "deposed"), {"leader": None, "deposed": self.view.grant})

    def end_grant(self, node: str) -> None:
        """End the grant of a node whose gate stays closed, so that the standbys can answer reads at once."""
        for _ in range(2):  # The node's last renewal may still be under way.
            grant = self.read().grant
            if grant.node != node or not grant.seconds:
                return
            if self._change(("grant",), {"grant": dataclasses.replace(grant, seconds=0.0)}):
                return

    def resign(self, node: str) -> None:
        """End the grant and the leadership of a node whose server has stopped."""
        self.end_grant(node)
        if self.view.is_grant_of_leader and self.view.grant.node == node:
            self._change(("leader",), {"leader": None})

    def _key(self, name: str) -> str:
        return (self.etcd.prefix if name in _PATRONI_KEYS else self._prefix) + name

    def _change(self, unchanged: Sequence[str], changes: Mapping[str, object]) -> bool:
        """Write each value as JSON, or delete the key for None, unless one of the `unchanged` keys has changed."""
        asked_at = now()
        succeeded, found = self.etcd.transact(
            {self._key(name): self.view.revision(name) for name in unchanged},
            {
                self._key(name): None if value is None else json.dumps(value, default=dataclasses.asdict)
                for name, value in changes.items()
            },
            [self._prefix, *map(self._key, _PATRONI_KEYS)],
        )
        keys = {key.removeprefix(self._prefix).removeprefix(self.etcd.prefix): value for key, value in found.items()}
        watched_revision, watched_at = self._watched
        for name, value in keys.items():
            if value.revision != self.view.revision(name):
                self._first_seen[name] = watched_at if value.revision == watched_revision else now()
        self.view, self.asked_at = GrantView(keys), asked_at
        return succeeded
