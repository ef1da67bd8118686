"""Computes Lifeguard's dynamic suspicion timeout, the time that a member has to refute a suspicion.

The timeout is long while there is only one accuser, which may be wrong. Each independent confirmation shortens it.
"""

from __future__ import annotations

import math
from dataclasses import dataclass, field

from gossip.core.config import SwimConfig
from gossip.core.messages import NodeId

MAX_CONFIRMATIONS = 2
"""The number of confirmations after which further ones have no effect and are not forwarded."""


def magnitude(members: int) -> float:
    """Return how dissemination time scales with cluster size: 1 for up to ten members, 2 for a hundred."""
    return max(1.0, math.log10(max(1, members)))


def suspicion_seconds(config: SwimConfig, members: int, confirmations: int, multiplier: int) -> float:
    """Return the time from the first accusation until death is declared.

    `multiplier` is the local health multiplier.
    """
    # Neither the member itself nor the first accuser confirms.
    possible = min(MAX_CONFIRMATIONS, max(0, members - 2))
    unconfirmed_share = 1 - math.log1p(min(confirmations, possible)) / math.log1p(possible) if possible else 0.0
    shortest = config.suspicion_seconds * magnitude(members)
    return (shortest + config.lone_suspicion_seconds * unconfirmed_share) * (1 + (multiplier - 1) / 4)


@dataclass(slots=True)
class Suspicion:
    """An active suspicion. Each accuser has probed the member independently."""

    incarnation: int
    since: float
    accusers: set[NodeId] = field(default_factory=set)

    def confirm(self, accuser: NodeId) -> bool:
        """Record an accuser and return whether its accusation should be forwarded."""
        if accuser in self.accusers or len(self.accusers) > MAX_CONFIRMATIONS:
            return False
        self.accusers.add(accuser)
        return True

    @property
    def confirmations(self) -> int:
        return len(self.accusers) - 1
