"""One node's table of cluster members.

Present members (alive or suspected) form a ring ordered by their IDs, which are hashes. Each probes its successors, so
failure detection does not depend on random selection. Members that died or left stay in the table so that stale updates
cannot resurrect them.
"""

from __future__ import annotations

import bisect
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from gossip.core.config import MAX_MEMBERS
from gossip.core.messages import MemberStatus, NodeId
from gossip.core.metadata import MemberMetadata
from gossip.core.random_source import RandomSource


@dataclass(frozen=True, slots=True)
class Member:
    id: NodeId
    metadata: MemberMetadata
    status: MemberStatus
    incarnation: int
    since: float
    """The time at which this node recorded the status, on its own clock."""

    def is_older_than(self, incarnation: int, status: MemberStatus) -> bool:
        """Return whether an update supersedes this entry.

        This is the only merge rule, and it makes all nodes converge regardless of the order of updates.
        """
        return (self.incarnation, self.status) < (incarnation, status)


class MemberTable:
    """The table of all members except this node."""

    def __init__(self, me: NodeId) -> None:
        self._me = me
        self._by_id: dict[NodeId, Member] = {}
        self.get: Callable[[NodeId], Member | None] = self._by_id.get
        """Looks up a member by ID. It is bound directly to the dict because each datagram needs several lookups."""
        self.present: list[NodeId] = []
        """The sorted IDs of the alive and suspected members. Callers must not modify the list."""

    def __iter__(self) -> Iterator[Member]:
        return iter(self._by_id.values())

    @property
    def cluster_size(self) -> int:
        """The number of present members, including this node."""
        return len(self.present) + 1

    def put(self, member: Member) -> bool:
        """Store a member, or return False if the table is full. A present member can evict a departed one."""
        known = self._by_id.get(member.id)
        if known is None and len(self._by_id) >= MAX_MEMBERS - 1 and not self._evict_departed(member):
            return False
        self._by_id[member.id] = member
        was_present = known is not None and not known.status.gone
        if was_present and member.status.gone:
            del self.present[bisect.bisect_left(self.present, member.id)]
        elif not was_present and not member.status.gone:
            bisect.insort(self.present, member.id)
        return True

    def prune_departed(self, before: float) -> None:
        """Remove the members that died or left before the given time."""
        for member in [member for member in self if member.status.gone and member.since < before]:
            del self._by_id[member.id]

    def watched(self, count: int) -> list[NodeId]:
        """Return the next `count` alive members on the ring, along with the suspected members between them."""
        start = bisect.bisect_left(self.present, self._me)
        found: list[NodeId] = []
        for node in (*self.present[start : start + 2 * count], *self.present[: min(start, 2 * count)])[: 2 * count]:
            found.append(node)
            count -= self._by_id[node].status is MemberStatus.ALIVE
            if count == 0:
                break
        return found

    def drawn(self, rng: RandomSource, count: int, exclude: NodeId | None = None) -> list[NodeId]:
        """Return up to `count` randomly chosen present members, excluding `exclude`."""
        drawn = rng.sample(self.present, min(count + 1, len(self.present)))
        return [node for node in drawn if node != exclude][:count]

    def _evict_departed(self, newcomer: Member) -> bool:
        gone = [member for member in self if member.status.gone]
        if newcomer.status.gone or not gone:
            return False
        del self._by_id[min(gone, key=lambda member: member.since).id]
        return True
