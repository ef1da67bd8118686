"""Tracks the validity of a lease from its holder's side, using the holder's monotonic clock.

The database row and the database's clock are authoritative. The holder counts the lease from before it sent the request
and stops a margin before expiry, so that clock drift or delay cannot make it act after another process could have taken
over. Fencing tokens only increase, and every write under a lease carries its token.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

RENEW_FRACTION = 1 / 3
"""The fraction of the TTL after which a lease is renewed. Two more attempts fit in before it expires."""

MARGIN_FRACTION = 0.1
"""The fraction of the TTL by which the holder stops work before the lease expires."""


@dataclass(frozen=True, slots=True)
class HeldLease:
    """The holder's local view of a lease."""

    name: str
    holder: str
    token: int
    ttl_seconds: float
    requested_at: float
    """The holder's monotonic time in seconds, read before the request was sent to the database."""

    @property
    def renew_at(self) -> float:
        return self.requested_at + self.ttl_seconds * RENEW_FRACTION

    @property
    def stop_at(self) -> float:
        """The monotonic time from which no more work may be done under this lease."""
        return self.requested_at + self.ttl_seconds * (1 - MARGIN_FRACTION)

    def usable(self, now: float) -> bool:
        return now < self.stop_at

    def renewed(self, requested_at: float) -> HeldLease:
        """Return the lease after a successful renewal that was requested at `requested_at`."""
        if requested_at < self.requested_at:
            raise ValueError(f"the lease {self.name!r} cannot be renewed before it was taken")
        return replace(self, requested_at=requested_at)
