"""Tracks Lifeguard's local health score, which measures how far a node can trust its own failure detection.

A node that receives few responses is more likely to be slow or partitioned itself, so it waits longer before it
suspects other members.
"""

from __future__ import annotations

MAX_SCORE = 4


class LocalHealth:
    def __init__(self) -> None:
        self.score = 0
        """The health score, from 0 (healthy) to `MAX_SCORE`."""

    @property
    def patience(self) -> int:
        """The multiplier for this node's timeouts."""
        return 1 + self.score

    def better(self) -> None:
        self.score = max(0, self.score - 1)

    def degrade(self) -> None:
        self.score = min(MAX_SCORE, self.score + 1)


def has_enough_nacks(helpers: int, nacks: int) -> bool:
    """Return whether a failed probe is the target's fault, because at least half of the helpers sent a nack.

    Helpers are the members that were asked to ping the target, and their nacks show that this node's network works.
    """
    return helpers > 0 and 2 * nacks >= helpers
