"""The serving grant in etcd, and the decisions that follow from it. docs/design/cluster-failover.md has the rules."""

from __future__ import annotations

import dataclasses
import json
import time
from collections.abc import Mapping, Sequence
from typing import Any

from anvil_durability.cluster.database.clients import EtcdClient, EtcdValue

_PATRONI_KEYS = ("leader", "sync", "history", "config")
_ABSENT = EtcdValue()


def now() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)  # This clock also advances while the machine is suspended.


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
    """What a standby found after the grant with the given revision had expired."""

    revision: int = 0
    position: int = 0
    """The end of the standby's WAL, or 0 unless it has replayed all of it."""
    finds_primary: bool | None = None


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

    def synchronous_standbys(self, primary: str) -> set[str]:
        """Return the standbys of which at least one has each commit of `primary`, if there is such a guarantee."""
        sync = self._document("sync")
        names = sync.get("sync_standby") if self.is_strict and sync.get("leader") == primary else None
        return set(names.split(",") if names else ())

    def observation(self, node: str) -> Observation:
        """Return the node's observation, which is empty unless it concerns the current grant."""
        found = Observation(**self._document(f"observed/{node}"))
        return found if found.revision == self.revision("grant") else Observation()

    def may_depose(self) -> bool:
        """Return whether enough standbys for an election miss the leader, and none finds it."""
        found = [self.observation(name).finds_primary for name in self.synchronous_standbys(self.grant.node)]
        quorum = int(self._document("sync").get("quorum") or 0)
        return self.is_grant_of_leader and not any(found) and found.count(False) > quorum

    def is_promotion_recorded(self, node: str, timeline: int) -> bool:
        """Return False while a deposed Patroni, which may not know it yet, could still win the next election."""
        if self.revision("deposed") <= self.revision("grant"):
            return True
        history = self._document("history") or [[0]]
        return bool(self._document("sync").get("leader") == node and history[-1][0] + 1 == timeline)

    def may_read(self, node: str, position: int) -> bool:
        """Return whether a standby whose WAL ends at `position` may answer reads.

        One of the standbys has each acknowledged commit. If all stand at the same position, each has all of them, and
        no election can undo what it shows.
        """
        grant = self.grant
        # Any other leader may run a version that serves without a grant.
        if not (self.is_grant_of_leader or self.leader.text in ("", *grant.standbys)):
            return False
        positions = {self.observation(name).position for name in grant.standbys}
        return node in grant.standbys and position > 0 and positions == {position}


class GrantStore:
    """Reads and changes the keys. Only one thread may use an instance. Methods raise `ServiceError`."""

    def __init__(self, etcd: EtcdClient) -> None:
        self.etcd = etcd
        self.view = GrantView({})
        """The result of the last request."""
        self._prefix = f"/anvil/v1/{etcd.scope}/"
        self._first_seen: dict[str, float] = {}
        self._asked_at = 0.0

    def unchanged_seconds(self, name: str) -> float:
        """Return the time for which a key is known to have kept its revision, by this machine's clock."""
        return max(0.0, self._asked_at - self._first_seen[name]) if name in self.view.keys else float("inf")

    @property
    def has_grant_expired(self) -> bool:
        return self.unchanged_seconds("grant") >= self.view.grant.seconds

    def read(self) -> GrantView:
        self._change((), {})
        return self.view

    def renew(self, grant: Grant) -> bool:
        """Write the grant and return True, unless it or the leader has changed since the last request."""
        return self._change(("leader", "grant"), {"grant": grant})

    def observe(self, node: str, observation: Observation) -> None:
        self._change(("grant",), {f"observed/{node}": observation})

    def depose(self) -> bool:
        """Delete Patroni's leader key, which starts its election, unless the grant has been renewed."""
        return self._change(("leader", "grant", "sync", "deposed"), {"leader": None, "deposed": self.view.grant})

    def resign(self, node: str) -> None:
        """End the grant and the leadership of a node whose server has stopped."""
        view = self.read()
        if view.is_grant_of_leader and view.grant.node == node:
            self._change(("leader", "grant"), {"leader": None, "grant": dataclasses.replace(view.grant, seconds=0.0)})

    def _key(self, name: str) -> str:
        return (self.etcd.prefix if name in _PATRONI_KEYS else self._prefix) + name

    def _change(self, unchanged: Sequence[str], changes: Mapping[str, Grant | Observation | None]) -> bool:
        asked_at = now()
        succeeded, found = self.etcd.transact(
            {self._key(name): self.view.revision(name) for name in unchanged},
            {
                self._key(name): json.dumps(dataclasses.asdict(value)) if value else None
                for name, value in changes.items()
            },
            [self._prefix, *map(self._key, _PATRONI_KEYS)],
        )
        keys = {key.removeprefix(self._prefix).removeprefix(self.etcd.prefix): value for key, value in found.items()}
        for name, value in keys.items():
            if value.revision != self.view.revision(name):
                self._first_seen[name] = now()
        self.view, self._asked_at = GrantView(keys), asked_at
        return succeeded
