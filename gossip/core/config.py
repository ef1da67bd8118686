"""The timing parameters and size limits of the membership protocol.

The defaults suit 3 to 100 nodes. A killed node is suspected everywhere within 2 s and declared dead within 10 s. The 2
s have three parts: each of `watchers` neighbours probes a member once per `period_seconds`, a probe takes `tries` times
`try_seconds`, and the result spreads in a few rounds of `gossip_seconds`. The suspicion timeout
(`gossip.core.suspicion`) accounts for the rest of the 10 s.
"""

from __future__ import annotations

from dataclasses import dataclass

MAX_MEMBERS = 1024
"""The maximum number of members, including those that died or left.

Each takes about a kilobyte, both in memory and in every state exchange.
"""


@dataclass(frozen=True, slots=True)
class SwimConfig:
    """The protocol parameters. All nodes should use the same values, but temporary differences are harmless."""

    period_seconds: float = 1.0
    """The period in which a node probes the next `watchers` members on the ring and one random member."""
    watchers: int = 3
    tries: int = 5
    """The number of pings per probe. One lost datagram is no evidence that a member has failed."""
    try_seconds: float = 0.1
    """The interval between the pings of a probe. A probe fails after `tries` such intervals."""
    helpers: int = 3
    """The number of members chosen to ping the target indirectly, on the third try and again on the fourth."""

    gossip_seconds: float = 0.05
    """The interval between gossip rounds, which run only while updates are queued."""
    fanout: int = 3
    retransmits: int = 5
    """The number of times that a node retransmits an update, before scaling by the cluster's order of magnitude."""
    max_news: int = 2048
    """The maximum number of queued updates. A full queue drops the update that was sent most often."""

    suspicion_seconds: float = 2.0
    """The time allowed to refute a confirmed suspicion, before scaling by the cluster's order of magnitude."""
    lone_suspicion_seconds: float = 3.0
    """The time added to the suspicion timeout while no other member confirms the suspicion."""

    exchange_seconds: float = 30.0
    """The interval between full state exchanges with a random member, which repair what gossip has missed."""
    reconnect_seconds: float = 10.0
    """The interval between attempts to reach a dead member, which let a partitioned cluster merge again."""
    forget_seconds: float = 86_400.0
    """The time after which a member that left or died is removed from the table."""
    max_stall_seconds: float = 0.25
    """The timer delay beyond which this process is considered to have stalled, so timeouts do not count as failures."""
